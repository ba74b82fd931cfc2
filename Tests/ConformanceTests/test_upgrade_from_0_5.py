"""Release 0.5 has the same command version and disk formats. It lacks one peer message."""

import pathlib
import time

import pytest

from support.cluster import Cluster
from support.expiry import open_session
from support.server import wait_until
from support.slow_disk import SlowDisks
from support.write_load import WriteLoad
from test_collections import Application, Model, converted
from test_sample_programs import Programs
from test_sustained_load import SYNC_TIME, check_bystander
from test_upgrade_from_0_3 import make_leader
from test_upgrade_from_0_4 import share_a_collection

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


@pytest.mark.parametrize("old", [1, 2])
def test_its_programs_share_a_collection(former, server, tmp_path, old):
    with Programs("records", 2, tmp_path, server.start()) as programs:
        share_a_collection(programs, former, old)


def test_a_client_queries_a_former_server(former, server, tmp_path):
    server.executable = former
    with Application(tmp_path, server.start()) as application:
        Model(application, 1).check(2)


def test_its_programs_work_during_a_preparation_and_after_the_migration(former, server, tmp_path):
    with Application(tmp_path, server.start(), release=former) as old, Application(tmp_path, server) as new:
        model = Model(new, 1)
        model.migrate_until_killed("preparing indexes", lambda: new.call(1, "byTag"))
        model.call = old.call
        for _ in range(60):
            model.change(2)
        model.check(2)
        assert new.call(3, "migrate") is None
        model.jobs = converted(model.jobs)
        model.check(3)
        assert old.call(2, "byState") == "newerVersion"


@pytest.mark.parametrize("stage", ["building index state", "converting records"])
def test_a_migration_that_it_left_halfway_resumes(former, server, tmp_path, stage):
    with Application(tmp_path, server.start(), release=former) as old, Application(tmp_path, server) as new:
        model = Model(old, 1)
        model.migrate_until_killed(stage, lambda: old.call(3, "byTag"))
        assert new.call(3, "migrate") is None
        model.jobs = converted(model.jobs)
        model.call = new.call
        model.check(3)
