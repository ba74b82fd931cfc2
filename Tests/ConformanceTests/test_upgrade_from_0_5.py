"""Release 0.5 has the same command version and disk formats. It lacks one peer message."""

import pathlib
import time

import pytest

from support.cluster import Cluster
from support.expiry import open_session
from support.server import wait_until
from support.slow_disk import SlowDisks
from support.write_load import WriteLoad
from test_sustained_load import SYNC_TIME, check_bystander
from test_upgrade_from_0_3 import make_leader

SECONDS = 8


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


@pytest.mark.parametrize("sync_time", [0, SYNC_TIME])
@pytest.mark.parametrize("leader_release", ["former", "new"])
def test_a_mixed_cluster_keeps_the_order_of_pipelined_requests(former, tmp_path, leader_release, sync_time):
    """The leader has one follower of each release. Each read must return its connection's preceding write."""
    with Cluster(tmp_path, 3) as cluster:
        disks = SlowDisks(tmp_path, cluster)
        leader, old_follower, new_follower = cluster
        leader.program, old_follower.program = former if leader_release == "former" else None, former
        make_leader(cluster.start(), leader)
        assert cluster.leader() is leader
        with open_session(leader) as bystander, WriteLoad(cluster, 500, readers=6, burst=2) as load:
            disks.set_sync_time(sync_time)
            if sync_time and leader_release == "new":
                check_bystander(bystander, new_follower, leader, SECONDS)
            else:
                time.sleep(SECONDS)
            disks.set_sync_time(0)
            wait_until(lambda: all(load.reads[server] > 100 for server in cluster), 60, "each server answers reads")
            load.finish()
            # On slow disks, a server of the former release can fall behind and disconnect its clients.
            assert sync_time or (load.disconnections == 0 and cluster.leader() is leader), cluster.outputs()
        cluster.wait_until_equal()
        cluster.check_no_crash()
