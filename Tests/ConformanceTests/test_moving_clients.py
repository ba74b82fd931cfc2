"""aviaryctl cluster drain and rebalance."""

import contextlib
import time

from kazoo.client import KazooState

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, superuser
from support.expiry import open_session
from support.server import wait_until
from support.wire import Closed, Wire
from test_reload import reload

RETRY = {"max_tries": -1, "delay": 0.05, "max_delay": 0.3}


def servers(replica) -> list[dict]:
    return aviaryctl_json("cluster", "status", replica.data, status=(0, 69))["servers"]


def refuses_sessions(replica) -> bool:
    with Wire(replica.port) as wire, contextlib.suppress(Closed):
        wire.connect()
        return False
    return True


def test_clients_move_with_their_sessions(tmp_path):
    with Cluster(tmp_path, 3) as cluster, contextlib.ExitStack() as stack:
        login = superuser(tmp_path, *cluster)
        one, two, three = cluster.start()
        states, clients = [], []

        def connect(*replicas):
            client = stack.enter_context(kazoo(replicas[0], 40, randomize_hosts=False, connection_retry=RETRY))
            client.set_hosts(cluster.hosts(*replicas), randomize_hosts=False)
            client.create("/owner-", ephemeral=True, sequence=True)
            client.add_listener(states.append)
            clients.append(client)

        for order in [(one, two, three)] * 8 + [(two, three, one)] * 4:
            connect(*order)
        wait_until(lambda: [server["clients"] for server in servers(three)] == [8, 4, 0], 30, "the counts", pause=0.3)
        aviaryctl("cluster", "rebalance", three.data)
        wait_until(lambda: [server["clients"] for server in servers(three)] == [4, 4, 4], 30, "even counts", pause=0.3)

        start = time.monotonic()
        assert aviaryctl_json("cluster", "drain", one.data, "--rate", 2) == {"draining": True, "clients": 0}
        assert time.monotonic() - start > 1.4, "the moves were not paced"
        wait_until(lambda: "zk_not_ready_reason\tdraining" in one.word(b"mntr"), 30, "server 1 is not ready")
        wait_until(lambda: refuses_sessions(one), 30, "server 1 refuses sessions")
        aviaryctl("cluster", "drain", "--server", one.hosts, *login, "--cancel")

        # One client knows no other server, and the other is ClickHouse, which cannot resume a session.
        connect(one)
        with open_session(one) as keeper:
            assert keeper.get("/keeper/feature_flags").error == 0
            assert "2 clients stay" in aviaryctl("cluster", "drain", one.data, status=1)
            assert keeper.ping().error == 0
        aviaryctl("cluster", "drain", two.data, "--wait", 0, status=(0, 69))
        wait_until(lambda: not any(server["accepts_clients"] for server in servers(three)[:2]), 30, "two servers drain")
        assert "no other server accepts clients" in aviaryctl("cluster", "drain", three.data, status=1)
        for replica in (one, two):
            aviaryctl("cluster", "drain", replica.data, "--cancel")
        for client in clients:
            wait_until(lambda client=client: client.connected, 30, "the client is connected")
            assert len(client.get_children("/")) == len(clients) + 1
        assert KazooState.SUSPENDED in states and KazooState.LOST not in states
        cluster.check_no_crash()


def test_clients_over_a_lowered_limit_stay(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        one = cluster.start()[1]
        with open_session(one) as first, open_session(one) as second:
            reload(one, {"maxClientCnxns": 1})
            assert "2 clients stay" in aviaryctl("cluster", "drain", one.data, status=1)
            assert first.ping().error == second.ping().error == 0
            reload(one, {"maxClientCnxns": 2})
            assert first.is_closed() and second.is_closed()
