"""Writes whose preparation and clean-up run in steps: the end of a large session, and the initial count of a quota."""

import pytest

from support.wire import EPHEMERAL, Event, Op, Wire, multi_create, multi_get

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


def test_a_new_quota_counts_the_writes_that_overlap_its_count(server):
    with connect(server.start()) as wire:
        fill(wire)
        for request in SET_QUOTA:
            wire.call(*request)
        wire.submit_together(multi_create("/d/!", b"xx"), multi_create("/d/z", b"xx"), multi_get(STATS))
        assert [wire.receive() for _ in range(3)][2].body[0] == f"count={COUNT + 3},bytes={COUNT + 4}".encode()
    assert server.figure("large_write_steps") > 0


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
