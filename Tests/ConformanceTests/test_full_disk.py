"""A disk that fills up: writes are refused with a clear error, reads go on, and room makes it well again."""

import contextlib
import re
import time

import pytest

from support.cluster import Cluster
from support.contents import Contents
from support.control import aviaryctl
from support.disk import SmallDisk
from support.server import Aviary, four_letter_word, wait_until
from support.wire import Closed, Wire

DISK_BYTES = 512 << 20
LARGER = "size=2048m"
LEAVING_BYTES = 8 << 20
DATA = b"\xd1" * 200_000


@pytest.fixture
def disk(tmp_path):
    with SmallDisk(tmp_path / "disk", DISK_BYTES) as small:
        yield small


@pytest.fixture
def server(tmp_path, disk):
    with Aviary(tmp_path) as own:
        own.data = disk.folder / "data"
        # Writes continue until the log is full, as under a quota. `test_disk_reserve.py` tests the reserve.
        own.settings["aviary.reserveDiskSpace"] = "false"
        yield own


def write_until_refused(wire: Wire, contents: Contents, name: str, data: bytes = DATA) -> int:
    """Creates znodes until the server says no; gives what it said."""
    for index in range(20_000):
        path = f"/{name}/{index:05d}"
        reply = wire.create(path, data)
        if reply.error:
            return reply.error
        contents.data[path], contents.versions[path] = data, 0
    raise AssertionError("the disk did not fill up")


def test_full_while_serving(server, disk, report):
    server.start(wrapper=disk.wrapper)
    contents = Contents()
    contents.write(server.port, "before", 100)
    disk.fill(leaving=LEAVING_BYTES)
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        contents.create(wire, "/large", b"")
        contents.create(wire, "/small", b"")
        error = write_until_refused(wire, contents, "large")
        report(f"full disk: refused with {error} after {len(contents.data)} znodes, {disk.free() >> 20} MiB free")
        assert error not in (-101, -110, -112), f"{error} says something else than that there is no room"
        write_until_refused(wire, contents, "small", b"")
        for _ in range(100):
            with Wire(server.port) as reader:
                reader.connect(timeout=40_000)
                assert reader.get("/large").error == 0, "when not even the least write has room, new clients still read"
        assert contents.missing(server.port) == [], "reads go on, and nothing acknowledged is lost"
        assert b"Mode:" in four_letter_word(server.port, b"srvr")
        assert wire.ping().error == 0
        server.wait_for_output("no space|is full|ENOSPC", re.escape(str(server.data)))

        disk.remount(LARGER)

        def writes_again():
            reply = wire.create("/room", b"again")
            return reply.error in (0, -110)

        wait_until(writes_again, 30, "with room there are writes again, without a restart", pause=0.5)
        contents.data["/room"], contents.versions["/room"] = b"again", 0
    server.kill()
    server.start(wrapper=disk.wrapper)
    assert contents.missing(server.port) == []


def test_killed_while_full(server, disk):
    """Killed while nothing can be written: it starts again without room, and has everything."""
    server.start(wrapper=disk.wrapper)
    contents = Contents()
    contents.write(server.port, "before", 100)
    disk.fill(leaving=LEAVING_BYTES)
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        contents.create(wire, "/large", b"")
        write_until_refused(wire, contents, "large")
    for _ in range(3):
        server.kill()
        disk.fill()
        server.start(wrapper=disk.wrapper)
        assert contents.missing(server.port) == []
    server.kill()
    disk.remount(LARGER)
    server.start(wrapper=disk.wrapper)
    assert contents.missing(server.port) == []


def test_a_full_replica_serves_no_old_data(tmp_path, disk, report):
    """The others go on; its clients are sent away once what it has is older than a third of their session's timeout."""
    with Cluster(tmp_path, 3) as cluster:
        full = cluster[1]
        full.data = disk.folder / "data"
        # The file with its number is not written where only the server sees it.
        full.options = ["--replica", "1"]
        full.launch(wrapper=disk.wrapper)
        cluster.start(cluster[2], cluster[3])
        full.wait_until_serving()
        if cluster.leader() is full:
            full.kill()
            cluster.leader()
            full.launch(wrapper=disk.wrapper)
            full.wait_until_serving()
        disk.fill(leaving=LEAVING_BYTES)
        with Wire(cluster.leader().port, seconds=60) as writer, Wire(full.port, seconds=60) as reader:
            writer.connect(timeout=40_000)
            assert writer.create("/value", b"0").error == 0
            timeout = reader.connect(timeout=6_000).timeout / 1000
            oldest = 0.0
            written = {b"0": time.monotonic()}
            with pytest.raises(Closed):
                for number in range(1, 10_000):
                    data = b"%d " % number + DATA
                    assert writer.set("/value", data).error == 0
                    written[b"%d" % number] = time.monotonic()
                    seen = reader.get("/value").body[0].split(b" ")[0]
                    newer = b"%d" % (int(seen) + 1)
                    if newer in written:
                        oldest = max(oldest, time.monotonic() - written[newer])
            report(f"a full replica served data of {oldest:.2f} s at most to a session of {timeout:g} s")
            assert writer.ping().error == 0, "only the reader was disconnected"
            assert oldest < timeout / 3 + 1
            with pytest.raises(Closed), Wire(full.port, seconds=60) as another:
                another.connect(timeout=40_000)
                raise AssertionError("a new client was taken")
            disk.remount(LARGER)
            full.wait_until_serving()
            cluster.wait_until_equal(seconds=60)

        def takes_a_client():
            with Wire(full.port) as again, contextlib.suppress(Closed):
                return again.connect(timeout=6_000).timeout and again.get("/value").body[0] == data

        # It hears only a moment later that nothing is newer than what it has.
        wait_until(takes_a_client, 5, "a new client is taken and sees the last value")


def test_no_room_from_the_start(server, disk):
    """A first start without room is refused, with the directory and how much room it takes."""
    disk.fill(leaving=1 << 20)
    said = server.refuse(wrapper=disk.wrapper)
    assert str(server.data) in said and re.search(r"space|room|full", said.replace(str(server.data), ""), re.IGNORECASE), said


def test_a_broken_connection_is_no_answer(server, disk):
    """While the disk is full the server refuses; it does not hang up."""
    server.start(wrapper=disk.wrapper)
    contents = Contents()
    disk.fill(leaving=LEAVING_BYTES)
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        contents.create(wire, "/large", b"")
        try:
            write_until_refused(wire, contents, "large")
            for _ in range(20):
                assert wire.create("/x", DATA).error != 0
                assert wire.get("/large").error == 0
        except Closed:
            raise AssertionError("the connection was closed instead of an answer") from None


def test_cluster_status_reports_a_leader_that_refuses_writes(tmp_path, disk):
    with Cluster(tmp_path, 1, observers=1, settings={"aviary.reserveDiskSpace": "false"}) as pair:
        voter, observer = pair
        voter.data = disk.folder / "data"
        voter.options = ["--replica", "1"]
        voter.launch(wrapper=disk.wrapper)
        pair.start(observer)
        disk.fill(leaving=LEAVING_BYTES)
        with Wire(voter.port, seconds=60) as wire:
            wire.connect(timeout=40_000)
            for name, data in (("large", DATA), ("small", b"")):
                wire.create(f"/{name}")
                write_until_refused(wire, Contents(), name, data)
        assert "the leader refuses writes" in aviaryctl("cluster", "status", disk.view / "data", status=69)
