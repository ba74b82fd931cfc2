"""A blackhole route makes Linux end established connections with an unusual error."""

import subprocess
import time

import pytest

from support.clients import kazoo
from support.network import Network, NetworkedCluster
from support.server import wait_until


@pytest.mark.campaign
def test_servers_survive_a_null_routed_peer(tmp_path):
    with Network(3) as network, NetworkedCluster(tmp_path, network) as cluster:
        leader = cluster.start().leader()
        follower = cluster.followers()[0]
        # The error arises in a retransmission, so the follower first stops acknowledging.
        for server, peer in ((follower, leader), (leader, follower)):
            route = ["ip", "route", "add", "blackhole", peer.address]
            subprocess.run(network.wrapper(server.number) + route, check=True)
            time.sleep(0.5)
        wait_until(lambda: "Connection timed out" in leader.output or not leader.is_running, 60, "the connection ends")
        assert leader.is_running, leader.output
        with kazoo(leader) as client:
            client.retry(client.ensure_path, "/written")
