"""A cluster is upgraded from the previous release one server at a time, and rolled back. --former names that binary."""

import contextlib
import pathlib
import re
import shutil
import subprocess
import threading
import time

import pytest
from kazoo.client import KazooState
from kazoo.exceptions import ConnectionLoss

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.disturbances import Disturbance, Load, judge
from support.expiry import expiry_bound, open_session, transfer_leadership
from support.server import wait_until
from test_compaction import wait_for_run, write_scattered
from test_held_upgrade import FINAL, HELD, HOLD, versions
from test_lost_log_end import DAMAGED, KEPT, LOST, create, has_all, zero_from
from test_sample_programs import Programs

CLIENTS_EACH = 4
TIMEOUT = 6
RETRY = {"max_tries": -1, "delay": 0.05, "max_delay": 0.3}


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


@pytest.fixture
def secret(tmp_path):
    file = tmp_path / "secret"
    file.write_text("0123456789abcdef")
    file.chmod(0o600)
    return file


@pytest.fixture
def cluster(tmp_path, former, secret):
    with Cluster(tmp_path, 3, settings={"aviary.peerSecretFile": secret}) as three:
        for replica in three:
            replica.program = former
        yield three.start()
        three.check_no_crash()


@pytest.fixture
def held(server, former):
    """A stopped standalone server whose tree the previous release has begun, and which holds upgrades."""
    server.program = former
    server.settings |= HOLD
    open_session(server.start()).close()
    assert server.stop() == 0
    server.program = None
    return server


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


def restart_as(replica, program):
    assert replica.stop() == 0
    replica.program = program
    replica.cluster.start(replica)


def make_leader(cluster, target):
    wait_until(lambda: cluster.leader() is target or transfer_leadership(cluster, target), 20, f"{target.name} leads")


def wait_for_activation(cluster):
    def is_active():
        return all("commands 7" in (replica.data / "identity").read_text() for replica in cluster)

    with open_session(cluster[1]) as wire:
        wait_until(lambda: wire.set("/", b"") and is_active(), 20, "command version 7 is active", pause=0.2)


def test_one_server_after_another(cluster, former, tmp_path, report):
    """With a step back on the way: clients of the other servers notice nothing, and nothing is lost."""
    load = Load(cluster, tmp_path, CLIENTS_EACH, seed=18)
    try:
        load.start()
        time.sleep(1)
        first, second, third = cluster.followers() + [cluster.leader()]
        steps = [(first, None), (first, former), (second, None), (first, None)]
        steps += [(second, former), (third, None), (second, None)]
        disturbances = [exchange(cluster, replica, program) for replica, program in steps[:-1]]
        wait_until(lambda: first.figure("unencrypted_links") == 1, 20, "only the link to release 0.6 is plain")
        disturbances.append(exchange(cluster, *steps[-1]))
        for replica in cluster:
            replica.wait_for_output("command version activated")
            assert replica.figure("unencrypted_links") == 0
        time.sleep(1)
        load.stop()
        judge(cluster, load, disturbances, report)
    finally:
        load.close()


def test_a_killed_server_rolls_back(cluster, former):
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


def test_upgrade_and_rollback_with_tls_and_a_secret(former, keys, secret, tmp_path):
    """At every step all three servers are connected, and the restarted one has every write."""
    with Cluster(tmp_path, 3, settings={"sslQuorum": "true", "aviary.peerSecretFile": secret}) as cluster:
        for replica in cluster:
            replica.settings["aviary.tlsDirectory"] = keys.server(replica.number)
            replica.program = former
        cluster.start()
        one, two, three = cluster
        steps = [(one, None), (two, None), (one, former), (two, former), (three, None), (one, None), (two, None)]
        for step, (replica, program) in enumerate(steps):
            assert replica.stop() == 0
            replica.program = program
            cluster.start(replica)
            wait_until(lambda: cluster.leader().figure("synced_followers") == 2, 20, "all three are connected")
            with kazoo(replica) as client:
                client.create(f"/steps/{step}", makepath=True)
                assert len(client.get_children("/steps")) == step + 1
        cluster.check_no_crash()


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
        assert releases() == [new, "0.6", "0.6"]
        assert "another release" in aviaryctl("cluster", "finalize", cluster[1].data, status=1)
        steps += [exchange(cluster, cluster[number], None) for number in (2, 3)]
        create_ttls(cluster[1], {"/lasting": 3600, "/brief": 0.5})
        aviaryctl("cluster", "set", cluster[1].data, "group.east=1:2")
        for replica in cluster:
            rewrite_all_files(replica)
        assert releases() == [new] * 3 and [versions(replica) for replica in cluster] == [HELD] * 3
        steps += [exchange(cluster, replica, program) for program in (former, None) for replica in cluster]
        assert [versions(replica) for replica in cluster] == [HELD] * 3
        aviaryctl("cluster", "finalize", cluster.followers()[0].data)
        wait_until(lambda: all(versions(replica) == FINAL for replica in cluster), 20, "version 7 is active")
        assert_expire_in_time(cluster[2], create_ttls(cluster[2], {"/after": 2}))
        load.stop()
        judge(cluster, load, steps, report)
    assert not any(re.search("corrupt|unreadable", replica.output) for replica in cluster)
    cluster[1].program = former
    assert "version 7" in cluster[1].refuse()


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


def test_a_standalone_server_without_a_hold_ends_rollback_at_its_first_start(held, former):
    del held.settings["aviary.holdUpgrades"]
    held.start().wait_for_output(r"command version activated.* version=7\b")
    assert versions(held) == FINAL and held.stop() == 0
    held.program = former
    assert "version 7" in held.refuse()


def test_the_tools_of_both_releases_back_up_a_server_of_the_other(cluster, former, tmp_path):
    restart_as(cluster[1], None)
    subprocess.run([former.with_name("aviaryctl"), "snapshot", cluster[1].data, "--to", tmp_path / "old"], check=True)
    aviaryctl("snapshot", cluster[2].data, "--to", tmp_path / "new")
    assert all("intact" in aviaryctl("verify", tmp_path / name) for name in ("old", "new"))


def corrupt(server, path: str):
    segment = min(server.data.glob("log/log-*"))
    segment.write_bytes(segment.read_bytes().replace(path.encode(), path.upper().encode()))


@pytest.mark.parametrize("starts_former", [False, True])
@pytest.mark.parametrize("damaged", [LOST[0], LOST[-1]])
def test_a_second_upgrade_accepts_what_the_former_repair_has_left(former, held, damaged, starts_former):
    server = held
    create(server.start(), KEPT + LOST)
    server.kill()
    corrupt(server, damaged)
    subprocess.run([former.with_name("aviaryctl"), "repair", server.data, "--lossy"], check=True)
    if starts_former:
        server.program = former
        create(server.start(), ["/former"])
        server.kill()
        server.program = None
    assert has_all(server.start(), KEPT + ["/former"] * starts_former)
    create(server, ["/newest"])
    server.kill()
    zero_from(server.data / "log", "/newest")
    server.refuse(status=DAMAGED)


def test_a_second_upgrade_accepts_a_log_that_the_former_release_has_shortened(former, held):
    server = held
    create(server.start(), KEPT + LOST)
    server.kill()
    zero_from(server.data / "log", LOST[0])
    server.program = former
    create(server.start(), ["/former"])
    server.kill()
    server.program = None
    aviaryctl("verify", server.data)
    assert has_all(server.start(), KEPT + ["/former"])


def test_the_former_release_recovers_a_lost_end_that_this_one_has_found(former, tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        for server in cluster:
            server.program = former
            server.settings |= HOLD
        open_session(cluster.start().leader()).close()
        for server in cluster:
            restart_as(server, None)
        create(cluster.leader(), KEPT + LOST)
        cluster.wait_until_equal()
        for server in cluster:
            server.kill()
        damaged = cluster[1]
        zero_from(damaged.data / "log", LOST[0])
        damaged.launch()
        damaged.wait_for_output("the end of the log is missing")
        damaged.kill()
        damaged.program = former
        cluster.start()
        assert has_all(damaged, KEPT + LOST)


@pytest.mark.parametrize("old", [1, 2])
def test_programs_of_both_releases_share_a_collection(former, server, tmp_path, old):
    """Both programs check records and indexes against a model. Program 1 also rebuilds an index."""
    with Programs("records", 2, tmp_path, server.start()) as programs:
        for number in (1, 2):
            programs.start(number, former if number == old else None)
            programs.wait_for_more("rebuilt", 2)
        wait_until(lambda: programs.journal.read_text().count("committed p2.") > 80, 60, "program 2 has written")
        programs.stop()
    assert programs.lines("failed") == []
