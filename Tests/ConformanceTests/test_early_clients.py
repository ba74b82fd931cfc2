"""Clients that come when a replica cannot serve them: it says so at once, and they go on to the next one."""

import pytest

from support.cluster import SERVING_MODES, Cluster
from support.control import aviaryctl
from support.server import four_letter_word, wait_until
from support.wire import Closed, Wire

#: Far less than a connection without a session is given, far more than it takes to close one.
PATIENCE_SECONDS = 4.0
NOT_SERVING = "This ZooKeeper instance is not currently serving requests\n"


@pytest.fixture
def cluster(tmp_path):
    """Three replicas, not started yet."""
    with Cluster(tmp_path, 3) as three:
        yield three
        three.check_no_crash()


def check_sent_away(replica, **options):
    """A client is closed without an answer, and not kept waiting."""
    with Wire(replica.port, seconds=PATIENCE_SECONDS) as wire, pytest.raises(Closed):
        wire.connect(**options)


def test_servers_are_started_one_after_the_other(cluster):
    """By somebody who starts the next when the last one answers ruok, as Kubernetes does."""
    for replica in cluster:
        replica.launch()
        wait_until(lambda replica=replica: answers(replica, b"ruok", "imok"), 20, f"{replica.name} answers ruok")
        if replica.number < 3:
            assert replica.word(b"srvr") == NOT_SERVING
            assert replica.word(b"mntr").startswith(NOT_SERVING)
            assert f"clientPort={replica.port}\n" in replica.word(b"conf")
            check_sent_away(replica)
    for replica in cluster:
        replica.wait_until_serving()
    with Wire(cluster[1].port) as wire:
        wire.connect()
        assert wire.create("/a").error == 0
        wire.close_session()


def answers(replica, word: bytes, expected: str) -> bool:
    try:
        return four_letter_word(replica.port, word).decode() == expected
    except OSError:
        return False


def test_a_server_that_waits_for_the_others_stops(cluster):
    """SIGTERM ends it as it ends one that serves, and it can be started again."""
    waiting = cluster[1]
    waiting.launch()
    wait_until(lambda: "missing: 2, 3\n" in waiting.output, 20, "it says who is missing")
    waiting.wait_until_listening()
    assert "zk_not_ready_reason\tbootstrapping\n" in waiting.word(b"mntr")
    assert "; start server 2, 3" in waiting.word(b"mntr")
    assert "has not joined a cluster yet" in aviaryctl("cluster", "status", waiting.data, status=69)
    assert waiting.stop() == 0
    cluster.start()


def test_without_a_leader_clients_are_sent_away(cluster):
    """A client that has other addresses loses no time here."""
    left, *dead = cluster.start()
    for replica in dead:
        replica.kill()
    wait_until(lambda: left.mode == "leaderelection", 10, "it knows of no leader")
    check_sent_away(left)
    cluster.start(*dead)
    wait_until(lambda: left.mode in SERVING_MODES, 10, "it knows of a leader")
    with Wire(left.port) as wire:
        assert wire.connect().session_id != 0
        wire.close_session()


def test_who_has_seen_more_is_sent_away(cluster):
    """Here it would see the past. What it can have seen of this cluster is here, or comes in a moment."""
    cluster.start()
    with Wire(cluster[1].port) as wire:
        session = wire.connect()
        zxid = wire.create("/a").zxid
    for replica in cluster:
        check_sent_away(replica, seen=zxid + 1_000_000)
        with Wire(replica.port) as wire:
            assert wire.attach(session, seen=zxid).session_id == session.session_id
            assert wire.exists("/a").error == 0
            zxid = wire.set("/a", b"").zxid
