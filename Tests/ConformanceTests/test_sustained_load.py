"""Slow disks and distant links delay a client by a few commits, however many writes other clients make."""

import contextlib
import time

import pytest

from support.cluster import Cluster
from support.expiry import open_session
from support.network import Network
from support.recorded_clients import RecordedClients
from support.server import Aviary, wait_until
from support.sites import Sites
from support.slow_disk import SlowDisks
from support.threads import bytes_read
from support.wire import Op, Wire, multi_set
from support.write_load import WriteLoad, bulk_writers, write_megabytes
from test_slow_disks import leader_changes

SYNC_TIME = 0.7
#: Three commits. Each takes up to two syncs, because one may be in progress.
FEW_SYNCS = 6


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        cluster.disks = SlowDisks(tmp_path, cluster)
        yield cluster
        cluster.check_no_crash()


@contextlib.contextmanager
def within_few_syncs(server, what: str):
    """Counts the syncs of the server's log, which a busy machine does not inflate as it does a duration."""
    before = server.figure("cnt_fsynctime")
    try:
        yield
    except TimeoutError:
        pytest.fail(f"{what} had no reply after {server.figure('cnt_fsynctime') - before} syncs")
    count = server.figure("cnt_fsynctime") - before
    assert count <= FEW_SYNCS, f"{what} took {count} syncs"


def check_bystander(bystander: Wire, server, leader, seconds: float):
    """The bystander writes for that long, and then reconnects to `server`."""
    count, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        count += 1
        with within_few_syncs(leader, f"write {count} of the bystander"):
            assert bystander.set("/", b"").error == 0
    assert count < 2 * seconds / SYNC_TIME, "the delay has no effect"
    bystander.close()
    with Wire(server.port, seconds=20) as resumed, within_few_syncs(leader, "the reconnection"):
        assert resumed.attach(bystander.session, timeout=40_000).session_id == bystander.session.session_id
        assert resumed.exists("/").error == 0


def check_small_writes(servers, leader, disks):
    with open_session(leader) as bystander, WriteLoad(servers, 1_000, readers=3) as load:
        disks.set_sync_time(SYNC_TIME)
        check_bystander(bystander, servers[0], leader, seconds=9)
        with within_few_syncs(leader, "the backlog"):
            load.finish()
        assert load.disconnections == 0


def test_small_writes_on_slow_disks_build_no_queue(cluster):
    leader = cluster.start().leader()
    changes = leader_changes(cluster)
    check_small_writes([*cluster.followers(), leader], leader, cluster.disks)
    assert leader_changes(cluster) == changes, cluster.outputs()


def test_small_writes_on_the_slow_disk_of_a_standalone_server_build_no_queue(tmp_path):
    with Aviary(tmp_path) as server:
        disks = SlowDisks(tmp_path, [server])
        check_small_writes([server.start()], server, disks)


def test_bulk_writers_on_slow_disks_delay_a_bystander_by_few_syncs(cluster):
    leader, follower = cluster.start().leader(), cluster.followers()[0]
    write_megabytes(leader, 130)  # The first segments of a log are small, and each takes several syncs to prepare.
    changes = leader_changes(cluster)
    with open_session(leader) as bystander, bulk_writers(cluster) as load:
        cluster.disks.set_sync_time(SYNC_TIME)
        before = load.acknowledged
        check_bystander(bystander, follower, leader, seconds=7)
        assert load.acknowledged > before, "the bulk writers starve"
        cluster.disks.set_sync_time(0)
        load.finish()
        assert (load.disconnections, leader_changes(cluster)) == (0, changes), cluster.outputs()


def test_slow_checkpoints_do_not_stop_writes(cluster):
    sync_time = 3
    cluster.disks.add_fast_log_volumes()
    for server in cluster:
        server.settings["snapCount"] = 1_000
    leader = cluster.start().leader()
    with RecordedClients() as clients, open_session(leader) as wire:
        assert wire.create("/x").error == 0
        for server in cluster:
            clients.add_kazoo(f"idle on {server.name}", server.hosts)
            clients.add_kazoo(f"writer on {server.name}", server.hosts)
        clients.wait_until_served()
        changes, checkpoints, slowed = leader_changes(cluster), leader.figure("checkpoint_count"), time.monotonic()
        cluster.disks.set_sync_time(sync_time)
        with WriteLoad(cluster, 1_000, burst=10) as load:
            # Multis cost the servers much time to apply, and the test little time to send.
            while time.monotonic() - slowed < 3 * sync_time:
                assert wire.multi(*[multi_set("/x", b"")] * 1_000).body[0][0] == Op.SET_DATA
                time.sleep(0.02)
            assert leader.figure("checkpoint_count") - checkpoints <= 4, "the delay has no effect"
            cluster.disks.set_sync_time(0)
            load.finish()
        result = clients.history.availability(slowed)
        assert result.pause < sync_time, f"writes waited for the data volume: {clients.history.timeline(slowed)}"
        assert (result.disconnections, load.disconnections, leader_changes(cluster)) == (0, 0, changes)


def test_a_distant_server_keeps_up(tmp_path):
    with Network(3) as network, Sites(tmp_path, network) as cluster, RecordedClients() as clients:
        leader, (near, distant) = cluster.start().leader(), cluster.followers()
        clients.add_kazoo("idle", distant.hosts)
        clients.wait_until_served()
        network.set_faults(delay=(0.1, 0.1), only=distant.number)
        changes, started = leader_changes(cluster), time.monotonic()
        with WriteLoad([leader, near], 2_000, readers=12, burst=25) as load:
            wait_until(lambda: load.acknowledged >= 24_000, 60, "the writes of twelve seconds")
            assert distant.figure("state_age_ms") >= 100, "the delay has no effect"
            load.finish()
        assert clients.history.timeline(started) == [], "the distant server disconnected its client"
        assert (distant.figure("snapshot_needs"), leader_changes(cluster)) == (0, changes), cluster.outputs()
        cluster.check_no_crash()


def test_the_event_loop_does_not_read_the_log_for_a_returning_follower(cluster):
    megabytes = 80
    leader, (absent, other) = cluster.start().leader(), cluster.followers()
    donors = [leader, other]
    assert absent.stop() == 0
    write_megabytes(leader, megabytes)

    def megabytes_read(thread: str) -> float:
        return sum(bytes_read(donor, thread) for donor in donors) / 1e6

    with WriteLoad(donors, 50, connections=2) as load:
        changes, before = [donor.figure("leader_changes") for donor in donors], megabytes_read("NIO")
        cluster.disks.set_read_rate(10e6, *donors, includes_cached=True)
        absent.launch().wait_until_serving(90)
        wait_until(lambda: absent.figure("state_age_ms") < 1_000, 90, "the follower catches up", pause=0.2)
        load.finish()
        on_loop = megabytes_read("NIO") - before
        assert on_loop < 2, f"the event loops read {on_loop:.0f} MB"
        assert megabytes_read("aviary-fetch") > megabytes / 10, "the follower did not catch up from the log"
        assert (load.disconnections, [donor.figure("leader_changes") for donor in donors]) == (0, changes)
