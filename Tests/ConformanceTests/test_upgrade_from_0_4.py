"""Release 0.4 has the same formats and command version, so it can replace this release at any time."""

import contextlib
import pathlib
import re

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.disturbances import Load, judge
from test_compaction import wait_for_run, write_scattered
from test_upgrade import exchange
from test_upgrade_from_0_3 import assert_expire_in_time, create_ttls, rewrite_all_files


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


def test_a_complete_upgrade_is_rolled_back_under_load(former, tmp_path, report):
    with Cluster(tmp_path, 3, settings={"snapCount": 500, "aviary.feedRetentionMinutes": 60}) as cluster:
        for replica in cluster:
            replica.program = former
        create_ttls(cluster.start()[1], {"/lasting": 3600})
        with contextlib.closing(Load(cluster, tmp_path, 3, seed=4)) as load:
            load.start()
            steps = [exchange(cluster, cluster[1], None)]
            status = aviaryctl_json("cluster", "status", cluster[1].data, status=(0, 69))
            assert [one["release"] for one in status["servers"]] == [aviaryctl("--version").split()[1], "0.4", "0.4"]
            steps += [exchange(cluster, cluster[number], None) for number in (2, 3)]
            for replica in cluster:
                rewrite_all_files(replica)
            steps += [exchange(cluster, replica, former) for replica in cluster]
            assert_expire_in_time(cluster[2], create_ttls(cluster[2], {"/after": 2}))
            load.stop()
            judge(cluster, load, steps, report)
        assert not any(re.search("corrupt|unreadable", replica.output) for replica in cluster)


@pytest.mark.parametrize("is_rollback", [False, True])
def test_ttl_znodes_and_runs_survive_a_crash_and_a_change_of_release(server, former, is_rollback):
    server.program = None if is_rollback else former
    server.settings |= {"snapCount": 2, "aviary.feedRetentionMinutes": 60}
    create_ttls(server.start(), {"/lasting": 3600})
    changed = write_scattered(server)
    wait_for_run(server)
    earliest = create_ttls(server, {"/brief": 6})
    server.kill()
    server.program = former if is_rollback else None
    assert_expire_in_time(server.start(), earliest)
    with kazoo(server) as client:
        assert {client.get(f"/n{number}")[0] for number in changed} == {b"changed"}
    assert not re.search("corrupt|unreadable", server.output)
