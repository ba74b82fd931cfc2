"""An idle cluster member sleeps between its heartbeats."""

import pathlib
import re
import time

from support.cluster import Cluster
from support.server import wait_until


def sleep_count(server) -> int:
    statuses = pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/status")
    return sum(int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", path.read_text(), re.M)[1]) for path in statuses)


def test_an_idle_follower_wakes_less_often_than_a_busy_one_ticks(tmp_path):
    def rests() -> bool:
        before, began = sleep_count(follower), time.monotonic()
        time.sleep(1)
        return sleep_count(follower) - before < 70 * (time.monotonic() - began)

    with Cluster(tmp_path, 3) as cluster:
        follower = cluster.start().followers()[0]
        wait_until(rests, 20, "fewer than 70 wake-ups a second")
