"""`aviaryd --join`: an empty server that must not start a cluster."""

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import wait_until


def test_empty_servers_wait_and_rejoin(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        first = cluster[1]
        for server in cluster:
            server.options = ["--join"]
            server.launch()
        first.wait_until_listening()
        wait_until(lambda: "no configured server has a cluster" in first.word(b"mntr"), 30, "all have connected")
        assert "cluster none" in (first.data / "identity").read_text()

        assert first.stop() == 0
        first.options = []
        cluster.start(first).leader()
        with kazoo(first) as client:
            client.create("/kept")
        aviaryctl("cluster", "set", first.data, "leaders=2")

        # Its list of voters is neither the initial nor the present one.
        first.kill()
        first.data.rename(tmp_path / "lost")
        first.options, first.named = ["--join"], [first, cluster[2]]
        cluster.start(first)
        with kazoo(first) as client:
            assert client.exists("/kept")


def test_join_needs_a_cluster_to_join(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        assert "--initialize" in cluster[1].refuse(["--join", "--initialize"], status=64)
        cluster[1].named = [cluster[1]]
        assert "no other voter" in cluster[1].refuse(["--join"], status=64)
