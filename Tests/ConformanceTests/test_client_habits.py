"""The session lease keeps every client that ZooKeeper would keep, and still expires a frozen one."""

import collections
import contextlib
import socket
import time

import pytest

from support.c_client import CClient
from support.cluster import Cluster
from support.expiry import open_session
from support.server import wait_until
from support.slow_disk import STALLED, SlowDisks
from support.wire import PING_XID, Event, Op, multi_get, multi_set

RATE_LIMIT = "aviary.rateLimit.session.requests"
#: For tests whose standalone variant is too long to run each time as well.
mostly_on_a_cluster = pytest.mark.parametrize(
    "servers", [pytest.param("standalone", marks=pytest.mark.campaign), "cluster"], indirect=True
)


@pytest.fixture(params=["standalone", "cluster"])
def servers(request, tmp_path):
    if request.param == "standalone":
        yield [request.getfixturevalue("server")]
        return
    with Cluster(tmp_path, 3) as cluster:
        yield cluster
        cluster.check_no_crash()


def start(servers, settings=None, data=b""):
    """Creates /x, and returns the standalone server or a follower."""
    for server in servers:
        server.settings |= settings or {}
    server = servers.start().followers()[0] if isinstance(servers, Cluster) else servers[0].start()
    with open_session(server) as wire:
        assert wire.create("/x", data).error == 0
    return server


@contextlib.contextmanager
def steady_c_client(server, timeout):
    """A client that has just received a reply. The test fails if it loses its connection."""
    states = []
    with CClient(server.hosts, timeout, states.append) as client:
        wait_until(lambda: states, 30, "the C client connects")
        client.submit_write("/x")
        assert client.results.get(timeout=30) == 0
        yield client
        assert states == ["connected"]


def receive_except_pings(wire):
    while getattr(message := wire.receive(), "xid", None) == PING_XID:
        pass
    return message


def test_the_c_client_gets_the_reply_to_a_slow_write(servers, tmp_path):
    disks = SlowDisks(tmp_path, servers)
    with steady_c_client(start(servers), timeout=12) as client:
        disks.set_sync_time(STALLED)
        client.submit_write("/x")
        # Another client would ping after 4 s. This one gives up after 8 s.
        time.sleep(5)
        assert client.results.empty(), "the write ended during the stall"
        disks.set_sync_time(0)
        assert client.results.get(timeout=30) == 0


@mostly_on_a_cluster
def test_the_c_client_gets_all_replies_to_a_backlog_of_one_session_timeout(servers):
    timeout, rate = 8, 50
    server, count = start(servers, {RATE_LIMIT: rate}), timeout * rate
    with steady_c_client(server, timeout) as client:
        for _ in range(count):
            client.submit_write("/x")
        assert collections.Counter(client.results.get(timeout=30) for _ in range(count)) == {0: count}
    assert server.figure("rate_limit_delays") > 0


@mostly_on_a_cluster
def test_a_client_that_pings_at_two_thirds_of_its_timeout_gets_an_event_before_its_ping(servers):
    server = start(servers)
    with open_session(server) as writer, open_session(server, timeout=12) as watcher:
        assert watcher.get("/x", watch=True).error == 0
        time.sleep(5)
        assert writer.set("/x", b"new").error == 0
        # The ping is due after 8 s.
        watcher.socket.settimeout(3)
        event = receive_except_pings(watcher)
        assert isinstance(event, Event) and event.path == "/x"
        assert watcher.ping().error == 0


@mostly_on_a_cluster
def test_a_client_that_downloads_slowly_and_pings_keeps_its_connection_and_session(servers):
    timeout, size, count, slow_count = 4, 100_000, 600, 44
    with open_session(start(servers, data=bytes(size)), timeout, ephemeral="/lock") as wire:
        wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        wire.submit_together(*[multi_get("/x")] * count)
        for index in range(count):
            # The slow part outlasts the expiry of a silent session.
            if index < slow_count:
                time.sleep(0.25)
            if index < slow_count or index % 20 == 0:
                wire.submit(Op.PING, xid=PING_XID)
            assert len(receive_except_pings(wire).body[0]) == size
        wire.submit(*multi_set("/lock", b""))
        assert receive_except_pings(wire).body.ephemeral_owner == wire.session.session_id


@mostly_on_a_cluster
def test_a_client_frozen_behind_a_rate_limit_expires_and_its_backlog_is_dropped(servers):
    timeout, rate = 3, 10
    bound = 2 * timeout * 1.01 + 2
    server = start(servers, {RATE_LIMIT: rate, "minSessionTimeout": 1000})
    with open_session(server) as observer, open_session(server, timeout, ephemeral="/lock") as frozen:
        frozen.submit_together(*[multi_set("/x", b"")] * (120 * rate))
        wait_until(lambda: observer.exists("/lock").error == -101, bound + 10, "the session expires", pause=0.2)
        expiry_zxid = observer.exists("/").body.pzxid
        time.sleep(1)
        assert observer.sync("/x").error == 0
        written = observer.exists("/x").body
        assert written.mzxid < expiry_zxid
        # A slow machine only lowers the count. The limit allows a burst of one second.
        assert 0 < written.version <= rate * (bound + 1)
