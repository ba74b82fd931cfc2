"""Many clients that read the same list, get the same event or restore their watches."""

import contextlib
import re
from pathlib import Path

from support.jute import Writer
from support.server import wait_until
from support.wire import SET_WATCHES_XID, Event, Op, multi_body, multi_create, multi_delete, multi_get
from test_background_reads import LIST, WIDE_COUNT, connect, create_all, make_wide


def test_a_herd_shares_one_scan_of_a_changing_list(server):
    with contextlib.ExitStack() as stack:
        writer = stack.enter_context(connect(server.start()))
        wires = [stack.enter_context(connect(server)) for _ in range(20)]
        make_wide(writer)
        names = set(map(str, range(WIDE_COUNT)))
        for number in range(2):
            for wire in wires:
                wire.submit_together(multi_get("/wide", watch=True, op=Op.GET_CHILDREN_2), multi_get("/wide/9"))
            for wire in wires:
                assert wire.receive().body[0] == sorted(names)
                assert wire.receive().error == 0
            writer.multi(multi_create("/wide/rolled-back"), multi_delete("/missing"))
            writer.multi(multi_create(f"/wide/new{number}"), multi_delete(f"/wide/{number}"))
            names ^= {f"new{number}", str(number)}
            assert all(isinstance(wire.receive(), Event) for wire in wires)
        assert (server.figure("large_reads"), server.figure("cached_lists")) == (1, 39)
        writer.set_acl("/wide", [(30, "world", "anyone")])
        assert wires[0].children("/wide", watch=True).error == -102
        assert server.figure("watch_count") == 0


def test_slow_readers_share_the_bytes_of_a_list(server):
    def mebibytes():
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())[1]) >> 10

    with contextlib.ExitStack() as stack:
        writer = stack.enter_context(connect(server.start()))
        create_all(writer, [multi_create("/wide")] + [multi_create(f"/wide/{number:0400}") for number in range(12_000)])
        assert len(writer.call(*LIST).body[0]) == 12_000
        before = mebibytes()
        for _ in range(40):
            stack.enter_context(connect(server)).submit(*LIST)
        wait_until(lambda: server.figure("cached_lists") == 40, 30, "all lists are answered")
        assert mebibytes() - before < 30


def test_a_fan_out_takes_several_iterations_and_precedes_later_replies(server):
    with contextlib.ExitStack() as stack:
        writer = stack.enter_context(connect(server.start()))
        wires = [stack.enter_context(connect(server)) for _ in range(800)]
        for wire in wires:
            wire.exists("/flag", watch=True)
        zxid = writer.create("/flag").zxid
        wires[-1].submit(*multi_get("/flag"))
        assert [wire.receive() for wire in wires] == [Event(zxid, 1, 3, "/flag")] * len(wires)
        assert wires[-1].receive().error == 0
        assert server.figure("herd_steps") == 3


def test_many_watches_are_restored_in_steps_and_once_each(server):
    paths = [f"/{number}" for number in range(20_000)]
    with connect(server.start()) as wire:
        create_all(wire, [multi_create(path) for path in paths[::100]])
        for _ in range(2):
            wire.submit(Op.SET_WATCHES, Writer().int64(0).strings([]).strings(paths).strings([]).bytes, SET_WATCHES_XID)
            assert [wire.receive().path for _ in range(200)] == paths[::100]
            assert wire.receive().error == 0
        assert server.figure("watch_count") == 19_800
        assert server.figure("herd_steps") >= 18


def test_much_output_survives_the_wait_for_a_large_read(server):
    with connect(server.start()) as wire:
        wire.create("/wide", bytes(100_000))
        children = multi_body(*(multi_create(f"/wide/{number}") for number in range(5_000)))
        create_all(wire, [multi_create(f"/wide/old{number}") for number in range(4_000)])
        wire.submit_together((Op.MULTI, children), LIST, multi_get("/wide"))
        assert wire.receive().error == 0
        assert [len(wire.receive().body[0]) for _ in range(2)] == [9_000, 100_000]
    assert server.figure("large_reads") == 1


def test_missed_events_precede_those_of_changes_during_the_restore(server):
    paths = ["/first", "/live", *(f"/{number}" for number in range(60_000)), "/last"]
    with connect(server.start()) as wire, connect(server) as writer:
        writer.multi(multi_create("/first"), multi_create("/last"))
        wire.submit(Op.SET_WATCHES, Writer().int64(0).strings([]).strings(paths).strings([]).bytes, SET_WATCHES_XID)
        assert wire.receive().path == "/first"
        writer.create("/live")
        messages = [wire.receive() for _ in range(3)]
        assert [message.path for message in messages if isinstance(message, Event)] == ["/last", "/live"]
