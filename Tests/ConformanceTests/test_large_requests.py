"""Requests of up to 64 MB, for those who ask for them with `jute.maxbuffer`."""

import contextlib
import struct

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.jute import Writer
from support.server import wait_until
from support.wire import Op, Wire, multi_check, multi_get, multi_set

MOST = 64 * 1_048_576
LARGE = 60_000_000
ALLOWED = ["--max-frame-bytes", str(MOST)]


def value(byte: bytes, count: int = LARGE) -> bytes:
    return byte * count


def test_one_server(server):
    """Written, overwritten, read by others meanwhile, and there after a kill."""
    server.start(ALLOWED)
    with kazoo(server, timeout=30) as client:
        client.create("/large", value(b"a"))
        later = [client.create_async(f"/small-{number}", b"x") for number in range(100)]
        client.set("/large", value(b"b"))
        assert [one.get(timeout=30) for one in later] == [f"/small-{number}" for number in range(100)]
        assert client.get("/large")[0] == value(b"b")
    server.kill()
    server.start(ALLOWED)
    with kazoo(server, timeout=30) as client:
        assert client.get("/large")[0] == value(b"b")
        assert len(client.get_children("/")) == 102


def test_a_long_turn_goes_to_the_log_in_parts(server):
    """Many clients have sent 3 KB each when the server wakes: that is more than one proposal, and each keeps its order."""
    server.start()
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(Wire(server.port, seconds=20)) for _ in range(48)]
        for number, wire in enumerate(wires):
            wire.connect(timeout=30_000)
            wire.create(f"/n{number}")
        # The server takes it all in one read of each socket only when its buffers have grown.
        for done in range(0, 12, 3):
            before = server.figure("proposal_count")
            server.pause()
            for number, wire in enumerate(wires):
                sets = [multi_set(f"/n{number}", value(b"%c" % (done + step), 1_000)) for step in range(3)]
                wire.submit_together(*sets, multi_get(f"/n{number}"))
            server.resume()
            for wire in wires:
                assert [wire.receive().body.version for _ in range(3)] == [done + 1, done + 2, done + 3]
                assert wire.receive().body[0] == value(b"%c" % (done + 2), 1_000)
        assert server.figure("proposal_count") - before >= 2


@pytest.mark.alone
def test_three_servers(tmp_path):
    """Written at a follower and at the leader; a replica that was away gets it, too."""
    with Cluster(tmp_path, 3, settings={"jute.maxbuffer": MOST}) as cluster:
        cluster.start()
        leader, (follower, other) = cluster.leader(), cluster.followers()
        other.kill()
        for writer, byte in ((follower, b"c"), (leader, b"d")):
            with kazoo(writer, timeout=30) as client:
                client.create(f"/of-{writer.number}", value(byte))
                client.create(f"/behind-{writer.number}", b"x")
        other.start()
        cluster.wait_until_equal(180)
        with kazoo(other, timeout=30) as client:
            assert client.get(f"/of-{follower.number}")[0] == value(b"c")
            assert client.get(f"/of-{leader.number}")[0] == value(b"d")
        cluster.check_no_crash()


def test_a_multi_has_a_limit_on_its_operations(server):
    with Wire(server.start(ALLOWED).port, seconds=60) as wire:
        wire.connect()
        assert wire.multi(*[multi_check("/")] * 65_536).error == 0
        assert wire.multi(*[multi_check("/")] * 65_537).error == -8


def test_memory_for_them_is_bounded(server):
    """What begins and never ends: eight of 64 MB find room, the next one ends its connection, and others are served."""
    server.start(ALLOWED)
    wires = [Wire(server.port) for _ in range(9)]
    try:
        for wire in wires[:8]:
            wire.connect(timeout=40_000)
            wire.send(struct.pack(">i", MOST) + b"x" * 1_000)
        assert all(not wire.is_closed(seconds=0.05) for wire in wires[:8])
        wires[8].connect()
        wires[8].send(struct.pack(">i", MOST) + b"x" * 1_000)
        assert wires[8].is_closed()
        wait_until(lambda: "too many large requests" in server.output, 5, "the log says why")
        wires[0].close()
        with kazoo(server, timeout=30) as client:
            client.create("/large", value(b"e"))
    finally:
        for wire in wires:
            wire.close()


def test_many_answers_are_no_backlog(server):
    """A client that has taken more than a gigabyte of answers in its life owes nobody anything."""
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        assert wire.create("/a", b"x" * 1_000_000).error == 0
        for _ in range(1_100):
            assert wire.get("/a").error == 0
        # The read waits for the write before it, and is answered with it.
        write = Writer().int32(2_001).int32(Op.SET_DATA).string("/b").buffer(b"").int32(-1)
        read = Writer().int32(2_002).int32(Op.GET_DATA).string("/a").boolean(False)
        wire.send_frame(write.bytes, read.bytes)
        assert [struct.unpack(">iqi", wire.receive_frame()[:16])[::2] for _ in range(2)] == [(2_001, -101), (2_002, 0)]
