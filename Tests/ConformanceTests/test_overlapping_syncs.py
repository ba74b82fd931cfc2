"""On a slow disk, a write does not wait for the end of an earlier sync."""

import contextlib
import random
import threading
import time

import pytest

from support.cluster import Cluster
from support.expiry import open_session
from support.server import Aviary, wait_until
from support.slow_disk import SlowDisks
from support.wire import Closed


def create_until_failure(server, prefix, acknowledged):
    chance = random.Random(prefix)
    with contextlib.suppress(OSError, Closed), open_session(server) as wire:
        for number in range(10_000):
            if wire.create(f"/{prefix}-{number}").error == 0:
                acknowledged.append(f"/{prefix}-{number}")
            time.sleep(chance.uniform(0, 0.06))


@pytest.mark.parametrize("count", [1, 3])
def test_independent_writers_overlap_their_syncs_and_survive_a_kill(tmp_path, count):
    with Cluster(tmp_path, 3) if count == 3 else Aviary(tmp_path) as system:
        servers, acknowledged = list(system) if count == 3 else [system], []
        disks = SlowDisks(tmp_path, servers)
        system.start()
        disks.set_sync_time(0.03)
        writers = [
            threading.Thread(target=create_until_failure, args=(servers[index % count], index, acknowledged))
            for index in range(9)
        ]
        for writer in writers:
            writer.start()
        try:
            wait_until(
                lambda: all(server.figure("log_overlap_count") >= 30 for server in servers), 60, "syncs overlap"
            )
        finally:
            for server in servers:
                server.kill()
            for writer in writers:
                writer.join()
        disks.set_sync_time(0)
        system.start()
        with open_session(servers[0]) as wire:
            assert wire.create("/after").error == 0
            assert acknowledged and all(wire.get(path).error == 0 for path in acknowledged)
