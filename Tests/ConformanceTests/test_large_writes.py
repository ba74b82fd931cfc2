"""Writes whose preparation and clean-up run in steps: the end of a large session, and the initial count of a quota."""

import concurrent.futures
import socket
import struct
import time

import pytest

from support.expiry import expiry_bound
from support.jute import Writer
from support.server import wait_until
from support.wire import EPHEMERAL, Event, Op, Wire, multi_body, multi_create, multi_get, multi_set

COUNT = 30_000
STATS = "/zookeeper/quota/d/zookeeper_stats"
SET_QUOTA = [multi_create(f"/zookeeper/quota/d{name}") for name in ("", "/zookeeper_limits", "/zookeeper_stats")]


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def fill(wire):
    wire.create("/d")
    for start in range(0, COUNT, 500):
        wire.multi(*(multi_create(f"/d/{number}", b"x", flags=EPHEMERAL) for number in range(start, start + 500)))


def connect_and_fill(server):
    """Other clients connect afterwards, because they could time out while a slow build creates the znodes."""
    wire = connect(server)
    fill(wire)
    return wire


def test_a_new_quota_counts_the_writes_that_overlap_its_count(server):
    with connect(server.start()) as wire:
        fill(wire)
        for request in SET_QUOTA:
            wire.call(*request)
        wire.submit_together(multi_create("/d/!", b"xx"), multi_create("/d/z", b"xx"), multi_get(STATS))
        assert [wire.receive() for _ in range(3)][2].body[0] == f"count={COUNT + 3},bytes={COUNT + 4}".encode()
    assert server.figure("large_write_steps") > 0


def test_a_read_of_a_new_quota_waits_for_a_count_in_steps(server):
    with connect(server.start()) as wire:
        fill(wire)
        before = server.figure("large_write_steps")
        wire.submit_together(*SET_QUOTA, multi_get(STATS), multi_create("/d/later"))
        assert [wire.receive() for _ in range(5)][3].body[0] == f"count={COUNT + 1},bytes={COUNT}".encode()
    assert server.figure("large_write_steps") - before >= COUNT // 1024


def test_a_watcher_gets_every_event_of_a_large_close_before_its_next_reply(server):
    server.settings["audit.enable"] = "true"
    with connect_and_fill(server.start()) as owner, connect(server) as wire:
        wire.call(Op.ADD_WATCH, Writer().string("/d").int32(1).bytes)
        owner.submit(Op.CLOSE_SESSION)
        events = []
        while len(events) < COUNT:
            wire.submit(*multi_get("/d", op=Op.EXISTS))
            while isinstance(reply := wire.receive(), Event):
                events.append(reply.path)
            assert (len(events), reply.body.child_count) in [(0, COUNT), (COUNT, 0)]
        assert events == [f"/d/{number}" for number in range(COUNT)]
    assert server.output.count("ephemeralZNodeDeletionOnSessionCloseOrExpire") == COUNT


def test_a_watcher_is_served_between_deliveries_that_all_pause(server):
    """Each multi has more audit lines than one step writes."""
    server.settings["audit.enable"] = "true"
    with connect(server.start()) as writer, connect(server) as wire:
        writer.create("/hot")
        wire.exists("/elsewhere", watch=True)
        writer.submit_together(*[(Op.MULTI, multi_body(*[multi_set("/hot", b"")] * 4_200))] * 20)
        versions = set()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            # A slow server takes no further writes from a client that leaves its replies unread.
            errors = pool.submit(lambda: [writer.receive().error for _ in range(20)])
            while not errors.done():
                versions.add(wire.exists("/hot").body.version)
        assert errors.result() == [0] * 20 and wire.exists("/hot").body.version == 20 * 4_200
        assert len(versions) >= 10


@pytest.mark.parametrize("is_reset", [False, True])
def test_a_close_request_behind_a_full_share_of_writes_survives_a_disconnect(server, is_reset):
    with connect(server.start()) as quiet:
        with connect(server) as wire:
            wire.create("/lock", flags=EPHEMERAL)
            fill(wire)
            quiet.exists("/lock")
            removal = Op.REMOVE_RECURSIVE, Writer().string("/d").int32(1).bytes
            wire.submit_together(*[removal] * 4, (Op.CLOSE_SESSION, b""))
            if is_reset:
                wire.receive()  # The server has read all requests by now.
                wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        wait_until(lambda: quiet.exists("/lock").error == -101, 10, "the session ends before its timeout")


def test_a_pipeline_of_large_reads_keeps_its_session_alive(server):
    server.settings["minSessionTimeout"] = 1_000
    with connect_and_fill(server.start()), Wire(server.port, seconds=60) as reader:
        assert reader.connect(timeout=1_000).timeout == 1_000
        # The pipeline grows until it outlasts the latest expiry of a silent session.
        count, seconds = 1, 0
        while seconds < expiry_bound(1):
            count *= 2
            assert count < 100_000
            started = time.monotonic()
            reader.submit_together(*[(Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/d").bytes)] * count)
            assert [reader.receive().body for _ in range(count)] == [COUNT] * count
            seconds = time.monotonic() - started
        assert reader.exists("/d").error == 0


def test_a_large_multi_is_prepared_in_steps_and_commits_at_one_zxid(server):
    creates = [multi_create(f"/d/{number}") for number in range(5_000)]
    with connect(server.start()) as wire:
        wire.create("/d")
        wire.multi(*creates, multi_set("/missing", b""))
        assert wire.children("/d").body[0] == []
        zxid = wire.multi(*creates).zxid
        assert [wire.exists(f"/d/{number}").body.czxid for number in (0, 4_999)] == [zxid, zxid]
    assert server.figure("large_write_steps") >= 2 * 5_000 // 256


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_a_large_session_ends_at_one_zxid(server, ending):
    with connect(server.start()) as owner, connect(server) as wire:
        for request in SET_QUOTA:
            wire.call(*request)
        fill(owner)
        last = f"/d/{COUNT - 1}"
        wire.exists(last, watch=True)
        wire.children("/d", watch=True)
        zxid = owner.close_session().zxid
        wire.submit_together(multi_get(last), multi_create(last), multi_get("/d", op=Op.GET_CHILDREN_2))
        *events, read, created, listed = (wire.receive() for _ in range(5))
        assert all(isinstance(event, Event) and event.zxid == zxid for event in events)
        assert (read.error, created.error, listed.body[0]) == (-101, 0, [str(COUNT - 1)])
        assert server.figure("large_write_steps") > 0
    getattr(server, ending)()
    with connect(server.start()) as wire:
        assert wire.children("/d").body == listed.body
        assert wire.get(STATS).body[0] == b"count=2,bytes=0"


def test_lists_during_a_large_clean_up_are_complete(server):
    count = 300_000
    with connect(server.start()) as owner, connect(server) as wire:
        owner.create("/d")
        owner.create("/d/kept")
        for start in range(0, count, 5_000):
            owner.multi(*(multi_create(f"/d/{number}", flags=EPHEMERAL) for number in range(start, start + 5_000)))
            wire.ping()
        assert wire.exists("/d").body.child_count == count + 1
        owner.close_session()
        for _ in range(5):
            assert wire.children("/d").body[0] == ["kept"]
            assert wire.call(Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/d").bytes).body == 1


def test_steps_are_short_while_a_client_waits_for_single_requests(server):
    with connect(server.start()) as writer, connect(server) as quiet:
        writer.create("/n")

        def step_count(*, has_quiet_client):
            before = server.figure("large_write_steps")
            if has_quiet_client:
                quiet.children("/")
            writer.submit_together(*[multi_set("/n", b"x")] * 1_000)
            assert all(writer.receive().error == 0 for _ in range(1_000))
            return server.figure("large_write_steps") - before

        wait_until(lambda: step_count(has_quiet_client=False) == 0, 20, "small writes are applied without a pause")
        wait_until(lambda: step_count(has_quiet_client=True) > 0, 20, "the same writes are applied in steps")
