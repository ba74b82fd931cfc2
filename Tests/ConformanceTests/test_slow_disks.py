"""A connected quorum makes progress at the speed of its disks."""

import time

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.expiry import open_session
from support.recorded_clients import RecordedClients
from support.server import wait_until
from support.slow_disk import STALLED, SlowDisks
from support.wire import Closed, Wire


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        cluster.disks = SlowDisks(tmp_path, cluster)
        with open_session(cluster.start().leader()) as wire:
            assert wire.create("/x").error == 0
            # The servers observe fast syncs first.
            for _ in range(50):
                assert wire.set("/x", b"").error == 0
        yield cluster
        cluster.check_no_crash()


def leads_and_writes(server) -> bool:
    if server.mode != "leader":
        return False
    try:
        with Wire(server.port, seconds=30) as wire:
            wire.connect(timeout=40_000)
            return wire.set("/x", b"").error == 0
    except (OSError, Closed):
        return False


def slow_down_gradually(cluster, sync_time, *servers):
    """The servers observe moderately slow syncs first, so the first long one does not surprise them."""
    cluster.disks.set_sync_time(0.05, *servers)
    with open_session(cluster.leader()) as wire:
        for _ in range(10):
            assert wire.set("/x", b"").error == 0
            time.sleep(0.1)
    cluster.disks.set_sync_time(sync_time, *servers)


def leader_changes(cluster) -> int:
    return sum(server.output.count("leader changed") for server in cluster)


@pytest.mark.parametrize(
    ("slow_count", "sync_time"), [(2, 0.5), (1, 1), (2, 3), pytest.param(1, 3, marks=pytest.mark.campaign)]
)
def test_survivors_with_slow_disks_elect_a_leader(cluster, slow_count, sync_time):
    leader, survivors = cluster.leader(), cluster.followers()
    slow_down_gradually(cluster, sync_time, *survivors[:slow_count])
    leader.kill()
    killed = time.monotonic()
    wait_until(lambda: any(map(leads_and_writes, survivors)), 30 + 20 * sync_time, "a new leader writes", pause=0.1)
    assert time.monotonic() - killed > sync_time, "the delay has no effect"


@pytest.mark.parametrize("sync_time", [0.7, pytest.param(3, marks=pytest.mark.campaign)])
def test_the_leader_stays_when_all_disks_slow_down(cluster, sync_time):
    write_count = 8
    with open_session(cluster.leader()) as writer, RecordedClients() as idle:
        for server in cluster:
            idle.add_kazoo(server.name, server.hosts)
        idle.wait_until_served()
        # The slowdown hits an idle cluster.
        time.sleep(1.5)
        changes, slowed = leader_changes(cluster), time.monotonic()
        cluster.disks.set_sync_time(sync_time)
        try:
            for _ in range(write_count):
                assert writer.set("/x", b"").error == 0
        except (TimeoutError, Closed):
            pytest.fail(f"a write got no reply; the modes are {cluster.modes()}\n{cluster.outputs()}")
        finally:
            cluster.disks.set_sync_time(0)
        assert time.monotonic() - slowed > sync_time * write_count / 2, "the delay has no effect"
        assert 0 < changes == leader_changes(cluster), cluster.outputs()
        assert idle.history.timeline(slowed) == []


def test_a_dead_session_expires_although_the_preferred_server_has_a_slow_disk(cluster):
    leader, preferred = cluster.leader(), cluster.followers()[0]
    with RecordedClients(timeout=40) as clients:
        slow_down_gradually(cluster, 0.25, preferred)
        clients.add_kazoo("writer", leader.hosts)
        clients.wait_until_served()
        open_session(leader, timeout=13, ephemeral="/lock").close()
        aviaryctl("cluster", "set", leader.data, f"leaders={preferred.number}", "--yes", "--wait", 5)
        wait_until(lambda: leader.figure("ephemerals_count") == 0, 60, "the dead session expires", pause=0.2)


def test_a_client_reconnects_although_it_abandons_every_attempt_before_a_commit(cluster):
    with Wire(cluster.leader().port) as wire:
        session = wire.connect(timeout=30_000)
    cluster.disks.set_sync_time(2)
    for server in list(cluster) * 10:
        with Wire(server.port, seconds=0.7) as wire:
            try:
                resumed = wire.connect(timeout=30_000, session_id=session.session_id, password=session.password)
            except (TimeoutError, Closed):
                continue
            wire.socket.settimeout(30)
            assert resumed.session_id == session.session_id
            assert wire.set("/x", b"after").error == 0
            return
    pytest.fail("no attempt was answered")


def test_clients_stay_connected_while_their_writes_take_a_whole_session_timeout(cluster):
    with RecordedClients(timeout=10) as clients:
        clients.add_java({"java-writer": cluster[1].hosts})
        clients.add_c("c-writer", cluster[2].hosts)
        clients.add_kazoo("kazoo-writer", cluster[3].hosts)
        clients.wait_until_served()
        stalled = time.monotonic()
        cluster.disks.set_sync_time(STALLED)
        time.sleep(9.5)
        cluster.disks.set_sync_time(0)
        clients.wait_until_served()
        result = clients.history.availability(stalled)
        assert result.pause > 9 and result.disconnections == 0, clients.history.timeline(stalled)
