"""Release 0.3 confirms no reports of client contact, and measures TTLs with the wall clock."""

import contextlib
import pathlib
import re
import shutil
import threading
import time

import pytest
from kazoo.client import KazooState
from kazoo.exceptions import ConnectionLoss

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.disturbances import Load, judge
from support.expiry import expiry_bound, open_session, transfer_leadership
from support.server import wait_until
from test_compaction import wait_for_run, write_scattered
from test_held_upgrade import HOLD, versions
from test_upgrade import exchange

TIMEOUT = 6
RETRY = {"max_tries": -1, "delay": 0.05, "max_delay": 0.3}


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


@pytest.fixture
def cluster(tmp_path, former):
    with Cluster(tmp_path, 3) as three:
        for replica in three:
            replica.program = former
        yield three.start()
        three.check_no_crash()


def restart_as(replica, program):
    assert replica.stop() == 0
    replica.program = program
    replica.cluster.start(replica)


def make_leader(cluster, target):
    wait_until(lambda: cluster.leader() is target or transfer_leadership(cluster, target), 20, f"{target.name} leads")


def wait_for_activation(cluster):
    def is_active():
        return all("commands 6" in (replica.data / "identity").read_text() for replica in cluster)

    with open_session(cluster[1]) as wire:
        wait_until(lambda: wire.set("/", b"") and is_active(), 20, "command version 6 is active", pause=0.2)


class Owner:
    """A kazoo client of one server that owns an ephemeral znode. A busy one also writes and reads continuously."""

    def __init__(self, stack, replica, is_busy):
        self.replica, self.path = replica, f"/owner-{replica.number}-{is_busy}"
        self.client = stack.enter_context(kazoo(replica, TIMEOUT, connection_retry=RETRY))
        self.client.create(self.path, ephemeral=True)
        self.states, self.stopping = [], threading.Event()
        self.client.add_listener(self.states.append)
        if is_busy:
            thread = threading.Thread(target=self.work, daemon=True)
            thread.start()
            stack.callback(thread.join, 20)
            stack.callback(self.stopping.set)

    def work(self):
        while not self.stopping.wait(0.01):
            with contextlib.suppress(ConnectionLoss):
                self.client.set(self.path, b"busy")
                self.client.get(self.path)


def test_an_upgrade_and_a_rollback_expire_only_silent_sessions(cluster, former):
    """Each release leads servers of the other one for longer than the session timeout."""

    def restart(replica, program):
        restart_as(replica, program)
        wait_until(lambda: all(owner.client.connected for owner in owners), 20, "all clients are connected")
        for owner in owners:
            assert KazooState.LOST not in owner.states, f"the session of {owner.path} expired"
            if owner.replica is replica:
                owner.states.clear()

    def outlast_the_timeout(leader):
        make_leader(cluster, leader)
        for replica in cluster:
            open_session(replica, TIMEOUT, f"/silent-{replica.number}").close()
        time.sleep(expiry_bound(TIMEOUT) + 1)
        with kazoo(leader) as witness:
            assert set(witness.get_children("/")) == {"zookeeper", *(owner.path[1:] for owner in owners)}
        assert not any(owner.states for owner in owners), "a client of a running server was disconnected"

    one, two, three = cluster
    with contextlib.ExitStack() as stack:
        owners = [Owner(stack, replica, is_busy) for replica in cluster for is_busy in (False, True)]
        restart(one, None)
        outlast_the_timeout(leader=three)
        restart(two, None)
        outlast_the_timeout(leader=one)
        restart(one, former)
        restart(two, former)
        outlast_the_timeout(leader=two)
        for replica in cluster:
            restart(replica, None)
        wait_for_activation(cluster)
        outlast_the_timeout(leader=three)


def create_ttls(server, ttls: dict[str, float]) -> dict[str, float]:
    """Returns the earliest time at which each znode may expire."""
    with open_session(server) as wire:
        now = time.monotonic()
        assert all(wire.create_ttl(path, int(ttl * 1000)).error == 0 for path, ttl in ttls.items())
    return {path: now + ttl for path, ttl in ttls.items()}


def assert_expire_in_time(server, earliest: dict[str, float]):
    assert time.monotonic() < min(earliest.values()), "the upgrade took longer than a TTL"
    with open_session(server) as wire:
        for path in sorted(earliest, key=earliest.get):
            wait_until(lambda path=path: wire.exists(path).error, earliest[path] - time.monotonic() + 15, path)
            assert time.monotonic() >= earliest[path], f"{path} expired early"
        assert wire.exists("/lasting").error == 0


def test_ttls_of_the_former_release_expire_in_an_upgraded_cluster(cluster):
    create_ttls(cluster[1], {"/lasting": 3600})
    earliest = create_ttls(cluster[1], {"/before": 20})
    restart_as(cluster[1], None)
    make_leader(cluster, cluster[1])
    earliest |= create_ttls(cluster[1], {"/during": 15})
    restart_as(cluster[2], None)
    restart_as(cluster[3], None)
    wait_for_activation(cluster)
    assert_expire_in_time(cluster[2], earliest | create_ttls(cluster[2], {"/after": 3}))


def test_ttls_of_the_former_release_expire_on_an_upgraded_standalone_server(server, former):
    server.program = former
    create_ttls(server.start(), {"/lasting": 3600})
    earliest = create_ttls(server, {"/before": 8})
    assert server.stop() == 0
    server.program = None
    assert_expire_in_time(server.start(), earliest)


def test_a_standalone_server_rolls_back_until_its_first_ttl_znode(server, former):
    for step, program in enumerate((former, None, former)):
        server.program = program
        with kazoo(server.start()) as client:
            client.create(f"/steps/{step}", makepath=True)
            assert len(client.get_children("/steps")) == step + 1
        assert server.stop() == 0
    server.program = None
    create_ttls(server.start(), {"/lasting": 3600})
    server.wait_for_output(r"command version activated.* version=6\b")
    assert server.stop() == 0
    server.program = former
    assert "version 6" in server.refuse()


def rewrite_all_files(server):
    for command in ("snapshot", "compact", "scrub"):
        aviaryctl(command, server.data)


def test_a_held_upgrade_is_rolled_back_under_load_then_repeated_and_finalized(cluster, former, tmp_path, report):
    def releases():
        status = aviaryctl_json("cluster", "status", cluster[1].data, status=(0, 69))
        return [server["release"] for server in status["servers"]]

    for replica in cluster:
        replica.settings |= HOLD | {"snapCount": 500, "aviary.feedRetentionMinutes": 60}
    new = aviaryctl("--version").split()[1]
    with contextlib.closing(Load(cluster, tmp_path, 3, seed=69)) as load:
        load.start()
        steps = [exchange(cluster, cluster[1], None)]
        assert releases() == [new, "0.3", "0.3"]
        assert "another release" in aviaryctl("cluster", "finalize", cluster[1].data, status=1)
        steps += [exchange(cluster, cluster[number], None) for number in (2, 3)]
        create_ttls(cluster[1], {"/lasting": 3600, "/brief": 0.5})
        aviaryctl("cluster", "set", cluster[1].data, "group.east=1:2")
        for replica in cluster:
            rewrite_all_files(replica)
        assert releases() == [new] * 3 and [versions(replica) for replica in cluster] == [[5, 1, 1]] * 3
        steps += [exchange(cluster, replica, program) for program in (former, None) for replica in cluster]
        assert [versions(replica) for replica in cluster] == [[5, 1, 1]] * 3
        aviaryctl("cluster", "finalize", cluster.followers()[0].data)
        wait_until(lambda: all(versions(replica) == [6, 0, 0] for replica in cluster), 20, "version 6 is active")
        assert_expire_in_time(cluster[2], create_ttls(cluster[2], {"/after": 2}))
        load.stop()
        judge(cluster, load, steps, report)
    assert not any(re.search("corrupt|unreadable", replica.output) for replica in cluster)
    cluster[1].program = former
    assert "version 6" in cluster[1].refuse()


def test_a_held_standalone_server_rolls_back_with_ttl_znodes_and_runs_after_a_crash(server, former):
    server.program = former
    server.settings |= HOLD | {"snapCount": 2, "aviary.feedRetentionMinutes": 60}
    create_ttls(server.start(), {"/lasting": 3600})
    assert server.stop() == 0
    server.program = None
    assert_expire_in_time(server.start(), create_ttls(server, {"/held": 2}))
    rewrite_all_files(server)
    changed = write_scattered(server)
    wait_for_run(server)
    server.kill()
    server.program = former
    with kazoo(server.start()) as client:
        assert {client.get(f"/n{number}")[0] for number in changed} == {b"changed"}
        assert client.exists("/lasting") and not client.exists("/held")
    assert not re.search("corrupt|unreadable", server.output)


def test_a_directory_that_was_created_under_the_hold_rolls_back(cluster, former):
    create_ttls(cluster[1], {"/lasting": 3600})
    for replica in cluster:
        replica.settings |= HOLD
        restart_as(replica, None)
    cluster[3].kill()
    shutil.rmtree(cluster[3].data)
    rewrite_all_files(cluster.start(cluster[3])[3])
    for replica in cluster:
        restart_as(replica, former)
    cluster[1].kill()
    with kazoo(cluster[3]) as client:
        assert client.set("/lasting", b"").version == 1
    assert not any(re.search("corrupt|unreadable", replica.output) for replica in cluster)
