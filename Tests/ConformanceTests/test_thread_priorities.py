"""The scheduling priorities of the server's threads."""

import os
import pathlib

from support.control import aviaryctl
from support.server import Aviary


def test_threads_that_writes_wait_for_have_the_priority_of_the_event_loop(tmp_path):
    """Otherwise a busy neighbor starves the checkpoints of a follower, which then falls behind without limit."""
    with Aviary(tmp_path) as server:
        process = server.start().process.pid
        # Each thread sets its own name and priority when it first runs.
        aviaryctl("snapshot", server.data)
        tasks = {(task / "comm").read_text().strip(): task for task in pathlib.Path(f"/proc/{process}/task").iterdir()}
        for name in ["aviary-maint", "log-preparer", "log-writer"]:
            niceness = os.getpriority(os.PRIO_PROCESS, int(tasks[name].name))
            assert niceness == os.getpriority(os.PRIO_PROCESS, process), name
        # A background thread must not preempt the event loop when it wakes up.
        assert os.sched_getscheduler(int(tasks["aviary-transfer"].name)) == os.SCHED_BATCH
