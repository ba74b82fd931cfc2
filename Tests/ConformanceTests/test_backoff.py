"""A client that saturates the server is slowed down once another client's write has waited for it."""

import concurrent.futures
import signal
import threading
import time

import pytest

from support.server import wait_until
from support.wire import Op, multi_get, multi_set
from test_background_reads import connect


@pytest.mark.parametrize(("has_quiet_writer", "is_enabled"), [(False, True), (True, True), (True, False)])
def test_a_pipelining_writer_pauses_only_for_another_client(server, has_quiet_writer, is_enabled):
    stop = threading.Event()

    def write(path, counts):
        version = 0
        with connect(server) as wire:
            wire.create(path)
            while not stop.is_set():
                for count in counts:
                    wire.submit_together(*[multi_set(path, b"x")] * count)
                    for _ in range(count):
                        version += 1
                        assert wire.receive().body.version == version

    def pauses_after_a_stall():
        server.process.send_signal(signal.SIGSTOP)
        time.sleep(0.05)
        server.process.send_signal(signal.SIGCONT)
        return server.figure("connection_backoff_pauses")

    if not is_enabled:
        server.settings["aviary.backoff"] = "false"
    server.start()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, "/heavy", [1, 5_000])]
        try:
            if has_quiet_writer:
                writers.append(pool.submit(write, "/quiet", [1]))
            if has_quiet_writer and is_enabled:
                wait_until(lambda: pauses_after_a_stall() > 5, 120, "pauses", pause=0.01)
            else:
                for _ in range(20):
                    time.sleep(0.02)
                    assert pauses_after_a_stall() == 0
        finally:
            stop.set()
        for writer in writers:
            writer.result()


def test_pings_and_new_sessions_do_not_shrink_the_share_of_others(server):
    with connect(server.start()) as heavy, connect(server) as idle:

        def yields_after(request):
            request()
            heavy.submit_together(*[multi_get("/", op=Op.EXISTS)] * 100)
            assert all(heavy.receive().error == 0 for _ in range(100))
            return server.figure("connection_yields")

        assert yields_after(idle.ping) == 0
        wait_until(lambda: yields_after(lambda: idle.exists("/")) > 0, 20, "a small share")
