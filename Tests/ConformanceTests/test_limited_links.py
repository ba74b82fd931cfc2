"""Bulk writers that fill the links between servers disconnect nobody."""

import time

import pytest

from support.clients import kazoo
from support.network import Network
from support.recorded_clients import RecordedClients
from support.server import wait_until
from support.sites import Sites


@pytest.fixture
def cluster(tmp_path):
    with Network(3) as network, Sites(tmp_path, network) as cluster:
        with kazoo(cluster.start().leader()) as client:
            client.create("/x")
        yield cluster
        cluster.check_no_crash()


def repeated_commands(cluster) -> int:
    return max(server.figure("repeated_commands") for server in cluster)


@pytest.mark.parametrize(
    ("place", "write_count"), [("leader", 50), pytest.param("followers", 300, marks=pytest.mark.campaign)]
)
def test_writes_are_replicated_once_and_idle_clients_stay_connected(cluster, place, write_count):
    bulk_servers = [cluster.leader()] * 2 if place == "leader" else cluster.followers()
    with RecordedClients(timeout=10) as idle, RecordedClients(timeout=30) as writers:
        for server in cluster:
            idle.add_kazoo(server.name, server.hosts)
            # Small writes can wait for seconds in the leader's queue, which is no reason to resend them.
            writers.add_kazoo(f"writer on {server.name}", server.hosts)
        idle.wait_until_served()
        writers.wait_until_served()
        started, repeated_before = time.monotonic(), repeated_commands(cluster)
        cluster.limit_links(megabits=50)
        # The links carry about six bulk writes a second.
        outcomes = writers.add_bulk_load(bulk_servers, size=500_000, seconds=write_count)
        wait_until(lambda: len(outcomes) >= write_count, write_count, f"{write_count} bulk writes finish", pause=0.2)
        changes, failed = idle.history.timeline(started), outcomes.count(False)
        # A duplicate counts only when it is applied. Closing the sessions waits for the writes in flight.
        cluster.limit_links(megabits=1000)
    repeated = repeated_commands(cluster) - repeated_before
    assert (changes, repeated, failed) == ([], 0, 0), f"{changes=} {repeated=} {failed=}\n{cluster.outputs()}"
