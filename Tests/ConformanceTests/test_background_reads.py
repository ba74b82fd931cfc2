"""Reads that leave the event loop: pages that are not in the page cache, and lists of many znodes."""

import contextlib
import os
import pathlib
import random
import signal
import socket
import time

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.jute import Writer
from support.server import wait_until
from support.store import store_size, tables
from support.threads import relative_niceness
from support.wire import EPHEMERAL, Event, Op, Wire, multi_body, multi_create, multi_get, multi_set

# The store must exceed 64 MiB, or the server reads all of it at startup.
COLD_COUNT = 90_000
WIDE_COUNT = 20_000
LIST = multi_get("/wide", op=Op.GET_CHILDREN_2)
# Only the persistent children, which the names alone do not show.
UNCACHED_LIST = Op.FILTERED_LIST, Writer().string("/wide").boolean(False).raw(b"\1").bytes


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def create_all(wire, creates):
    for start in range(0, len(creates), 500):
        assert wire.multi(*creates[start : start + 500]).body[0][0] == Op.CREATE


def path(number):
    return f"/d{number // 1000}/n{number}"


def value(number):
    return b"%08d" % number * (500 if number % 10 == 0 else 100)


def fill(server):
    with connect(server) as wire:
        create_all(wire, [multi_create(f"/d{number}") for number in range(COLD_COUNT // 1000)])
        create_all(wire, [multi_create(path(number), value(number)) for number in range(COLD_COUNT)])


def evict(server):
    """Needs a temporary directory on a disk: tmpfs evicts nothing."""
    for path in tables(server.data):
        with open(path) as table:
            os.posix_fadvise(table.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def start_cold(server, wrapper=()):
    """The server is told that its store does not fit in memory, so that it does not warm it."""
    evict(server)
    (server.folder / "meminfo").write_text("MemTotal: 131072 kB\n")
    unshare = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    script = 'mount --bind meminfo /proc/meminfo && exec "$@"'
    return server.start(wrapper=[*unshare, "sh", "-c", script, "sh", *wrapper])


def stop_merged(server):
    """A merge after the next start would bring the store into the page cache."""
    aviaryctl("compact", server.data)
    assert server.stop() == 0


def restart_cold(server):
    stop_merged(server)
    start_cold(server)


def read_bytes(server):
    with open(f"/proc/{server.process.pid}/io") as counters:
        return next(int(line.split()[1]) for line in counters if line.startswith("read_bytes"))


def is_warming_up(server):
    for task in pathlib.Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (task / "comm").read_text() == "aviary-warm\n":
                return True
    return False


@pytest.mark.disk
def test_a_store_that_fits_in_memory_warms_itself(server):
    fill(server.start())
    stop_merged(server)
    evict(server)
    server.start()
    wait_until(lambda: read_bytes(server) >= store_size(server.data), 60, "the store is read")
    # That count includes the transaction log, and reads that are still in flight.
    wait_until(lambda: not is_warming_up(server), 60, "the warm-up ends")
    with connect(server) as wire:
        for number in range(0, COLD_COUNT, 299):
            assert wire.get(path(number)).body[0] == value(number)
    assert server.figure("store_cold_lookups") < 10


def major_faults(server, thread_name):
    stats = [file.read_text() for file in pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/stat")]
    counts = [int(stat.rsplit(")", 1)[1].split()[9]) for stat in stats if f"({thread_name}" in stat]
    assert counts, f"no thread is named {thread_name}"
    return sum(counts)


@pytest.mark.disk
def test_the_event_loop_does_not_wait_for_a_cold_store(server):
    fill(server.start())
    restart_cold(server)
    with connect(server) as wire:
        before = major_faults(server, "NIO")
        for number in random.Random(1).sample(range(COLD_COUNT), 300):
            get, put = multi_get(path(number)), multi_set(path(number), b"new")
            if number % 2:
                assert wire.call(Op.MULTI, multi_body(put)).body[0][2].version == 1
                continue
            wire.submit_together(get, put, get)
            old, _, new = (wire.receive() for _ in range(3))
            assert (old.body[0], new.body[0]) == (value(number), b"new")
        on_loop = major_faults(server, "NIO") - before
    # The event loop also faults on pages of the executable.
    assert on_loop < server.figure("store_cold_lookups") // 2
    # Clients wait for the loaders, so busy neighbors must not starve them.
    assert relative_niceness(server, "aviary-load") == {0}

    restart_cold(server)
    with connect(server) as wire:
        wire.submit_together(*(multi_get(path(number), op=Op.EXISTS) for number in range(0, COLD_COUNT, 3000)))
        wire.socket.shutdown(socket.SHUT_WR)
        assert [wire.receive().error for _ in range(30)] == [0] * 30


@pytest.mark.parametrize("is_cold", [False, True])
@pytest.mark.disk
def test_connections_that_share_a_lookahead_keep_their_order(server, is_cold):
    fill(server.start())
    if is_cold:
        restart_cold(server)
    numbers = iter(random.Random(2).sample(range(COLD_COUNT), 16 * 50))
    close = Op.CLOSE_SESSION, b""
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(connect(server)) for _ in range(16)]
        for remaining in reversed(range(50)):
            chosen = [next(numbers) for _ in wires]
            # All inputs arrive in one event-loop iteration.
            server.process.send_signal(signal.SIGSTOP)
            for wire, number in zip(wires, chosen, strict=True):
                get = multi_get(path(number))
                wire.submit_together(*([get, multi_set(path(number), b"new"), get] if remaining else [get, close]))
                if not remaining:
                    wire.socket.shutdown(socket.SHUT_WR)
            server.process.send_signal(signal.SIGCONT)
            for wire, number in zip(wires, chosen, strict=True):
                assert wire.receive().body[0] == value(number)
                assert wire.receive().error == 0
                if remaining:
                    assert wire.receive().body[0] == b"new"
    assert (server.figure("store_cold_lookups") > 400) == is_cold


def test_a_cluster_member_answers_a_close_that_arrives_with_the_end_of_input(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        server = cluster.start().followers()[0]
        with connect(server) as wire:
            server.process.send_signal(signal.SIGSTOP)
            wire.submit(Op.CLOSE_SESSION, b"")
            wire.socket.shutdown(socket.SHUT_WR)
            server.process.send_signal(signal.SIGCONT)
            assert wire.receive().error == 0


def test_a_few_scattered_writes_do_not_rewrite_the_store(server):
    fill(server.start())
    aviaryctl("compact", server.data)
    before = server.figure("store_written_bytes")
    with connect(server) as wire:
        for start in range(0, 10_000, 500):
            wire.multi(*(multi_set(path(number * 9), value(number * 9)) for number in range(start, start + 500)))
    aviaryctl("snapshot", server.data)
    time.sleep(6)
    assert server.figure("store_runs") > 0
    assert server.figure("store_written_bytes") - before < server.figure("store_live_bytes") / 3


@pytest.mark.disk
def test_replay_loads_the_pages_of_a_slot_together(server):
    fill(server.start())
    restart_cold(server)
    numbers = range(1, COLD_COUNT, 90)
    with connect(server) as wire:
        wire.multi(*(multi_set(path(number), b"new") for number in numbers))
    server.kill()
    start_cold(server)
    with connect(server) as wire:
        assert wire.get(path(numbers[-1])).body[0] == b"new"
    # Read-ahead would read most of the store.
    assert server.figure("startup_slots_replayed") > 0
    assert 1_000_000 < read_bytes(server) < store_size(server.data) // 4


@pytest.mark.disk
def test_replay_loads_the_pages_of_small_slots_together(server):
    fill(server.start())
    restart_cold(server)
    numbers = range(1, COLD_COUNT, 300)
    with connect(server) as wire:
        for number in numbers:
            wire.multi(multi_set(path(number), b"new"))
    server.kill()
    trace = server.folder / "trace"
    start_cold(server, ["strace", "-D", "-f", "-o", str(trace), "-e", "trace=fadvise64,mincore"])
    with connect(server) as wire:
        assert all(wire.get(path(number)).body[0] == b"new" for number in numbers)
    assert server.figure("startup_slots_replayed") >= len(numbers)
    # Each round finds its missing pages with mincore, and then requests them all.
    rounds = trace.read_text().split("mincore(")
    assert max(calls.count("fadvise64(") for calls in rounds) >= len(numbers) // 3


@pytest.mark.disk
def test_writes_to_a_store_that_seemed_warm_still_get_a_lookahead(server):
    fill(server.start())
    with connect(server) as wire:
        wire.create("/hot")
    restart_cold(server)
    with connect(server) as wire:
        end = time.monotonic() + 11
        while time.monotonic() < end:
            wire.submit_together(*[multi_set("/hot", b"")] * 200)
            assert all(wire.receive().error == 0 for _ in range(200))
        before = server.figure("store_cold_lookups")
        wire.submit_together(*(multi_set(path(number), b"new") for number in range(1, COLD_COUNT, 900)))
        assert [wire.receive().error for _ in range(100)] == [0] * 100
    assert server.figure("store_cold_lookups") - before >= 50


@pytest.mark.disk
def test_a_follower_loads_the_pages_of_accepted_slots(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        cluster.start()
        fill(cluster.leader())
        cluster.wait_until_equal(60)
        follower = cluster.followers()[0]
        restart_cold(follower)
        with connect(cluster.leader()) as wire:
            wire.multi(*(multi_set(path(number), b"new") for number in range(0, COLD_COUNT, 900)))
        cluster.wait_until_equal()
        assert follower.figure("store_cold_lookups") > 0
        with connect(follower) as wire:
            assert wire.get(path(900)).body[0] == b"new"


def make_wide(wire):
    create_all(wire, [multi_create("/wide")] + [multi_create(f"/wide/{number}") for number in range(WIDE_COUNT)])


def test_a_large_read_keeps_its_place_among_writes_and_events(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        count = Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/wide").bytes
        watch = multi_get("/wide", watch=True, op=Op.GET_CHILDREN_2)
        wire.submit_together(
            multi_create("/wide/a"), watch, multi_create("/wide/b"), count, LIST, (Op.CLOSE_SESSION, b"")
        )
        first, listed, event, second, counted, again, closed = (wire.receive() for _ in range(7))
        assert listed.body[0] == sorted(["a", *map(str, range(WIDE_COUNT))])
        assert listed.zxid == listed.body[1].pzxid == first.zxid
        assert isinstance(event, Event) and event.zxid == second.zxid
        assert counted.body == len(again.body[0]) == WIDE_COUNT + 2
        assert closed.error == 0 and wire.is_closed()
    assert (server.figure("large_reads"), server.figure("cached_lists")) == (2, 1)


def test_a_large_multi_read_does_not_see_later_writes(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        wire.create("/value", b"old")
        reads = multi_body(multi_get("/wide", op=Op.GET_CHILDREN), multi_get("/value"), multi_get("/missing"))
        wire.submit_together(multi_set("/value", b"now"), (Op.MULTI_READ, reads), multi_set("/value", b"new"))
        _, reply, _ = (wire.receive() for _ in range(3))
        listed, value, missing, _ = reply.body
        assert (len(listed[2]), value[2][0], missing[2]) == (WIDE_COUNT, b"now", -101)
    assert server.figure("large_reads") == 1


def test_a_read_of_many_large_values_leaves_the_event_loop(server):
    large = b"x" * 1_000_000
    with connect(server.start()) as wire:
        wire.create("/d")
        for number in range(12):
            wire.create(f"/d/{number}", large)
        for count in (2, 12):
            *values, _ = wire.multi(*(multi_get(f"/d/{number}") for number in range(count)), op=Op.MULTI_READ).body
            assert [value[2][0] for value in values] == [large] * count
        listing = Writer().string("/d").boolean(False).raw(bytes([0, 1, 1])).bytes
        assert wire.call(Op.FILTERED_LIST_WITH_DATA, listing).body[3] == [large] * 12
    assert server.figure("large_reads") == 2


def test_a_list_of_few_long_names_leaves_the_event_loop(server):
    names = [f"{number:03}".ljust(60_000, "x") for number in range(150)]
    with connect(server.start()) as wire:
        wire.create("/d")
        for name in names:
            assert wire.create(f"/d/{name}", flags=EPHEMERAL).error == 0
        assert wire.children("/d").body[0] == names
        assert sorted(wire.multi(multi_get("/d", op=Op.GET_CHILDREN), op=Op.MULTI_READ).body[0][2]) == names
        assert wire.call(Op.FILTERED_LIST, Writer().string("/d").boolean(False).raw(b"\0").bytes).body[0] == names
        assert wire.call(Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/d").bytes).body == len(names)
        assert len(wire.call(Op.LIST_RECURSIVE, Writer().string("/d").int32(-1).bytes).body) == len(names)
        assert len(wire.call(Op.GET_EPHEMERALS, Writer().string("/").bytes).body) == len(names)
    assert server.figure("large_reads") == 6


@pytest.mark.parametrize("ending", ["reply", "close"])
def test_large_replies_arrive_whole_and_in_order(server, ending):
    values = [random.Random(size).randbytes(size) for size in (131_000, 140_000, 400_000)]
    with connect(server.start()) as quiet:
        for number, data in enumerate(values):
            quiet.create(f"/{number}", data)
        for numbers in ([2], [1, 0], [0, 1, 2] * 20):
            with connect(server) as wire:
                quiet.exists("/")
                closing = [(Op.CLOSE_SESSION, b"")] if ending == "close" else []
                wire.submit_together(*(multi_get(f"/{number}") for number in numbers), *closing)
                for number in numbers:
                    assert wire.receive().body[0] == values[number]
                    quiet.exists("/")
                assert (wire.receive() if closing else wire.exists("/")).error == 0


def test_large_keeper_lists(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        wire.set("/wide/0", b"x")
        listing = Writer().string("/wide").boolean(True).raw(bytes([0, 1, 1])).bytes
        names, _, stats, data = wire.call(Op.FILTERED_LIST_WITH_DATA, listing).body
        assert (len(names), len(stats), data[0]) == (WIDE_COUNT, WIDE_COUNT, b"x")
        assert len(wire.call(Op.LIST_RECURSIVE, Writer().string("/wide").int32(-1).bytes).body) == WIDE_COUNT
        wire.submit(*multi_create("/wide/new"))
        assert isinstance(wire.receive(), Event)
    assert server.figure("large_reads") == 2


def test_a_large_multi_read_has_synthetic_and_invalid_parts(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        flags = wire.get("/keeper/feature_flags").body[0]
        parts = multi_get("/keeper/feature_flags"), multi_get("/wide", op=Op.GET_CHILDREN), multi_get("/wide/0")
        synthetic, listed, value, _ = wire.multi(*parts, op=Op.MULTI_READ).body
        assert (synthetic[2][0], len(listed[2]), value[2][0]) == (flags, WIDE_COUNT, b"")
        assert wire.multi(*parts, UNCACHED_LIST, multi_create("/write"), op=Op.MULTI_READ).error == -5
    assert server.figure("large_reads") == 2


def test_a_large_list_that_fails_leaves_no_watch(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        wire.set_acl("/wide/0", [(30, "world", "anyone")])
        listing = Writer().string("/wide").boolean(True).raw(bytes([0, 1, 1])).bytes
        assert wire.call(Op.FILTERED_LIST_WITH_DATA, listing).error == -102
        assert server.figure("watch_count") == 0


def test_many_ephemerals_are_listed_as_of_the_request(server):
    paths = [f"/e{number}" for number in range(WIDE_COUNT)]
    with connect(server.start()) as wire:
        create_all(wire, [multi_create(path, flags=EPHEMERAL) for path in paths])
        request = Op.GET_EPHEMERALS, Writer().string("/e1").bytes
        wire.submit_together(request, multi_create("/e1x", flags=EPHEMERAL), request)
        before, _, after = (wire.receive().body for _ in range(3))
        assert sorted(before) == sorted(path for path in paths if path.startswith("/e1"))
        assert sorted(after) == sorted([*before, "/e1x"])
    assert server.figure("large_reads") == 2


@pytest.mark.parametrize("freshness", ["sync", "linearizable"])
def test_fresh_large_reads_of_many_clients_all_leave_the_event_loop(tmp_path, freshness):
    with Cluster(tmp_path, 3) as cluster, contextlib.ExitStack() as stack:
        server = cluster.start().followers()[0]
        wires = [stack.enter_context(connect(server)) for _ in range(50)]
        wires += [stack.enter_context(Wire(server.port, seconds=60, source="127.0.0.2")) for _ in range(40)]
        for wire in wires[50:]:
            wire.connect(timeout=40_000)
        make_wide(wires[0])
        sync = [(Op.SYNC, Writer().string("/").bytes)] if freshness == "sync" else []
        for wire in wires if not sync else []:
            wire.auth("reads", b"linearizable")
        for wire in wires:
            wire.submit_together(*sync, UNCACHED_LIST)
        for wire in wires:
            assert len([wire.receive() for _ in [*sync, UNCACHED_LIST]][-1].body[0]) == WIDE_COUNT
        assert server.figure("large_reads") == len(wires)


def test_a_connection_yields_after_a_fixed_number_of_rows(server):
    with connect(server.start()) as wire:
        create_all(wire, [multi_create("/d")] + [multi_create(f"/d/{number}") for number in range(4_000)])
        before = server.figure("connection_yields")
        wire.submit_together(*[(Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/d").bytes)] * 100)
        assert [wire.receive().body for _ in range(100)] == [4_000] * 100
    assert server.figure("connection_yields") - before >= 15


def test_large_reads_check_the_acl(server):
    with connect(server.start()) as wire:
        make_wide(wire)
        wire.set_acl("/wide", [(30, "world", "anyone")])
        assert wire.call(*LIST).error == -102


def test_clients_queue_for_large_reads_and_may_leave(server):
    wires = [connect(server.start())] + [connect(server) for _ in range(19)]
    make_wide(wires[0])
    for wire in wires:
        wire.submit_together(LIST, UNCACHED_LIST)
    for wire in wires[::2]:
        wire.close()
    for wire in wires[1::2]:
        assert [len(wire.receive().body[0]) for _ in range(2)] == [WIDE_COUNT] * 2
        wire.submit_together(LIST, UNCACHED_LIST)
    assert server.stop() == 0
    for wire in wires:
        wire.close()
