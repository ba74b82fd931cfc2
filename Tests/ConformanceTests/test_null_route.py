"""A blackhole route makes Linux end established connections with an unusual error."""

import subprocess
import time

import pytest

from support.clients import kazoo
from support.control import aviaryctl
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


@pytest.mark.campaign
def test_a_server_survives_a_null_routed_client(tmp_path):
    with Network(3) as network, NetworkedCluster(tmp_path, network) as cluster:
        server, host = cluster[1], network.wrapper(1)
        # By default, this host's kernel would now give up on the client long before its session expires.
        subprocess.run([*host, "sh", "-c", "echo 2 > /proc/sys/net/ipv4/tcp_retries2"], check=True)
        cluster.start()

        def locally(*arguments):
            return aviaryctl(*arguments, "--server", server.hosts, wrapper=host)

        with kazoo(server, 10) as client:
            client.get(client.create("/owned", ephemeral=True), watch=lambda _: None)
            subprocess.run(["ip", "route", "add", "blackhole", server.address], check=True)
            locally("set", "/owned", "an event that the client cannot acknowledge")
            subprocess.run([*host, "ip", "route", "add", "blackhole", "10.0.0.4"], check=True)
            wait_until(lambda: "owned" not in locally("ls", "/"), 60, "the session expires", pause=0.5)
