"""Clusters of aviaryd or ZooKeeper with the same settings, each server on a host whose link can be limited."""

import subprocess

from .network import Host, NetworkedCluster
from .server import free_ports


class Site(Host):
    """An aviaryd on free ports, with the timeouts of ZooKeeper's sample configuration."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.port, self.peer_port, self.election_port = free_ports(3)
        self.settings |= {"initLimit": 10, "syncLimit": 5}

    def server_line(self, reader):
        return f"server.{self.number}={self.address}:{self.peer_port}:{self.election_port}"


class ZooKeeperSite(Site):
    def command(self):
        java = ["java", "-Xmx900m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", self.cluster.classpath]
        main = ["org.apache.zookeeper.server.quorum.QuorumPeerMain", super().command()[-1]]
        return self.cluster.network.wrapper(self.number) + java + main

    def wait_for_announcement(self):
        pass


class Sites(NetworkedCluster):
    """Runs the ZooKeeper of `classpath`, or aviaryd without one."""

    def __init__(self, folder, network, classpath: str | None = None):
        super().__init__(folder, network, ZooKeeperSite if classpath else Site)
        self.classpath = classpath
        # Jumbo frames cut the CPU time of the switch, which handles each packet in Python.
        for number in range(1, network.count + 2):
            subprocess.run([*network.wrapper(number), "ip", "link", "set", "tun0", "mtu", "9000"], check=True)

    def limit_links(self, megabits: int):
        """Limits what each server sends per second, to its peers and clients together."""
        command = f"tc qdisc replace dev tun0 root tbf rate {megabits}mbit burst 80k latency 30ms".split()
        for site in self:
            subprocess.run(self.network.wrapper(site.number) + command, check=True)
