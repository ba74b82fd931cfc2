"""Rate limits delay a client, and never cost it its session."""

import base64
import hashlib
import os
import subprocess
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.server import Aviary, wait_until
from support.wire import EPHEMERAL, Closed, Op, Wire, multi_get, multi_set

SHORT_SESSIONS = {"minSessionTimeout": 1000, "tickTime": 200, "maxSessionTimeout": 60_000}


def connect(server, login=None, source=None, timeout=40_000):
    wire = Wire(server.port, source=source)
    wire.connect(timeout=timeout)
    if login:
        assert wire.auth("digest", login).error == 0
    return wire


def is_delayed(wire):
    """A ping overtakes a request only if that waits for a rate limit."""
    wire.submit(*multi_get("/"))
    wire.submit(Op.PING, xid=-2)
    if wire.receive().xid == -2:
        return True
    assert wire.receive().xid == -2
    return False


@pytest.mark.parametrize("scope", ["session", "user", "address"])
def test_a_limit_covers_exactly_its_scope_and_survives_a_reconnect(server, scope):
    digest = base64.b64encode(hashlib.sha1(b"super:s").digest()).decode()
    server.settings[f"aviary.rateLimit.{scope}.bytes"] = 1000
    server.settings["DigestAuthenticationProvider.superDigest"] = f"super:{digest}"
    with connect(server.start(), b"super:s") as admin:
        admin.create("/large", bytes(500_000))
        with connect(server, b"app:a") as first:
            assert len(first.get("/large").body[0]) == 500_000
            assert is_delayed(first)
        with Wire(server.port) as again:
            again.attach(first.session)
            again.auth("digest", b"app:a")
            assert is_delayed(again)
        with connect(server, b"app:a", "127.0.0.2") as same_user, connect(server, b"app:other") as same_address:
            assert (is_delayed(same_user), is_delayed(same_address)) == (scope == "user", scope == "address")
        assert not is_delayed(admin)
    assert server.figure("rate_limit_delays") >= 2 and server.figure("connection_drop_count") == 0
    assert server.output.count("client delayed by a rate limit") == 1


def test_delayed_requests_keep_their_order_and_each_ping_gets_one_reply(tmp_path):
    with Cluster(tmp_path, 3, settings={"aviary.rateLimit.session.requests": 200}) as cluster:
        cluster.start()
        with connect(cluster.followers()[0]) as wire:
            wire.create("/n")
            started = time.monotonic()
            steps = [(multi_set("/n", b"%d" % n), multi_get("/n"), (Op.PING, b""), multi_get("/n")) for n in range(150)]
            wire.submit_together(*(request for step in steps for request in step))
            replies = [reply for reply in (wire.receive() for _ in range(600)) if reply.xid != -2]
            # A slow machine only makes this longer.
            assert time.monotonic() - started > 1.2
            assert len(replies) == 450 and [reply.xid for reply in replies] == sorted(reply.xid for reply in replies)
            assert [reply.body[0] for reply in replies[2::3]] == [b"%d" % n for n in range(150)]
            assert wire.close_session().xid > 0


@pytest.mark.parametrize("backlog", [1, 2], ids=["pings arrive", "pings follow a large request"])
def test_kazoo_keeps_its_session_through_a_wait_longer_than_its_timeout(server, backlog):
    server.settings |= SHORT_SESSIONS | {"aviary.rateLimit.session.bytes": 200_000}
    with kazoo(server.start(), timeout=3) as client:
        changes = []
        client.add_listener(changes.append)
        client.create("/e", bytes(1_000_000), ephemeral=True)
        writes = [client.set_async("/e", bytes(size)) for size in (50_000, 1_040_000)[:backlog]]
        assert [write.get(30).version for write in writes] == [1, 2][:backlog]
        assert changes == [] and server.figure("rate_limit_delays") == backlog


def test_a_client_that_queues_more_than_the_server_reads_ahead_keeps_its_connection(server):
    server.settings["aviary.rateLimit.session.bytes"] = 12_000_000
    with kazoo(server.start(), timeout=20) as client:
        changes = []
        client.add_listener(changes.append)
        client.create("/n")
        writes = [client.set_async("/n", bytes(500_000)) for _ in range(120)]
        assert [write.get(60).version for write in writes] == list(range(1, 121))
        assert changes == [] and server.figure("rate_limit_delays") > 0


def test_the_swift_client_keeps_its_session_with_a_backlog(server):
    server.settings |= SHORT_SESSIONS | {"aviary.rateLimit.session.requests": 20}
    command = [Aviary.find().with_name("client-check"), server.start().hosts, "backlog"]
    assert subprocess.check_output(command, env=os.environ | {"SESSION_TIMEOUT": "3000"}, timeout=60) == b"done\n"


@pytest.mark.smoke
def test_a_delayed_client_that_goes_silent_still_expires(server):
    server.settings |= SHORT_SESSIONS | {"aviary.rateLimit.session.bytes": 1000}
    with connect(server.start(), timeout=1500) as wire:
        wire.create("/e", bytes(500_000), flags=EPHEMERAL)
        assert is_delayed(wire)
        wait_until(lambda: server.figure("ephemerals_count") == 0, 20, "the session expires")
        with pytest.raises(Closed):
            while wire.receive().xid == -2:
                pass


def test_a_backlog_does_not_keep_a_silent_session_alive(server):
    server.settings |= SHORT_SESSIONS | {"aviary.rateLimit.session.requests": 10}
    with connect(server.start(), timeout=1500) as wire:
        wire.create("/e", flags=EPHEMERAL)
        wire.submit_together(*[multi_get("/e")] * 5000)
        wait_until(lambda: server.figure("ephemerals_count") == 0, 20, "the session expires")


def test_a_delayed_client_hears_from_the_server_without_sending_pings(server):
    server.settings |= SHORT_SESSIONS | {"aviary.rateLimit.session.bytes": 1000}
    with connect(server.start(), timeout=4000) as wire:
        wire.create("/n", bytes(500_000))
        wire.submit(*multi_get("/"))
        assert wire.receive().xid == -2


def test_an_invalid_limit_is_refused(server):
    server.settings["aviary.rateLimit.user.bytes"] = "10MB"
    assert "aviary.rateLimit.user.bytes must be a number" in server.refuse(status=78)


@pytest.mark.parametrize("setting", ["globalOutstandingLimit", "request_throttle_max_requests"])
def test_a_limit_on_outstanding_requests_holds_and_drops_none(server, setting):
    server.settings[setting] = 1
    with connect(server.start()) as first, connect(server) as second:
        first.create("/n")
        for wire in (first, second):
            wire.submit_together(*[multi_set("/n", b"x" * 100)] * 2_000)
        versions = [wire.receive().body.version for wire in (first, second) for _ in range(2_000)]
    assert sorted(versions) == list(range(1, 4_001))
    # Each connection may have one write in flight, so a proposal has at most two.
    assert server.figure("proposal_count") >= 2_000
