"""A missing or empty data directory may be a volume that is not mounted, so no tree begins by accident."""

import os
import re
import shutil

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import UNPRIVILEGED, aviaryctl
from support.server import Aviary, wait_until
from test_configuration import configure, usual
from test_outages import grow
from test_reconfig import arrive, begin, change, entry, erase, voters, write
from test_server_lists import SETTINGS, SUPER

DIRECTORY_IS_UNUSABLE, CONFIGURATION_IS_WRONG = 73, 78


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as three:
        yield three
        three.check_no_crash()


def record(server):
    return server.folder / "zoo.cfg.cluster"


def wait_until_all_wait(cluster):
    first = cluster[1]
    first.wait_until_listening()
    wait_until(lambda: "no configured server has a cluster" in first.word(b"mntr"), 30, "all have connected")
    first.wait_for_output("all voters have connected, but none has a cluster")
    assert all("cluster none" in (server.data / "identity").read_text() for server in cluster)


@pytest.mark.smoke
@pytest.mark.parametrize("request_to_create", [None, "--initialize", "-Dzookeeper.datadir.autocreate=true"])
def test_a_missing_data_directory_is_created_only_on_request(server, request_to_create):
    configure(server, *usual(server), f"dataLogDir={server.folder / 'log'}", creates=False)
    for options in ([], ["--check"], ["--data-dir", str(server.data)]):
        assert "does not exist; mount its volume" in server.refuse(options, status=DIRECTORY_IS_UNUSABLE)
    assert not server.data.exists() and not (server.folder / "log").exists()
    if request_to_create:
        server.start([request_to_create])
    else:
        server.data.mkdir()
        server.start()


@pytest.mark.smoke
def test_without_autocreate_a_standalone_server_begins_one_tree_per_permission(server):
    server.settings["db.autocreate"] = "false"
    server.data.mkdir()
    assert "db.autocreate is false" in server.refuse(status=DIRECTORY_IS_UNUSABLE)
    assert "db.autocreate is false" in server.refuse(["--check"], status=DIRECTORY_IS_UNUSABLE)
    assert os.listdir(server.data) == []
    (server.data / "initialize").touch()
    with kazoo(server.start()) as client:
        client.create("/kept")
    assert not (server.data / "initialize").exists()
    aviaryctl("snapshot", server.data, "--to", server.folder / "backup")
    assert server.stop() == 0
    assert server.start().stop() == 0

    shutil.rmtree(server.data)
    assert "db.autocreate is false" in server.refuse(status=DIRECTORY_IS_UNUSABLE)
    assert server.start(["--initialize"]).stop() == 0

    # A restored directory needs no permission, and an unused one does not disturb the restore.
    for has_permission in (False, True):
        shutil.rmtree(server.data)
        server.data.mkdir()
        if has_permission:
            (server.data / "initialize").touch()
        aviaryctl("restore", server.folder / "backup", server.data)
        with kazoo(server.start()) as client:
            assert client.exists("/kept")
        assert server.stop() == 0 and not (server.data / "initialize").exists()


@pytest.mark.parametrize("permission", ["file", "option"])
def test_without_autocreate_empty_servers_wait_and_a_replaced_disk_rejoins(cluster, permission):
    for server in cluster:
        server.settings["db.autocreate"] = "false"
        server.launch()
    wait_until_all_wait(cluster)
    # A directory that has waited has an identity, but still no tree.
    assert cluster[1].stop() == 0
    cluster[1].launch()
    wait_until_all_wait(cluster)

    starter = cluster[1 if permission == "file" else 3]
    assert starter.stop() == 0
    if permission == "file":
        (starter.data / "initialize").touch()
    starter.launch(["--initialize"] if permission == "option" else [])
    write(starter, "/before")

    def votes(server):
        return server.mode in ("leader", "follower") and server.figure("voting")

    wait_until(lambda: all(map(votes, cluster)), 30, "all vote")

    erase(cluster[1])
    cluster.start(cluster[1])
    assert write(cluster[1], "/after") == {"before", "after"}


@pytest.mark.smoke
def test_the_founder_does_not_found_its_cluster_again(cluster):
    first = grow(cluster)
    cluster_id = re.search(r"^cluster (\w+)$", (first.data / "identity").read_text(), re.M)[1]
    head, *lines = record(first).read_text().splitlines()
    effect = "While this file exists, it begins no empty tree alone."
    assert head == f"# This server is a member of cluster {cluster_id}. {effect}"
    assert lines[1:] == [entry(cluster[2]), entry(cluster[3])] and lines[0].startswith("server.1=")
    for server in cluster:
        server.kill()
    shutil.rmtree(first.data)
    for settings in ({}, SETTINGS):
        first.settings |= settings
        assert str(record(first)) in first.refuse(status=CONFIGURATION_IS_WRONG)
        assert os.listdir(first.data) == ["myid"]

    # The remedy works.
    first.named = []
    first.dynamic = shutil.copy(record(first), first.folder / "servers")
    cluster.start()
    assert write(first, "/after") == {"before", "after"}


def test_a_cluster_is_recorded_after_reconfig_and_at_every_start(cluster):
    one, two, _ = cluster
    one.settings |= SETTINGS
    arrive(begin(cluster, 1), two)
    assert not record(one).exists()
    with kazoo(one, timeout=30, auth_data=[SUPER]) as admin:
        admin.reconfig(entry(two), None, None)
    wait_until(record(one).exists, 20, "the cluster is recorded")
    wait_until(lambda: voters(one) == [1, 2], 20, "both vote")
    assert one.stop() == 0
    # As after an upgrade from a release without the record.
    record(one).unlink()
    cluster.start(one)
    wait_until(record(one).exists, 20, "the cluster is recorded again")
    assert not record(two).exists()


@pytest.mark.parametrize("remedy", ["db.autocreate", "full list"])
def test_a_founder_that_cannot_record_its_cluster_grows_only_with_a_safe_configuration(cluster, remedy):
    one, two, three = cluster
    one.named = [one]
    one.launch(["--initialize"], wrapper=UNPRIVILEGED).wait_until_serving()
    arrive([one], two, three)
    add = ["add", entry(two), entry(three)]
    change(one, *add, "--dry-run")
    assert not list(one.folder.glob("zoo.cfg.*"))
    one.folder.chmod(0o555)
    try:
        for options in (["--dry-run"], []):
            assert "add db.autocreate=false" in change(one, *add, *options, status=1)
        assert voters(one) == [1]
        change(one, "set", "leaders=1")

        if remedy == "full list":
            one.named = None
        else:
            one.settings["db.autocreate"] = "false"
        # Rewrites the configuration.
        one.command()
        change(one, *add)
        assert voters(one) == [1, 2, 3] and not record(one).exists()
    finally:
        one.folder.chmod(0o755)


def test_a_configuration_in_the_data_directory_is_no_place_for_the_record(cluster):
    one, two, _ = cluster
    one.named = [one]
    one.data = one.folder
    one.start(["--initialize"])
    assert "outside its data directory" in change(one, "add", entry(two), "--risk-outage", status=1)
