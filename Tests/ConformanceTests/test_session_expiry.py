"""A client learns of a disconnection before its session expires, and a silent client's session expires in time.

A client gives up after two thirds of its timeout without a message. So a session is safe if its server sends nothing
during that long before the expiry. The tests take the time of a message from before its cause, and the time of an
expiry from after its effect, so a slow machine cannot fail them.
"""

import contextlib
import os
import resource
import subprocess
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.expiry import Deletion, open_session, transfer_leadership
from support.jute import Writer
from support.links import LinkedCluster
from support.server import wait_until
from support.wire import PING_XID, Closed, Event, Op, Wire, multi_get


@pytest.fixture
def cluster(tmp_path):
    with LinkedCluster(tmp_path, 3) as three:
        yield three.start()
        three.check_no_crash()


def assert_client_was_warned(last_message: float, expiry: float, timeout: float):
    silence = expiry - last_message
    assert silence >= timeout * 2 / 3, f"a session of {timeout} s expired {silence:.1f} s after a message to its client"


def test_a_follower_with_flapping_links_answers_no_ping_shortly_before_the_expiry(cluster):
    """Each ping arrives while the follower has no leader. No stall is long enough to make its data too stale."""
    timeout = 12
    leader, follower = cluster.leader(), cluster.followers()[0]
    with open_session(follower, timeout, "/lock") as holder, Deletion(leader, "/lock") as expiry:
        answered = []
        with contextlib.suppress(Closed, ConnectionError):
            for _ in range(4):
                time.sleep(1)
                cluster.stall(follower)
                time.sleep(1.5)
                sent = time.monotonic()
                holder.submit(Op.PING, xid=PING_XID)
                time.sleep(1.2)
                cluster.heal()
                assert holder.receive().xid == PING_XID
                answered.append(sent)
        assert answered, "the follower answered no ping"
        if expiry.time:
            assert_client_was_warned(answered[-1], expiry.time, timeout)


def test_a_leader_that_resumes_from_a_pause_expires_no_session_in_a_later_election(cluster):
    timeout = 9
    paused, others = cluster.leader(), cluster.followers()
    with kazoo(others[0], timeout) as first, kazoo(others[1], timeout) as second:
        clients = dict(zip(others, (first, second), strict=True))
        for replica, client in clients.items():
            client.create(f"/held-{replica.number}", ephemeral=True)
        cluster.wait_until_equal()
        # A suspended machine receives its peers' messages a moment after it resumes.
        cluster.stall(paused)
        paused.pause()
        time.sleep(timeout + 2)
        paused.resume()
        time.sleep(0.3)
        cluster.heal()
        wait_until(lambda: paused.mode == "follower", 20, "the former leader follows")
        # Any write before this stop would replace a value that the paused leader has accepted.
        leader = cluster.leader()
        assert leader.stop() == 0
        survivor = others[1] if leader is others[0] else others[0]
        cluster.leader()
        with open_session(survivor) as witness:
            assert witness.create("/later").error == 0
            assert witness.exists(f"/held-{survivor.number}").error == 0, "the session of a connected client expired"


def test_leadership_transfers_do_not_keep_a_silent_session_alive(cluster):
    timeout, transfers = 4, 0
    with open_session(cluster[3], timeout, "/lock"), Deletion(cluster[3], "/lock") as expiry:
        deadline = time.monotonic() + 4 * timeout
        while expiry.time is None:
            assert time.monotonic() < deadline, f"the session has outlived {transfers} transfers"
            transfers += transfer_leadership(cluster)
            time.sleep(0.7)
    assert transfers > 0


def test_two_servers_that_prefer_each_other_stop_swapping(tmp_path):
    with Cluster(tmp_path, 3, settings={"aviary.leaders": "1"}) as cluster:
        cluster[1].settings["aviary.leaders"] = "2"
        cluster.start()
        wait_until(
            lambda: any("leader preference suspended" in replica.output for replica in cluster),
            60, "a server suspends its preference", pause=0.2,
        )
        cluster.leader()
        changes = cluster[3].figure("leader_changes")
        time.sleep(5)
        # The last transfer may have been in flight.
        assert cluster[3].figure("leader_changes") <= changes + 1
        cluster.check_no_crash()


@pytest.mark.parametrize("path", ["/missing/znode", "/" + "x" * 500], ids=["2 MB", "34 MB"])
def test_the_backlog_of_a_rate_limited_client_is_not_contact(server, path):
    """The backlog would take more than ten minutes. The larger one exceeds what the server reads ahead."""
    server.settings["aviary.rateLimit.session.requests"] = 100
    with open_session(server.start(), 4, "/lock") as frozen, Deletion(server, "/lock") as expiry:
        frozen.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            frozen.submit_together(*[multi_get(path)] * 65_000)
        expiry.wait(16)


def test_a_connect_is_answered_after_a_sync_that_takes_half_of_the_timeout(server):
    """The client cannot ping meanwhile, so its response must not wait for that."""
    calls = "pwrite64,pwritev,pwritev2"
    command = ["strace", "-f", "-o", os.devnull, "-p", str(server.start().process.pid), "-e", f"trace={calls}"]
    with subprocess.Popen([*command, "-e", f"inject={calls}:delay_exit=5s:when=1"], stderr=subprocess.PIPE) as tracer:
        try:
            assert b"attached" in tracer.stderr.readline()
            started = time.monotonic()
            with open_session(server, 10):
                assert time.monotonic() - started > 4
        finally:
            tracer.terminate()


def test_a_resumed_follower_answers_no_read_from_stale_data(cluster):
    """A resumed server may run its timers or read its sockets first, so the test has several rounds."""
    timeout = 4
    leader, follower = cluster.leader(), cluster.followers()[0]
    for path in ("/0", "/1", "/2", "/3"):
        with open_session(leader) as writer, contextlib.ExitStack() as stack:
            readers = [stack.enter_context(open_session(follower, timeout)) for _ in range(8)]
            time.sleep(0.05)
            cluster.stall(follower)
            follower.pause()
            assert writer.create(path).error == 0
            for reader in readers:
                reader.submit(*multi_get(path))
            time.sleep(timeout / 3 + 0.1)
            follower.resume()
            time.sleep(0.2)
            cluster.heal()
            for reader in readers:
                with contextlib.suppress(Closed):
                    assert reader.receive().error == 0, "the read missed a write that is older than the bound"
        wait_until(lambda: follower.figure("state_age_ms") < 500, 20, "the follower has caught up")


@pytest.mark.parametrize("host", ["standalone", "leader", "follower"])
def test_a_client_that_only_listens_receives_no_event_shortly_before_its_expiry(host, request):
    timeout = 4
    if host == "standalone":
        server = request.getfixturevalue("server").start()
    else:
        cluster = request.getfixturevalue("cluster")
        server = cluster.leader() if host == "leader" else cluster.followers()[0]
    with open_session(server) as writer, open_session(server, timeout, "/lock") as listener:
        writer.create("/news")
        assert listener.call(Op.ADD_WATCH, Writer().string("/news").int32(0).bytes).error == 0
        writes = []
        while writer.exists("/lock").error == 0:
            writes.append(time.monotonic())
            assert writes[-1] - writes[0] < 4 * timeout, "the session does not expire"
            assert writer.set("/news", b"").error == 0
            time.sleep(0.05)
        expiry, event_count = time.monotonic(), 0
        with contextlib.suppress(Closed):
            while isinstance(listener.receive(), Event):
                event_count += 1
    assert event_count > 0
    assert_client_was_warned(writes[event_count - 1], expiry, timeout)


@pytest.mark.alone
def test_a_failover_disconnects_no_idle_client_of_a_surviving_server(cluster):
    """The clients have the shortest timeout, and their pings are spread over the ping interval."""
    timeout, states = 4, []
    leader, survivors = cluster.leader(), cluster.followers()
    with contextlib.ExitStack() as stack:
        for survivor in survivors * 4:
            stack.enter_context(kazoo(survivor, timeout)).add_listener(states.append)
            time.sleep(timeout / 3 / 8)
        leader.kill()
        time.sleep(timeout + 3)
        assert states == []
        assert survivors[0].figure("global_sessions") == 8


@pytest.fixture
def many_descriptors():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def ping_all(wires: list[Wire]):
    for wire in wires:
        wire.submit(Op.PING, xid=PING_XID)
    assert all(wire.receive().xid == PING_XID for wire in wires)


@pytest.mark.parametrize("count", [300, pytest.param(10_000, marks=pytest.mark.campaign)])
def test_the_pings_of_idle_sessions_cause_no_log_writes(count, many_descriptors, tmp_path):
    def log_counters():
        names = ("applied_slot", "log_group_count", "log_written_bytes")
        return [[replica.figure(name) for name in names] for replica in cluster]

    def is_log_quiet():
        before = log_counters()
        ping_all(wires)
        time.sleep(1.5)
        return log_counters() == before

    with Cluster(tmp_path, 3) as cluster, contextlib.ExitStack() as stack:
        cluster.start()
        wires = []
        for number in range(count):
            wires.append(stack.enter_context(open_session(cluster[number % 3 + 1])))
            if number % 500 == 0:
                ping_all(wires)
        wait_until(is_log_quiet, 20, "the log is idle while clients ping")
        before = log_counters()
        # The campaign lasts longer than the session timeout.
        for _ in range(3 if count < 10_000 else 23):
            ping_all(wires)
            time.sleep(2)
        assert log_counters() == before
        assert [replica.figure("global_sessions") for replica in cluster] == [count] * 3
