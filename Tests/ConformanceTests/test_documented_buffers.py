"""Tries the manual's limits on buffers and storage. test_documented_limits.py checks that each has a case."""

import contextlib
import os
import pathlib
import socket
import threading

import pytest

from support.control import UNPRIVILEGED
from support.limits import ADVISED, MIB, SYSTEM_ERROR, answer, call, capped, connect, multi, resident_megabytes, tries
from support.server import wait_until
from support.slow_disk import STALLED, SlowDisks
from support.wire import Closed, Op, multi_create, multi_get, multi_set
from test_keeper_operations import numbered
from test_unread_replies import long_list


def kernel_buffer_bytes(wire) -> int:
    """Shrinks the client's receive buffer, and returns the most that the two sockets can hold."""
    wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
    return int(pathlib.Path("/proc/sys/net/ipv4/tcp_wmem").read_text().split()[2]) + MIB // 2


# Backpressure


@contextlib.contextmanager
def stalled_log(disks, wire):
    """Stalls the syncs after a few slow ones. The event loop runs fast syncs itself, and would stall with them."""
    disks.set_sync_time(0.01)
    for _ in range(20):
        assert wire.set("/", b"").error == 0
    disks.set_sync_time(STALLED)
    yield
    disks.set_sync_time(0)


def settled(server, name: str, least: int) -> int:
    """The value of a metric after it has reached `least` and has stayed the same for 20 queries."""
    values = []

    def is_settled():
        values.append(server.figure(name))
        return values[-1] >= least and values[-20:] == [values[-1]] * 20

    try:
        wait_until(is_settled, 60, f"{name} settles at {least} or more", pause=0.005)
    except AssertionError as failure:
        raise AssertionError(f"{failure}; it is {values[-1]}") from None
    return values[-1]


def submit_in_background(wire, requests):
    """The server may stop reading before it has all of the requests."""
    sender = threading.Thread(target=wire.submit_together, args=requests, daemon=True)
    sender.start()


@tries("Outstanding requests per connection", "4,096, plus", "Further requests wait")
def test_outstanding_requests(server, tmp_path):
    disks = SlowDisks(tmp_path, [server])
    with capped(server, {"aviary.backoff": "false"}) as wire:
        with stalled_log(disks, wire):
            submit_in_background(wire, [multi_set("/", b"")] * 20_000)
            # A request has 25 bytes. A client loop reads the socket a second time.
            assert settled(server, "outstanding_requests", 4_096) <= 4_096 + 2 * 65_536 // 25
        assert [answer(wire).error for _ in range(20_000)] == [0] * 20_000


@tries("Reads that wait for an earlier write of their connection", "64, or 4 MiB", "1,024", "Further requests wait")
@pytest.mark.parametrize("size, limit", [(100, 1_024), (17_000, 64), (MIB // 2, 8)])
def test_reads_behind_a_write(server, tmp_path, size, limit):
    disks = SlowDisks(tmp_path, [server])
    with capped(server) as wire:
        wire.create("/value", bytes(size))
        with stalled_log(disks, wire):
            before = server.figure("packets_received")
            wire.submit_together(multi_set("/", b""), *[multi_get("/value")] * (limit + 1))
            assert settled(server, "packets_received", before + 1 + limit) == before + 1 + limit
        assert [answer(wire).error for _ in range(limit + 2)] == [0] * (limit + 2)


@tries("Responses that a client has not read", "3 MiB plus one response", "Further requests wait")
def test_unread_responses(server):
    size, count = 100_000, 500
    with capped(server) as wire:
        wire.create("/value", bytes(size))
        before, buffered = server.figure("packets_sent"), kernel_buffer_bytes(wire)
        wire.submit_together(*[multi_get("/value")] * count)
        sent = settled(server, "packets_sent", before + MIB // size) - before
        assert sent * size < 3 * MIB + size + buffered
        assert [answer(wire).error for _ in range(count)] == [0] * count


@tries("Unread responses to such reads, which are answered together", "1 GiB", "The connection is closed")
def test_unread_responses_behind_a_write(server):
    """The budget for all buffers closes the connection first. test_unread_replies.py reaches 1 GiB with more memory."""
    with capped(server, memory=ADVISED) as wire:
        read = long_list(wire)
        wire.submit_together(multi_set("/", b""), *[read] * 28)
        server.wait_for_output("memory for client buffers is used up", seconds=60)


@tries("Events that a client has not read", "64 MiB", "The connection is closed")
def test_unread_events(server):
    path = "/" + "n" * 65_503
    count = 64 * MIB // (32 + len(path))
    with capped(server, memory=ADVISED) as wire, connect(server) as watcher:

        def change(times):
            for _ in range(times // 8):
                assert multi(wire, [multi_set(path, b"")] * 8).error == 0

        wire.create(path)
        buffered = kernel_buffer_bytes(watcher)
        assert watcher.call(Op.ADD_WATCH, numbered(path, 0)).error == 0
        change(count)
        assert all(watcher.receive().path == path for _ in range(count))
        assert watcher.ping().error == 0
        change(count + buffered // len(path) + 16)
        server.wait_for_output("the client is reading too slowly")
        with pytest.raises(Closed):
            for _ in range(count):
                watcher.receive()


# Storage


def fill(wire, count_max: int) -> int:
    """Creates znodes of 1 MB until the server refuses one. Returns their number."""
    for number in range(count_max):
        if error := call(wire, *multi_create(f"/{number}", os.urandom(1_000_000))).error:
            assert error == SYSTEM_ERROR
            return number
    raise AssertionError("no write was refused")


@tries("Changes not yet in a checkpoint", "64 MiB", "are refused")
def test_changes_while_checkpoints_fail(server):
    with capped(server, wrapper=UNPRIVILEGED) as wire:
        (server.data / "store/znodes").chmod(0o500)
        fill(wire, 100)
        assert 64 * MIB <= server.figure("delta_bytes") < 65 * MIB
        server.wait_for_output("writes are refused")
        assert wire.get("/0").error == 0
        (server.data / "store/znodes").chmod(0o700)


@tries("Changes not yet in a checkpoint", "Writes wait for the checkpoint")
def test_changes_while_a_checkpoint_is_slow(server, tmp_path):
    disks = SlowDisks(tmp_path, [server])
    disks.add_fast_log_volumes()
    with capped(server) as wire:
        disks.set_sync_time(STALLED)
        submit_in_background(wire, [multi_create(f"/{number}", bytes(1_000_000)) for number in range(100)])
        assert settled(server, "delta_bytes", 8 * MIB) <= 64 * MIB
        disks.set_sync_time(0)
        assert [answer(wire).error for _ in range(100)] == [0] * 100


@tries("Store size", "`aviary.storeGigabytes`", "`SYSTEMERROR`; reads continue")
@pytest.mark.campaign
def test_store_size(server):
    """The smallest setting is 1 GiB. The peak includes the store's mapped files, which the kernel can evict."""
    with capped(server, {"aviary.storeGigabytes": 1}, ADVISED, peak=4_096, is_writable=False) as wire:
        assert fill(wire, 1_500) * 1_000_000 > 1_024 * MIB
        assert resident_megabytes(server.process.pid, "RssAnon") < ADVISED
        server.wait_for_output("writes are refused")
        assert wire.get("/0").error == 0
