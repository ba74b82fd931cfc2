"""While a slow disk holds writes back, live clients keep their sessions, and stopped ones lose theirs."""

import concurrent.futures
import contextlib
import os
import threading
import time

import pytest

from support.server import wait_until
from support.slow_disk import SlowDisks
from support.wire import EPHEMERAL, Op, Wire, Writer, multi_set

SET = multi_set("/", os.urandom(500_000))


def connect(server, timeout=40_000):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=timeout)
    return wire


def call(wire, op, body):
    """Skips the server's unsolicited ping replies."""
    xid = wire.submit(op, body)
    while (reply := wire.receive()).xid != xid:
        pass
    return reply


@contextlib.contextmanager
def congested(server, disks):
    """Forty writers each wait about ten seconds for their turn."""
    is_over = threading.Event()

    def write(wire):
        with wire:
            while not is_over.is_set():
                assert call(wire, *SET).error == 0

    wires = [connect(server) for _ in range(40)]
    disks.set_sync_time(0.7)
    with concurrent.futures.ThreadPoolExecutor(len(wires)) as pool:
        writers = [pool.submit(write, wire) for wire in wires]
        try:
            time.sleep(1)
            yield
        finally:
            is_over.set()
            disks.set_sync_time(0)
        for writer in writers:
            writer.result()


@pytest.fixture
def disks(server, tmp_path):
    disks = SlowDisks(tmp_path, [server])
    with connect(server.start()) as wire:
        # The log is no longer new.
        for _ in range(200):
            assert wire.call(*SET).error == 0
    return disks


def test_a_stopped_client_loses_its_lock_and_a_waiting_one_gets_its_reply(server, disks):
    with connect(server, 10_000) as stopped, connect(server, 10_000) as silent, connect(server) as waiter:
        assert stopped.create("/lock", flags=EPHEMERAL).error == 0
        with congested(server, disks):
            frame = Writer().buffer(Writer().int32(9).int32(SET[0]).bytes + SET[1]).bytes
            stopped.socket.settimeout(1)
            with contextlib.suppress(TimeoutError):
                stopped.send(12 * frame)
            start = time.monotonic()
            # Like the C client, this one sends no ping while it waits. Its large write would be among the last.
            assert call(silent, *multi_set("/", bytes(1_000_000))).error == 0
            exists = Writer().string("/lock").boolean(False).bytes
            seconds = start + 35 - time.monotonic()
            wait_until(lambda: call(waiter, Op.EXISTS, exists).error, seconds, "the end of the lock")
