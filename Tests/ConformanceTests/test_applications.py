"""Real applications on three servers, through a leader kill and a rolling restart. See `Tools/test applications`."""

import concurrent.futures
import contextlib
import itertools
import pathlib
import threading
import urllib.request

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.server import Server, free_port, wait_until


@pytest.fixture
def installed(request):
    return pathlib.Path(request.config.getoption("--applications"))


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        yield cluster.start()
        cluster.check_no_crash()


def disruptions(cluster):
    """Yields at the start, while each server is down, and at the end."""
    yield
    leader = cluster.leader()
    leader.kill()
    yield
    cluster.start(leader)
    for server in cluster:
        assert server.stop() == 0
        yield
        cluster.start(server)
    yield


class Application(Server):
    def __init__(self, folder, installed, cluster):
        super().__init__(folder)
        self.installed, self.cluster = installed, cluster

    def request(self, path="/", body=None) -> str | None:
        """Returns None after an error."""
        url = f"http://127.0.0.1:{self.port}{path}"
        with contextlib.suppress(OSError), urllib.request.urlopen(url, body and body.encode(), timeout=30) as response:
            return response.read().decode().strip()

    def wait_for(self, expected, **request):
        try:
            wait_until(lambda: self.request(**request) == expected, 120, f"{request} gives {expected!r}", pause=0.1)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{self.output[-4000:]}") from None


class ClickHouse(Application):
    name = "clickhouse"

    def command(self):
        nodes = "".join(f"<node><host>127.0.0.1</host><port>{server.port}</port></node>" for server in self.cluster)
        (self.folder / "config.xml").write_text(f"""<yandex>
            <logger><console>1</console><level>information</level></logger>
            <listen_host>127.0.0.1</listen_host><http_port>{self.port}</http_port><tcp_port>{free_port()}</tcp_port>
            <interserver_http_host>127.0.0.1</interserver_http_host>
            <interserver_http_port>{free_port()}</interserver_http_port>
            <path>{self.folder}/</path><mark_cache_size>1000000</mark_cache_size><timezone>UTC</timezone>
            <zookeeper>{nodes}<session_timeout_ms>4000</session_timeout_ms></zookeeper>
            <merge_tree>
            <zookeeper_session_expiration_check_period>1</zookeeper_session_expiration_check_period></merge_tree>
            <profiles><default/></profiles><quotas><default/></quotas>
            <users><default><password/><networks><ip>127.0.0.1</ip></networks>
            <profile>default</profile><quota>default</quota></default></users>
            </yandex>""")
        return [str(self.installed / "clickhouse/usr/sbin/clickhouse-server"), "--config-file=config.xml"]


class Traefik(Application):
    name = "traefik"

    def command(self):
        return [
            str(self.installed / "traefik/bin/traefik"),
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            f"--entryPoints.web.address=127.0.0.1:{self.port}",
            f"--providers.zooKeeper.endpoints={self.cluster.hosts()}",
            "--providers.providersThrottleDuration=100ms",
            "--ping.manualRouting=true",
        ]


def test_clickhouse_replicates_each_insert_once(cluster, installed, tmp_path):
    inserted, done = [], threading.Event()

    def insert(replicas):
        for number, replica in enumerate(itertools.cycle(replicas)):
            # ClickHouse deduplicates a repeated insert through the coordination store.
            replica.wait_for("", body=f"insert into t values ({number})")
            inserted.append(number)
            if done.wait(0.05):
                return

    with (
        ClickHouse(tmp_path / "a", installed, cluster) as first,
        ClickHouse(tmp_path / "b", installed, cluster) as second,
        concurrent.futures.ThreadPoolExecutor() as pool,
    ):
        for replica in (first, second):
            engine = f"ReplicatedMergeTree('/tables/t', '{replica.folder.name}')"
            replica.launch().wait_for("", body=f"create table t (n UInt32) engine = {engine} order by n")
        writer = pool.submit(insert, (first, second))
        try:
            for _ in disruptions(cluster):
                goal = len(inserted) + 10
                wait_until(lambda goal=goal: len(inserted) >= goal or writer.done(), 180, "inserts continue")
        finally:
            done.set()
        writer.result()
        for replica in (first, second):
            replica.wait_for("\n".join(map(str, inserted)), body="select n from t order by n")


def test_traefik_follows_its_routes(cluster, installed, tmp_path):
    with (
        kazoo(cluster[1], hosts=cluster.hosts(), command_retry={"max_tries": 8}) as client,
        Traefik(tmp_path / "proxy", installed, cluster) as traefik,
    ):
        client.create("/traefik/http/routers/r/service", b"ping@internal", makepath=True)
        client.create("/traefik/http/routers/r/rule", b"Path(`/0`)")
        traefik.launch().wait_for("OK", path="/0")
        for number, _ in enumerate(disruptions(cluster), 1):
            assert traefik.request(f"/{number - 1}") == "OK"
            client.retry(client.set, "/traefik/http/routers/r/rule", f"Path(`/{number}`)".encode())
            # Traefik watches only the children of its root.
            client.retry(client.ensure_path, f"/traefik/revision-{number}")
            traefik.wait_for("OK", path=f"/{number}")
            assert traefik.request(f"/{number - 1}") is None
