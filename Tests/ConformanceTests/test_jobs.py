"""Background jobs in a running server: their share of the work, their memory, and the commands that control them."""

import concurrent.futures
import itertools
import os
import pathlib
import random
import re
import time

import pytest

from support.control import aviaryctl, aviaryctl_json
from support.server import wait_until
from support.store import remove_store
from support.wire import Wire, multi_create, multi_set

VALUE = os.urandom(100_000)


def write(server, operation, numbers, value=VALUE):
    numbers = iter(numbers)
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        while batch := [operation(f"/n{number}", value) for number in itertools.islice(numbers, 10)]:
            assert wire.multi(*batch).error == 0


def test_a_compaction_ends_under_sustained_writes(server):
    write(server.start(), multi_create, range(600))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        compaction = pool.submit(aviaryctl, "compact", server.data)
        sent = itertools.count()

        def overwrite():
            numbers = itertools.takewhile(lambda count: count < 20_000 and not compaction.done(), sent)
            write(server, multi_set, (count * 7 % 600 for count in numbers))

        for writer in [pool.submit(overwrite) for _ in range(3)]:
            writer.result()
        compaction.result()
    assert next(sent) < 10_000, "the store was overwritten many times during one compaction"


def test_a_compaction_fits_in_a_limited_address_space(server):
    write(server.start(wrapper=["prlimit", f"--as={5 << 30}"]), multi_create, range(3))
    for _ in range(3):
        aviaryctl("compact", server.data)


def test_a_rebuild_does_not_hold_the_log_in_memory(server):
    server.settings["aviary.snapshotMegabytes"] = 1000
    write(server.start(), multi_create, range(3000))
    server.stop()
    remove_store(server.data)
    status, peak = pathlib.Path(f"/proc/{server.launch().process.pid}/status"), 0
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        started = pool.submit(server.wait_until_serving, 120)
        while not concurrent.futures.wait([started], 0.01).done:
            peak = max(peak, int(re.search(r"RssAnon:\s+(\d+)", status.read_text())[1]) << 10)
        started.result()
    assert server.figure("startup_slots_replayed") >= 300
    assert 0 < peak < 250_000_000 and server.figure("znode_count") > 3000


def test_a_scrub_replaces_a_corrupt_snapshot(server):
    write(server.start(), multi_create, range(3))
    aviaryctl("snapshot", server.data)
    assert aviaryctl_json("scrub", server.data) == {"findings": []}
    (snapshot,) = (server.data / "snapshots").iterdir()
    with open(snapshot, "r+b") as file:
        file.seek(5000)
        file.write(bytes(16))
    assert snapshot.name in aviaryctl("scrub", server.data, status=65)
    wait_until(lambda: server.figure("snap_count") == 2, 30, "a new snapshot")
    assert snapshot.name not in aviaryctl("status", server.data)
    assert server.stop() == 0
    aviaryctl("verify", server.data)


def test_restarts_do_not_postpone_the_scrub(server):
    record = server.data / "store/next-scrub"
    server.start().stop()
    due = record.read_text()
    server.start().stop()
    assert record.read_text() == due
    record.write_text(f"{int(due) - 86_400_000}\n")
    server.start()
    wait_until(lambda: server.figure("scrub_count") == 1, 90, "the overdue scrub", pause=0.5)
    assert int(record.read_text()) / 1000 > time.time() + 80_000


@pytest.mark.parametrize(("job", "command"), [("compaction", "compact"), ("scrub", "scrub"), ("snapshot", "snapshot")])
def test_a_job_shows_progress_and_can_be_cancelled(server, job, command, monkeypatch):
    write(server.start(), multi_create, range(800))
    # Under Thread Sanitizer, each command would otherwise take a second to exit, which can outlast the job.
    monkeypatch.setenv("TSAN_OPTIONS", "atexit_sleep_ms=0", prepend=" ")
    assert f"no {job} is running" in aviaryctl("jobs", server.data, "--cancel", job, status=1)

    def is_cancelled():
        """The job may end first."""
        write(server, multi_set, range(0, 800, 20))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            request = pool.submit(aviaryctl, command, server.data, status=(0, 1, 73))
            wait_until(lambda: request.done() or aviaryctl_json("jobs", server.data)[job]["percent"], 60, "progress", 0)
            aviaryctl("jobs", server.data, "--cancel", job, status=(0, 1))
            return "cancelled" in request.result()

    wait_until(is_cancelled, 120, "a cancellation")
    assert aviaryctl_json("jobs", server.data)[job] == {"running": False, "percent": None, "last_error": "cancelled"}
    assert not [*server.data.glob("snapshots/*.*")]
    write(server, multi_set, random.Random(1).sample(range(800), 10))
    assert server.stop() == 0
    aviaryctl("verify", server.data)
