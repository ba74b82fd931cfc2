"""Clients that each stay within their own limits cannot exhaust the server's memory together."""

import concurrent.futures
import contextlib
import os
import struct
import threading
import time

import pytest

from support.small_memory import with_memory
from support.wire import Op, Wire, Writer, multi_body, multi_create, multi_get, multi_set
from test_bad_input import resident_megabytes

MEGABYTES = 384
VALUE = os.urandom(1_000_000)
USED_UP = "memory for client buffers is used up"


@pytest.fixture
def small(server, tmp_path):
    """A server that finds little memory in /proc/meminfo. It must stay within that."""
    server.settings["maxClientCnxns"] = 0
    server.start(wrapper=with_memory(tmp_path, MEGABYTES))
    assert server.figure("available_memory_bytes") == MEGABYTES << 20
    with connect(server) as wire:
        assert wire.create("/value", VALUE).error == 0
    yield server
    assert resident_megabytes(server.process.pid, "VmHWM") < MEGABYTES


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def in_parallel(server, count, work):
    barrier = threading.Barrier(count)

    def run(_):
        with connect(server) as wire:
            barrier.wait(60)
            work(wire)

    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(run, range(count)))


def answer(wire):
    """Skips the server's unsolicited ping replies."""
    while (reply := wire.receive()).xid < 0:
        pass
    return reply


@pytest.mark.parametrize("first", [[], [multi_create("/member-", flags=3)]], ids=["alone", "behind a write"])
def test_slow_readers_wait_and_get_every_reply(small, first):
    def read(wire):
        wire.submit_together(*first, *[multi_get("/value")] * 10)
        time.sleep(0.5)
        assert [answer(wire).error for _ in range(len(first) + 10)] == [0] * (len(first) + 10)

    in_parallel(small, 120, read)
    assert USED_UP not in small.output


def test_many_large_writes_wait_and_succeed(small):
    def write(wire):
        wire.submit(*multi_set("/value", VALUE))
        assert answer(wire).error == 0

    in_parallel(small, 300, write)
    assert USED_UP not in small.output


def test_large_lists_that_wait_for_memory_and_for_each_other_all_end(small):
    with connect(small) as wire:
        wire.create("/list")
        for _ in range(20):
            assert wire.multi(*[multi_create("/list/" + "n" * 40, flags=2)] * 1000).error == 0

    def read(wire):
        wire.submit_together(*[multi_get("/value")] * 8, multi_get("/list", op=Op.GET_CHILDREN))
        time.sleep(0.5)
        assert [answer(wire).error for _ in range(9)] == [0] * 9

    in_parallel(small, 100, read)


def unread_multi_reads(stack, server):
    for _ in range(30):
        stack.enter_context(connect(server)).submit(Op.MULTI_READ, multi_body(*[multi_get("/value")] * 30))


def unfinished_sets(stack, server):
    start = struct.pack(">iii", 1_000_000, 1, Op.SET_DATA) + bytes(990_000)
    for _ in range(100):
        wire = stack.enter_context(connect(server))
        wire.socket.setblocking(False)
        wire.socket.send(start)


def idle_watchers(stack, server):
    path = "/" + "n" * 60_000
    for _ in range(30):
        assert stack.enter_context(connect(server)).call(106, Writer().string("/").int32(1).bytes).error == 0
    with connect(server) as wire:
        wire.create(path)
        for _ in range(400):
            assert wire.set(path, b"").error == 0


@pytest.mark.parametrize("hold", [unread_multi_reads, unfinished_sets, idle_watchers])
def test_clients_that_hold_memory_are_closed_and_others_are_served(small, hold):
    with contextlib.ExitStack() as stack, connect(small) as other:
        hold(stack, small)
        assert other.create("/lock", flags=1).error == 0
        small.wait_for_output(USED_UP, seconds=30)
        other.submit(*multi_get("/value"))
        assert answer(other).body[0] == VALUE
