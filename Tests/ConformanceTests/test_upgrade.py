"""Servers of a cluster under load get the new program one after another; until the last one has it, there is a way back."""

import pathlib
import shutil
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.disturbances import Disturbance, Load, judge
from support.server import wait_until
from test_compaction import write_scattered

CLIENTS_EACH = 4


@pytest.fixture
def former(request) -> pathlib.Path:
    return pathlib.Path(request.config.getoption("--former")).resolve()


@pytest.fixture
def cluster(tmp_path, former):
    """Three servers of the former version. It had fewer keys in its configuration."""
    with Cluster(tmp_path, 3) as three:
        for replica in three:
            replica.settings = {"tickTime": 2000, "maxClientCnxns": 0, "4lw.commands.whitelist": "*"}
            replica.program = former
        yield three


def exchange(cluster, replica, program) -> Disturbance:
    """Stops a server and starts it as another program, which goes on with its directory."""
    done = Disturbance("back" if program else "upgrade", {replica.number}, time.monotonic())
    assert replica.stop() == 0
    replica.program = program
    cluster.start(replica)
    done.ended = time.monotonic()
    cluster.leader()
    time.sleep(1)
    return done


def test_one_server_after_another(cluster, former, tmp_path, report):
    """With a step back on the way: clients of the other servers notice nothing, and nothing is lost."""
    cluster.start()
    load = Load(cluster, tmp_path, CLIENTS_EACH, seed=18)
    try:
        load.start()
        time.sleep(1)
        first, second, third = cluster.followers() + [cluster.leader()]
        steps = [(first, None), (first, former), (second, None), (first, None), (second, former), (third, None), (second, None)]
        disturbances = [exchange(cluster, replica, program) for replica, program in steps]
        for replica in cluster:
            replica.wait_for_output("command version activated")
        time.sleep(1)
        load.stop()
        judge(cluster, load, disturbances, report)
    finally:
        load.close()


def test_behind_the_last_one_there_is_no_way_back(cluster, former):
    """The former program refuses the directory of a new one, and touches nothing."""
    cluster.start()
    with kazoo(cluster[1]) as client:
        client.create("/before", b"kept")
    for replica in cluster:
        exchange(cluster, replica, None)
    with kazoo(cluster[2]) as client:
        client.create("/after", b"kept")
        # The next write after all are connected brings it.
        wait_until(
            lambda: client.set("/after", b"kept") and all("version activated" in replica.output or "is in force" in replica.output for replica in cluster),
            20, "the new version is in force", pause=0.2,
        )
    assert cluster[1].stop() == 0
    cluster[1].program = former
    assert "version" in cluster[1].refuse()
    cluster[1].program = None
    cluster.start(cluster[1])
    with kazoo(cluster[1]) as client:
        client.sync("/")
        assert client.get("/before")[0] == client.get("/after")[0] == b"kept"


def test_a_killed_server_rolls_back(cluster, former):
    cluster.start()
    first = cluster[1]
    first.settings["snapCount"] = 2
    exchange(cluster, first, None)
    changed = write_scattered(first)
    count = first.figure("checkpoint_count")
    with kazoo(first) as client:
        wait_until(lambda: client.set("/", b"") and first.figure("checkpoint_count") > count + 2, 20, "checkpoints")
    first.kill()
    first.program = former
    with kazoo(cluster.start(first)[1]) as client:
        assert client.get(f"/n{changed[0]}")[0] == b"changed"


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_a_standalone_server_is_upgraded_rolled_back_and_upgraded_again(server, former, has_snapshot):
    """The former release rebuilds its file, which then overrides the tables that it has left behind."""
    server.settings = {"snapCount": 2}
    changed = []
    for turn, program in enumerate([former, None, former, None]):
        server.program = program
        with kazoo(server.start()) as client:
            assert all(client.get(f"/n{number}")[0] == b"%d" % (turn - 1) for number in changed)
        assert (server.data / "store/znodes.mdb").exists() == bool(program)
        if has_snapshot and turn == 1:
            aviaryctl("snapshot", server.data)
        changed = write_scattered(server, b"%d" % turn, creates=turn == 0, compacts=False)
        assert server.stop() == 0
        aviaryctl("verify", server.data)
    assert server.output.count("converted the store") == 2


def test_a_snapshot_of_an_older_release_restores(server, former, tmp_path):
    server.program, server.settings = former, {}
    changed = write_scattered(server.start(), compacts=False)
    aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
    assert server.stop() == 0
    shutil.rmtree(server.data)
    aviaryctl("restore", tmp_path / "backup", server.data)
    server.program = None
    with kazoo(server.start()) as client:
        assert {client.get(f"/n{number}")[0] for number in changed} == {b"changed"}
