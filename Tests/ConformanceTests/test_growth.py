"""A server that stood alone gets company, and keeps everything."""

import threading
import time

import pytest
from kazoo.exceptions import ConnectionLoss, OperationTimeoutError, SessionExpiredError
from kazoo.protocol.states import KazooState

from support.clients import kazoo
from support.cluster import Cluster, Replica
from support.server import wait_until


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as three:
        yield three
        three.check_no_crash()


def alone(replica):
    """The command of the same server before it had company."""
    Replica.command(replica)
    configuration = replica.folder / "zoo.cfg"
    lines = [line for line in configuration.read_text().splitlines() if not line.startswith("server.")]
    configuration.write_text("\n".join(lines) + "\n")
    return [str(replica.find()), "--config", str(configuration)]


def start_alone(replica):
    replica.command = lambda: alone(replica)
    replica.launch()
    del replica.command
    wait_until(lambda: replica.mode == "standalone", 20, f"{replica.name} serves alone")


def votes(replica) -> bool:
    return "zk_voting\t1" in replica.word(b"mntr")


@pytest.mark.parametrize("number", [1, 3])
def test_one_becomes_three(cluster, number):
    """Data, zxids, sessions, ephemerals and counters stay; then any one of the three may die."""
    first = cluster[number]
    start_alone(first)
    with kazoo(first, timeout=20) as client:
        for index in range(200):
            client.create(f"/kept-{index}", b"%d" % index)
        client.create("/ephemeral", ephemeral=True)
        client.create("/in-order-", sequence=True)
        states, session, zxid = [], client.client_id[0], client.exists("/kept-199").czxid
        client.add_listener(states.append)
        first.stop()
        cluster.start()
        wait_until(lambda: all(votes(replica) for replica in cluster), 20, "all three vote")
        wait_until(lambda: client.connected, 20, "the client is back")
        assert client.client_id[0] == session and KazooState.LOST not in states
        assert client.exists("/ephemeral").ephemeralOwner == session
        assert client.create("/in-order-", sequence=True) == "/in-order-0000000202"
        client.create("/later")
        assert client.exists("/later").czxid > zxid == client.exists("/kept-199").czxid
    cluster.wait_until_equal()
    first.kill()
    cluster.leader()
    for other in cluster.running:
        with kazoo(other) as client:
            assert all(client.get(f"/kept-{index}")[0] == b"%d" % index for index in range(200))
            client.create(f"/written-at-{other.number}")
    cluster.start(first)
    cluster.wait_until_equal()
    for replica in cluster:
        replica.stop()
    cluster.start()
    assert all(votes(replica) for replica in cluster)


def test_writes_go_on_while_the_others_catch_up(cluster):
    """Clients write all the time; what was acknowledged is there at the end, and nobody waits for long."""
    first = cluster[1]
    start_alone(first)
    written, longest, is_over = [], [0.0], threading.Event()

    def write():
        with kazoo(first, timeout=20) as client:
            last = time.monotonic()
            while not is_over.is_set():
                path = f"/written-{len(written)}"
                try:
                    client.retry(client.create, path, b"x" * 1_000)
                except (ConnectionLoss, OperationTimeoutError, SessionExpiredError):
                    continue
                written.append(path)
                longest[0], last = max(longest[0], time.monotonic() - last), time.monotonic()

    writer = threading.Thread(target=write)
    writer.start()
    wait_until(lambda: len(written) > 500, 60, "five hundred writes")
    first.stop()
    cluster.start()
    wait_until(lambda: all(votes(replica) for replica in cluster), 30, "all three vote")
    count = len(written)
    wait_until(lambda: len(written) > count + 200, 60, "further writes")
    is_over.set()
    writer.join()
    cluster.wait_until_equal()
    first.kill()
    with kazoo(cluster.leader()) as client:
        there = set(client.get_children("/"))
        assert {path[1:] for path in written} <= there
    assert longest[0] < 15


def test_not_into_a_cluster_that_is_there(cluster):
    """A directory that served alone has no place among others who have a cluster: it says so, and touches nothing."""
    first = cluster[1]
    start_alone(first)
    with kazoo(first) as client:
        client.create("/mine")
    first.stop()
    data = first.data
    first.data = first.folder / "empty"
    cluster.start()
    with kazoo(cluster[2]) as client:
        client.create("/theirs")
    first.stop()
    first.data = data
    assert "standalone data" in first.refuse()
    start_alone(first)
    with kazoo(first) as client:
        assert client.exists("/mine") and not client.exists("/theirs")
