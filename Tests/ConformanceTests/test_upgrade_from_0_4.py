"""Release 0.4 has the same command version and rebuilds its store, so it can replace this release at any time."""

import contextlib
import os
import pathlib
import re
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.disk import SmallDisk
from support.disturbances import Load, judge
from support.server import wait_until
from test_compaction import wait_for_run, write_scattered
from test_sample_programs import Programs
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
            old = re.search(r"[\d.]+", subprocess.check_output([former, "--version"], text=True))[0]
            assert [one["release"] for one in status["servers"]] == [aviaryctl("--version").split()[1], old, old]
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


def test_a_file_that_is_the_only_copy_stays_until_there_is_a_snapshot(server, former):
    server.program = former
    server.settings["aviary.snapshotMegabytes"] = 1
    with kazoo(server.start()) as client:
        client.create("/kept", b"value")
        oldest = min(server.data.glob("log/log-*"))
        for _ in range(300):
            client.set("/", os.urandom(500_000))
        aviaryctl("snapshot", server.data)
        wait_until(lambda: not oldest.exists(), 30, "the first segment is released")
    assert server.stop() == 0
    for snapshot in server.data.glob("snapshots/*"):
        snapshot.write_bytes(snapshot.read_bytes()[:-1])
    server.program = None
    server.start().kill()
    server.program = former
    with kazoo(server.start()) as client:
        assert client.get("/kept")[0] == b"value"


def test_an_upgrade_without_space_changes_nothing(server, former, tmp_path):
    with SmallDisk(tmp_path / "disk", 256 << 20) as disk:
        server.data = disk.folder / "data"
        server.program = former
        with kazoo(server.start(wrapper=disk.wrapper)) as client:
            for number in range(10):
                client.create(f"/{number}", bytes(500_000))
        assert server.stop() == 0
        disk.fill(leaving=1 << 20)
        server.program = None
        assert "MiB of free space" in server.refuse(wrapper=disk.wrapper)
        assert [path.name for path in disk.view.glob("data/store/znodes*")] == ["znodes.mdb"]
        server.program = former
        with kazoo(server.start(wrapper=disk.wrapper)) as client:
            assert client.get("/9")[0] == bytes(500_000)
        server.kill()


def share_a_collection(programs, former, old):
    """Both programs check records and indexes against a model. Program 1 also rebuilds an index."""
    for number in (1, 2):
        programs.start(number, former if number == old else None)
        programs.wait_for_more("rebuilt", 2)
    wait_until(lambda: programs.journal.read_text().count("committed p2.") > 80, 60, "program 2 has written")
    programs.stop()
    assert programs.lines("failed") == []


@pytest.mark.parametrize("old", [1, 2])
def test_its_programs_share_a_collection_until_a_migration(former, server, tmp_path, old):
    with Programs("records", 2, tmp_path, server.start()) as programs:
        share_a_collection(programs, former, old)

        programs.kind = "migrate-records"
        programs.start(1)
        assert programs.running[1].wait(60) == 0 and programs.lines("failed") == []
        written = programs.lines("inserted")
        programs.kind = "records"
        programs.start(2, former)
        programs.running[2].wait(60)
        assert "not a list of indexes" in " ".join(programs.lines("failed")[0])
        assert programs.lines("inserted") == written
