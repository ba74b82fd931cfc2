"""What probes, dashboards and people are told: four-letter words, ZooKeeper's commands over HTTP, metrics, pages."""

import json
import pathlib
import re
import struct
import time
import urllib.error
import urllib.request

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl
from prometheus_client.parser import text_string_to_metric_families

from support.clients import kazoo
from support.cluster import Cluster, free_ports
from support.control import aviaryctl
from support.jute import Writer
from support.server import Aviary, four_letter_word, wait_until
from support.wire import EPHEMERAL_SEQUENTIAL, Op, Wire, create_body, multi_check, multi_create, multi_delete

#: The members of ZooKeeper's answers that tools read, as its own admin server gives them.
ZOOKEEPER_MEMBERS = {
    "ruok": [],
    "server_stats": ["version", "read_only", "server_stats", "node_count"],
    "stats": ["version", "read_only", "server_stats", "node_count", "connections", "secure_connections"],
    "connections": ["connections", "secure_connections"],
    "configuration": [
        "client_port", "data_dir", "data_log_dir", "tick_time", "max_client_cnxns", "min_session_timeout",
        "max_session_timeout", "server_id", "client_port_listen_backlog",
    ],
    "dirs": ["datadir_size", "logdir_size"],
    "environment": ["zookeeper.version", "host.name", "os.name", "user.name"],
    "is_read_only": ["read_only"],
    "watch_summary": ["num_connections", "num_paths", "num_total_watches"],
    "watches": ["session_id_to_watched_paths"],
    "watches_by_path": ["path_to_session_ids"],
    "dump": ["expiry_time_to_session_ids", "session_id_to_ephemeral_paths"],
    "voting_view": ["current_config"],
    "zabstate": ["voting", "zabstate"],
    "observers": ["synced_observers", "observers"],
    "monitor": [
        "version", "server_state", "avg_latency", "outstanding_requests", "znode_count", "watch_count", "ephemerals_count",
        "approximate_data_size", "open_file_descriptor_count", "max_file_descriptor_count", "global_sessions",
        "local_sessions", "uptime", "avg_fsynctime", "cnt_fsynctime", "p99_updatelatency", "cnt_readlatency",
    ],
}
ZOOKEEPER_CONNECTION = [
    "remote_socket_address", "interest_ops", "outstanding_requests", "packets_received", "packets_sent", "session_id",
    "last_operation", "established", "session_timeout", "last_cxid", "last_zxid", "last_response_time", "last_latency",
    "min_latency", "avg_latency", "max_latency",
]


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        (own.admin_port,) = free_ports(1)
        own.settings |= {"admin.enableServer": "true", "admin.serverPort": own.admin_port, "aviary.showZnodes": "true"}
        yield own.start()


def get(port: int, path: str, headers: dict[str, str] = {}) -> tuple[int, str]:
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=5) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def command(server, name: str) -> dict:
    status, text = get(server.admin_port, f"/commands/{name}")
    answer = json.loads(text)
    assert status == 200 and answer["error"] is None, text
    return answer


def figures(server) -> dict[str, str]:
    lines = four_letter_word(server.port, b"mntr").decode().splitlines()
    return dict(line.split("\t") for line in lines if "not currently serving" not in line)


def test_commands_have_the_shape_of_zookeepers(server):
    with kazoo(server) as client:
        client.create("/a", b"x")
        client.create("/mine", ephemeral=True)
        client.get("/a", watch=print)
        session = client.client_id[0]
        for name, members in ZOOKEEPER_MEMBERS.items():
            answer = command(server, name)
            assert answer["command"] == name and [member for member in members if member not in answer] == []
        (connection,) = command(server, "cons")["connections"]
        assert list(connection) == ZOOKEEPER_CONNECTION
        assert connection["session_id"] == session and connection["last_operation"] == "GETD"
        assert command(server, "wchc")["session_id_to_watched_paths"] == {str(session): ["/a"]}
        assert command(server, "wchp")["path_to_session_ids"] == {"/a": [session]}
        assert command(server, "dump")["session_id_to_ephemeral_paths"] == {str(session): ["/mine"]}
        assert command(server, "stat")["server_stats"]["server_state"] == "standalone"
    status, text = get(server.admin_port, "/commands/nonsense")
    assert status == 404 and json.loads(text)["error"] == "Unknown command: nonsense"


def test_lists_in_words(server):
    with kazoo(server) as client:
        client.create("/mine", ephemeral=True)
        client.get("/mine", watch=print)
        client.get_children("/", watch=print)
        session = f"0x{client.client_id[0]:x}"
        assert four_letter_word(server.port, b"wchc").decode() == f"{session}\n\t/\n\t/mine\n\n"
        assert four_letter_word(server.port, b"wchp").decode() == f"/\n\t{session}\n/mine\n\t{session}\n\n"
        dump = four_letter_word(server.port, b"dump").decode()
        assert f"Sessions with Ephemerals (1):\n{session}:\n\t/mine\nConnections dump:\n" in dump
        (date,) = set(re.findall(r"1 expire at (.* UTC \d+):", dump.partition("ephemeral")[0]))
        expiry = time.mktime(time.strptime(date, "%a %b %d %H:%M:%S UTC %Y")) - time.timezone
        assert 0 < expiry - time.time() < 60
        connection = next(line for line in four_letter_word(server.port, b"cons").decode().splitlines() if "sid=" in line)
        fields = dict(field.split("=") for field in re.search(r"\((.*)\)", connection)[1].split(","))
        assert fields["lop"] == "GETC" and fields["avglat"].isdigit()
        assert 1_700_000_000_000 < int(fields["est"]) < 4_000_000_000_000, "milliseconds since 1970"


@pytest.mark.smoke
def test_metrics(server):
    with kazoo(server) as client:
        for number in range(20):
            client.create(f"/{number}", b"x")
            client.get(f"/{number}")
        status, text = get(server.admin_port, "/metrics")
        assert status == 200
        families = {family.name: family for family in text_string_to_metric_families(text)}
        samples = {
            (sample.name, *sample.labels.items()): sample.value for family in families.values() for sample in family.samples
        }
        assert samples[("znode_count",)] == float(figures(server)["zk_znode_count"])
        for name in ("num_alive_connections", "avg_latency", "open_file_descriptor_count", "fsynctime_count", "uptime"):
            assert samples[(name,)] > 0, name
        for name in ("aviary_write_seconds", "aviary_read_seconds", "aviary_durable_write_seconds"):
            assert families[name].type == "histogram"
            counts = [sample.value for sample in families[name].samples if sample.name == f"{name}_bucket"]
            assert counts == sorted(counts) and counts[-1] == samples[(f"{name}_count",)] >= 20


@pytest.mark.smoke
def test_latencies_agree_with_those_that_a_client_measures(server):
    def seconds(call):
        started = time.monotonic()
        assert call().error == 0
        return time.monotonic() - started

    with Wire(server.port) as wire:
        wire.connect()
        assert four_letter_word(server.port, b"srst")
        # Large enough to take more than a millisecond, which is the unit of the percentiles.
        write = seconds(lambda: wire.multi(*[multi_create(f"/{number}") for number in range(5_000)]))
        reads = sum(seconds(lambda: wire.get("/0")) + seconds(lambda: wire.exists("/0")) for _ in range(10))
    lines = get(server.admin_port, "/metrics")[1].splitlines()
    samples = dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
    assert 0 < float(samples["aviary_read_seconds_sum"]) < reads
    assert 0 < float(samples["aviary_write_seconds_sum"]) < write
    assert 0 < float(samples['updatelatency{quantile="0.99"}']) < write * 1000
    text = re.sub("<[^>]*>", " ", get(server.admin_port, "/")[1])
    assert re.search(r"Read latency, p50 / p99\s+[1-9][\d.]* [µm]s / [1-9]", text)


def check_described(metrics: str):
    undescribed = [family.name for family in text_string_to_metric_families(metrics) if not family.documentation]
    assert undescribed == []


def test_metrics_have_help_and_counters_keep_their_names(server):
    text = get(server.admin_port, "/metrics")[1]
    check_described(text)
    for name in ("packets_received", "commit_count", "auth_failed_count", "process_cpu_seconds_total"):
        assert f"# TYPE {name} counter\n{name} " in text
    for name in ("znode_count", "watch_count", "scrub_findings"):
        assert f"# TYPE {name} gauge\n{name} " in text


def test_metrics_on_a_port_of_their_own(tmp_path):
    (port,) = free_ports(1)
    with Aviary(tmp_path) as server:
        server.settings |= {
            "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            "metricsProvider.httpPort": port,
        }
        server.start()
        assert "\nznode_count " in get(port, "/metrics")[1]


def test_probes_follow_the_cluster(tmp_path):
    """Not ready before the others are there, ready with them, not ready when they are gone; alive all the while."""
    ports = free_ports(3)
    with Cluster(tmp_path, 3) as cluster:
        for replica, port in zip(cluster, ports):
            replica.admin_port = port
            replica.settings |= {"admin.enableServer": "true", "admin.serverPort": port}
        first, *others = cluster
        first.launch()
        wait_until(lambda: "missing: 2, 3\n" in first.output, 20, "it says who is missing")
        assert get(first.admin_port, "/readyz")[0] == 503 and get(first.admin_port, "/livez") == (200, "ok\n")
        assert get(first.admin_port, "/commands/stat")[0] == 500
        cluster.start(*others)
        wait_until(lambda: get(first.admin_port, "/readyz")[0] == 200, 10, "it is ready")
        leader = cluster.leader()
        wait_until(lambda: figures(leader).get("zk_synced_followers") == "2", 10, "both follow")
        said = figures(leader)
        assert said["zk_quorum_size"] == "3" and said["zk_peer_state"] == "leading - broadcast"
        wait_until(lambda: int(figures(leader)["zk_leader_uptime"]) > 0, 10, "it has led for a tick")
        assert "zk_learners" not in figures(cluster.followers()[0])
        assert f"serverId={leader.number}\n" in four_letter_word(leader.port, b"conf").decode()
        assert f"server {leader.number} of 3, leader" in get(leader.admin_port, "/")[1]
        check_known(get(leader.admin_port, "/metrics")[1])
        check_described(get(leader.admin_port, "/metrics")[1])
        for replica in others:
            replica.kill()
        wait_until(lambda: get(first.admin_port, "/readyz")[0] == 503, 10, "nobody leads")
        assert get(first.admin_port, "/livez")[0] == 200


def check_known(metrics: str):
    """The dashboard and the alerts ask for nothing that there is not."""
    folder = pathlib.Path(__file__).parents[2] / "Tools" / "monitoring"
    dashboard = json.loads((folder / "dashboard.json").read_text())
    asked = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    asked += re.findall(r"expr: (.*)", (folder / "alerts.yml").read_text())
    names = {name for expression in asked for name in re.findall(r"([a-z_]+)\{", expression)} - {"up"}
    names -= {"certificate_seconds_left", "ca_certificate_seconds_left"}  # Only with TLS.
    assert len(names) > 20
    assert [name for name in sorted(names) if not re.search(rf"^{name}[ {{]", metrics, re.MULTILINE)] == []


@pytest.mark.smoke
def test_pages_show_text_as_text(server):
    name, data = "<script>alert('a')&%2F ü", b"</pre><b>bold</b>"
    with kazoo(server) as client:
        client.create(f"/{name}", data)
        client.create("/secret", b"hidden", acl=[make_digest_acl("somebody", "password", all=True)])
    status, text = get(server.admin_port, "/tree?path=/")
    assert status == 200 and "<script>" not in text and "&lt;script&gt;" in text
    (link,) = [link for link in re.findall(r'href="(/tree[^"]*)"', text) if "script" in link]
    status, text = get(server.admin_port, link)
    assert status == 200 and "&lt;/pre&gt;&lt;b&gt;bold&lt;/b&gt;" in text and "<b>" not in text
    status, text = get(server.admin_port, "/tree?path=/secret")
    assert status == 403 and "hidden" not in text
    assert get(server.admin_port, "/tree?path=/none")[0] == 404
    assert get(server.admin_port, "/tree?path=%zz")[0] == 400




def test_a_page_stops_listing_at_very_long_names(server):
    with kazoo(server) as client:
        for number in range(100):
            client.create(f"/long/{number:03}{'n' * 4_000}", makepath=True)
    status, text = get(server.admin_port, "/tree?path=/long")
    assert status == 200 and "Showing the first 33 of 100 children." in text


def test_pages_of_others_read_nothing(server):
    """A name of somebody else's that leads to this machine is no name of it."""
    assert get(server.admin_port, "/", {"Host": f"evil.example:{server.admin_port}"})[0] == 403
    assert get(server.admin_port, "/", {"Host": f"localhost:{server.admin_port}"})[0] == 200


def test_a_port_that_is_taken_is_no_reason_not_to_serve(server, tmp_path):
    with Aviary(tmp_path / "other") as other:
        other.settings |= {"admin.enableServer": "true", "admin.serverPort": server.admin_port}
        other.start()
        assert "cannot open the HTTP port" in other.output


def test_a_snapshot_for_whom_the_root_names(server, tmp_path):
    server.settings["aviary.rootOwnersAdminister"] = "true"
    server.stop()
    server.start()
    with kazoo(server) as client:
        client.create("/a", b"1")

        def ask(headers={}, path="/commands/snapshot"):
            request = urllib.request.Request(f"http://127.0.0.1:{server.admin_port}{path}", headers=headers)
            try:
                with urllib.request.urlopen(request, timeout=20) as answer:
                    return answer.status, answer.read(), answer.headers
            except urllib.error.HTTPError as error:
                return error.code, json.loads(error.read())["error"], error.headers

        admin = {"Authorization": "digest admin:secret"}
        assert ask()[:2] == (401, "Auth info is missing for the command")
        for wrong in ("digest", "Basic YTpi", "digest a b", "world anyone"):
            assert ask({"Authorization": wrong})[:2] == (401, "Not authenticated")
        # Anybody may do everything, but a snapshot holds what access lists protect elsewhere.
        assert ask(admin)[0] == 403
        client.set_acls("/", [make_digest_acl("admin", "secret", all=True), *OPEN_ACL_UNSAFE])
        assert ask({"Authorization": "digest admin:wrong"})[0] == 403
        # An address is no name.
        client.set_acls("/", [make_acl("ip", "127.0.0.0/8", all=True), *OPEN_ACL_UNSAFE])
        assert ask({"Authorization": "ip"})[0] == 403
        client.set_acls("/", [make_digest_acl("admin", "secret", all=True), *OPEN_ACL_UNSAFE])
        status, body, headers = ask(admin)
        assert status == 200 and int(headers["snapshot_size"]) == len(body)
        assert int(headers["last_zxid"], 16) == client.last_zxid
        status, body, headers = ask(admin, "/commands/snap?streaming=false")
        assert (status, json.loads(body)["error"]) == (200, None)
        file = tmp_path / "snapshot"
        file.write_bytes(ask(admin)[1])
    assert '"/a"' in aviaryctl("snapshot", "dump", file, "--json")


def test_audit_log(server):
    server.settings["audit.enable"] = "true"
    server.stop()
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        wire.auth("digest", b"anna:secret")
        wire.create("/a", b"1")
        wire.create("/a", b"1")
        wire.create("/a/s-", flags=EPHEMERAL_SEQUENTIAL)
        wire.set("/a", b"2")
        wire.set_acl("/a", [(31, "digest", "anna:x"), (1, "world", "anyone")])
        wire.multi(multi_create("/b"), multi_check("/b"), multi_delete("/b"))
        wire.multi(multi_create("/b"), multi_check("/missing"))
        wire.delete("/x\n user=root")
        # What is content if it cannot, and changed nothing.
        wire.call(Op.TRY_REMOVE, Writer().string("/missing").int32(-1).bytes)
        wire.call(Op.CREATE_IF_NOT_EXISTS, create_body("/a"))
        wire.call(Op.CREATE_IF_NOT_EXISTS, create_body("/c"))
        wire.create("/c/d")
        wire.call(Op.REMOVE_RECURSIVE, Writer().string("/c").int32(10).bytes)
        wire.get("/a")
        session = wire.session.session_id
        wire.close_session()
    server.stop()
    lines = [line.split(" audit ", 1)[1] for line in server.output.splitlines() if " audit " in line]
    who = f"session={session:#x} user=anna,127.0.0.1"
    assert lines == [
        "operation=serverStart result=success user=server",
        f"ip=127.0.0.1 operation=create result=success {who} znode=/a znode_type=persistent",
        f"ip=127.0.0.1 operation=create result=failure {who} znode=/a znode_type=persistent",
        f"ip=127.0.0.1 operation=create result=success {who} znode=/a/s-0000000000 znode_type=ephemeral_sequential",
        f"ip=127.0.0.1 operation=setData result=success {who} znode=/a",
        f"acl=digest:anna:x:rwcda,world:anyone:r ip=127.0.0.1 operation=setAcl result=success {who} znode=/a",
        f"ip=127.0.0.1 operation=create result=success {who} znode=/b znode_type=persistent",
        f"ip=127.0.0.1 operation=delete result=success {who} znode=/b",
        f"ip=127.0.0.1 operation=multiOperation result=failure {who}",
        f'ip=127.0.0.1 operation=delete result=failure {who} znode="/x\\n user=root"',
        f"ip=127.0.0.1 operation=create result=success {who} znode=/c znode_type=persistent",
        f"ip=127.0.0.1 operation=create result=success {who} znode=/c/d znode_type=persistent",
        f"ip=127.0.0.1 operation=delete result=success {who} znode=/c/d",
        f"ip=127.0.0.1 operation=delete result=success {who} znode=/c",
        "operation=ephemeralZNodeDeletionOnSessionCloseOrExpire result=success "
        f"session={session:#x} user=server znode=/a/s-0000000000",
        "operation=serverStop result=invoked user=server",
    ]


def test_quotas_in_figures(server):
    with kazoo(server) as client:
        for name, limits in (("a", b"count=5,bytes=-1=;byteHardLimit=100;countHardLimit=-1"), ('b "\u0301', b"")):
            client.create(f"/{name}", b"123")
            client.create(f"/zookeeper/quota/{name}/zookeeper_limits", limits, makepath=True)
            client.create(f"/zookeeper/quota/{name}/zookeeper_stats")
    found = figures(server)
    names = ("count_limit", "bytes_limit", "count_usage", "bytes_usage")
    assert [found[f"zk_a_quota_{name}_per_namespace"] for name in names] == ["5", "100", "1", "3"]
    families = {family.name: family for family in text_string_to_metric_families(get(server.admin_port, "/metrics")[1])}
    usage = families["quota_bytes_usage_per_namespace"].samples
    assert {sample.labels["key"]: sample.value for sample in usage} == {"a": 3, 'b "\u0301': 3}
    assert command(server, "monitor")["a_quota_count_limit_per_namespace"] == 5


def test_what_happens_to_many_clients_is_one_line(server):
    wires = [Wire(server.port) for _ in range(300)]
    for wire in wires:
        wire.connect()
    for wire in wires:
        wire.send(struct.pack(">i", -1))
    for wire in wires:
        assert wire.is_closed()
        wire.close()
    server.stop()
    lines = [line for line in server.output.splitlines() if "connection dropped" in line]
    counts = [int(match[1]) if (match := re.search(r"clients=(\d+)", line)) else 1 for line in lines]
    assert sum(counts) == 300 and len(lines) <= 30, lines
