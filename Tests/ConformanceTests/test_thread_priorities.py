"""The scheduling priorities of the server's threads."""

import os
import pathlib

from support.control import aviaryctl
from support.server import Aviary
from support.threads import relative_niceness
from support.wire import multi_create
from test_background_reads import UNCACHED_LIST, WIDE_COUNT, connect, create_all


def test_threads_that_writes_wait_for_have_the_priority_of_the_event_loop(tmp_path):
    """Otherwise a busy neighbor starves the checkpoints of a follower, which then falls behind without limit."""
    with Aviary(tmp_path) as server:
        process = server.start().process.pid
        # Each thread sets its own name and priority when it first runs.
        with connect(server) as wire:
            assert wire.create("/changed").error == 0
        aviaryctl("snapshot", server.data)
        tasks = {(task / "comm").read_text().strip(): task for task in pathlib.Path(f"/proc/{process}/task").iterdir()}
        for name in ["aviary-maint", "log-preparer", "log-writer"]:
            niceness = os.getpriority(os.PRIO_PROCESS, int(tasks[name].name))
            assert niceness == os.getpriority(os.PRIO_PROCESS, process), name
        # A background thread must not preempt the event loop when it wakes up.
        assert os.sched_getscheduler(int(tasks["aviary-snapshot"].name)) == os.SCHED_BATCH
        assert "aviary-transfer" not in tasks, "a thread starts with its first job"


def test_large_reads_have_the_priority_of_the_event_loop(tmp_path):
    """Otherwise busy neighbors starve a read that a client waits for."""
    with Aviary(tmp_path) as server, connect(server.start()) as wire:
        create_all(wire, [multi_create("/wide"), *(multi_create(f"/wide/{number}") for number in range(WIDE_COUNT))])
        assert len(wire.call(*UNCACHED_LIST).body[0]) == WIDE_COUNT
        assert relative_niceness(server, "aviary-scan") == {0}
