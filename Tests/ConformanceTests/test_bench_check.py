"""`aviary-bench check`, and the other commands on running servers, whose znodes must stay as they were."""

import signal
import subprocess

import pytest
from kazoo.security import make_acl

from support.bench import BRIEF, figures, run_bench, started
from support.certificates import Keys
from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary, ZooKeeper, wait_until
from support.slow_disk import SlowDisks

pytestmark = pytest.mark.benchmark

CHECK = "check --seconds 0.2 --keys 100"
COORDINATION = (
    "coordination --children 20 --drained 20 --clients 12 --waiters 3 --items 10 --consumers 2 --rounds 1"
    " --seconds 0.01 --keys 16"
)


def contents(client, path="/"):
    data, stat = client.get(path)
    found = {path: (data, stat.mzxid)}
    for name in client.get_children(path):
        found |= contents(client, f"{path.rstrip('/')}/{name}")
    return found


@pytest.fixture
def running(tmp_path):
    with Aviary(tmp_path / "server") as server, kazoo(server.start()) as client:
        yield server, client


@pytest.mark.parametrize("delay, limit", [("sync", "disk"), ("link", "links")])
def test_an_added_delay_is_named_as_the_limit(tmp_path, delay, limit):
    document = run_bench(tmp_path, f"{CHECK} --replicas 3 --{delay}-delay-microseconds 40000 --report report")
    assert document["limits"]["writeLatency"] == limit
    assert len(figures(document, "p99")) == 18
    assert f"limited by the {limit}" in (tmp_path / "report/index.html").read_text()
    assert any(note.startswith("server version: Aviary 0.") for note in document["findings"]["notes"])
    assert not (tmp_path / ".aviary-bench").exists()


def test_a_cluster_with_host_names_tls_and_a_login_is_left_unchanged(tmp_path):
    keys = Keys(tmp_path / "tls")
    add_user = [Aviary.executable.parent / "aviaryctl", "user", "add", tmp_path / "users", "bench"]
    subprocess.run(add_user, input=b"a long secret\n", check=True)
    (tmp_path / "login").write_text("bench:a long secret\r\n")
    (tmp_path / "wrong").write_text("bench:another\n")
    settings = {"aviary.usersFile": tmp_path / "users", "enforce.auth.enabled": "true", "enforce.auth.schemes": "user"}
    with Cluster(tmp_path, 3, settings=settings) as cluster:
        for replica in cluster:
            keys.secure(replica, {"secureClientPortAddress": "127.0.0.1"})
        cluster.start()
        hosts = ",".join(f"localhost:{replica.secure_port}" for replica in cluster)
        secure = f"--tls {keys.app.parent} --login login"
        before = cluster.leader().figure("znode_count")
        document = run_bench(tmp_path, f"{CHECK} --server {hosts}/new --path /deep {secure}")
        assert len(figures(document, "disk sync")) == 3
        run_bench(tmp_path, f"{COORDINATION} --servers mine={hosts} {secure}")
        run_bench(tmp_path, f"cluster --servers mine={hosts} --workloads churn/2x2 --fresh-reads 6 {BRIEF} {secure}")
        cluster.wait_until_equal()
        assert cluster.leader().figure("global_sessions") == 0

        def refusal(options):
            return run_bench(tmp_path, f"{CHECK} --server {hosts} {options}", status=1)

        assert "requires authentication" in refusal(f"--tls {keys.app.parent}")
        assert "refused the login" in refusal(f"--tls {keys.app.parent} --login wrong")
        assert "--tls matches the port" in refusal("--login login")
        assert "TLS handshake" in refusal(f"--tls {Keys(tmp_path / 'other').trust}")
        cluster.wait_until_equal()
        assert cluster.leader().figure("znode_count") == before
        aviaryctl("certificates", keys.folder, "--revoke", "server-1")
        assert "revoked" in refusal(secure)


def test_zookeeper_without_mntr_is_left_unchanged(tmp_path):
    with ZooKeeper(tmp_path / "server") as server:
        server.settings |= {"4lw.commands.whitelist": "ruok,srvr", "extendedTypesEnabled": "false"}
        with kazoo(server.start()) as client:
            client.create("/bench/d00000/k00000000", b"mine", makepath=True)
            client.create("/empty")
            before = contents(client)
            document = run_bench(tmp_path, f"{CHECK} --server {server.hosts} --path /empty --saturate")
            assert all(document["limits"].values()) and not figures(document, "disk sync")
            run_bench(tmp_path, f"{COORDINATION} --servers mine={server.hosts}")
            run_bench(tmp_path, f"cluster --servers mine={server.hosts} --workloads set/1x2 --depth 1 {BRIEF}")
            assert contents(client) == before


def test_a_running_server_gets_a_light_load(tmp_path, running):
    server, _ = running
    rates = figures(run_bench(tmp_path, f"{CHECK} --server [::ffff:127.0.0.1]:{server.port}"), "rate")
    assert max(rate for (case, _), rate in rates.items() if not case.startswith("locks")) < 4100


def test_a_short_step_notices_a_server_that_falls_behind(tmp_path):
    with Aviary(tmp_path / "server") as server:
        disks = SlowDisks(tmp_path, [server])
        server.start()
        disks.set_sync_time(0.15)
        limits = run_bench(tmp_path, f"{CHECK} --seconds 0.4 --server {server.hosts}")["limits"]
        assert limits["writes"] and limits["writeLatency"] == "disk"


def test_a_rate_limit_is_named_as_the_limit(tmp_path):
    with Aviary(tmp_path / "server") as server:
        server.settings["aviary.rateLimit.address.requests"] = "600"
        limits = run_bench(tmp_path, f"{CHECK} --seconds 1 --server {server.start().hosts}")["limits"]
        assert limits["reads"] == "rate-limit"


@pytest.mark.parametrize("line, number", [
    ("check --seconds 1000 --server ", signal.SIGINT),
    ("check --seconds 1000 --saturate --server ", signal.SIGTERM),
    ("server --workloads create/4x8 --seconds 1000 --warm-up-seconds 0 --servers mine=", signal.SIGINT),
    ("coordination recipes --waiters 5 --seconds 60 --servers mine=", signal.SIGTERM),
])
def test_an_interrupted_run_leaves_nothing(tmp_path, running, line, number):
    server, client = running
    before = contents(client)
    with started(tmp_path, line + server.hosts) as process:
        wait_until(lambda: server.figure("packets_received") > 3000, 60, "the load", pause=0.1)
        # Like tee, which ends at Ctrl-C too.
        process.stderr.close()
        process.send_signal(number)
        assert process.wait(120) == -number
    assert contents(client) == before
    assert server.figure("global_sessions") == 1


def test_an_interrupted_check_removes_its_own_server(tmp_path):
    with started(tmp_path, "check --keys 100 --seconds 1000") as process:
        assert any("single requests" in line for line in process.stderr)
        process.terminate()
        assert process.wait(120) == -signal.SIGTERM
    assert not list(tmp_path.iterdir())


def test_another_clients_znode_in_the_workspace_is_kept(tmp_path, running):
    server, client = running
    with started(tmp_path, f"check --seconds 1000 --server {server.hosts}") as process:
        assert any("single requests" in line for line in process.stderr)
        (root,) = [f"/{name}" for name in client.get_children("/") if name != "zookeeper"]
        client.create(f"{root}/bench/precious")
        process.terminate()
        assert f'did not create "{root}/bench/precious"' in process.communicate(timeout=120)[1]
    assert list(contents(client, root)) == [root, f"{root}/bench", f"{root}/bench/precious"]


def test_a_failed_cleanup_has_its_own_exit_code(tmp_path, running):
    server, client = running
    client.create("/tests", acl=[make_acl("world", "anyone", read=True, create=True)])
    errors = run_bench(tmp_path, f"{CHECK} --server {server.hosts} --path /tests --report report", status=4)
    (left,) = client.get_children("/tests")
    assert f"deleting /tests/{left} needs a login" in errors
    assert client.get_children(f"/tests/{left}") == []
    assert (tmp_path / "report/index.html").exists()


@pytest.mark.parametrize("line", [
    f"{CHECK} --server ",
    f"server --workloads clickhouse/1x2 {BRIEF} --servers mine=",
    f"server --workloads create/1x2 {BRIEF} --servers mine=",
    f"{COORDINATION} --servers mine=",
])
def test_a_quota_refusal_names_the_quota(tmp_path, line):
    with Aviary(tmp_path / "server") as server:
        server.settings["enforceQuota"] = "true"
        with kazoo(server.start()) as client:
            client.create("/tests")
            client.create("/zookeeper/quota/tests/zookeeper_limits", b"count=-1,countHardLimit=20", makepath=True)
            client.create("/zookeeper/quota/tests/zookeeper_stats", b"count=0,bytes=0")
            errors = run_bench(tmp_path, f"{line}{server.hosts} --path /tests", status=1)
            assert "a quota is exceeded" in errors and "wrong reply" not in errors
            assert client.get_children("/tests") == []


def test_a_new_ancestor_with_another_clients_data_is_kept(tmp_path, running):
    server, client = running
    with started(tmp_path, f"check --seconds 1000 --server {server.hosts} --path /app/tests") as process:
        assert any("single requests" in line for line in process.stderr)
        stat = client.set("/app", b"mine")
        process.terminate()
        assert "warning" not in process.communicate(timeout=120)[1]
    assert contents(client, "/app") == {"/app": (b"mine", stat.mzxid)}


def test_the_timeout_applies_to_the_clients_of_a_lock(tmp_path, running):
    server, _ = running
    line = f"coordination recipes --waiters 3 --keys 16 --seconds 60 --timeout 3 --servers mine={server.hosts}"
    with started(tmp_path, line) as process:
        wait_until(lambda: server.figure("ephemerals_count") > 0, 60, "the lock", pause=0.1)
        server.pause()
        try:
            assert "no reply for 3 seconds" in process.communicate(timeout=60)[1]
        finally:
            server.resume()


def test_the_cleanup_survives_the_loss_of_the_leader(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        leader = cluster.start().leader()
        followers = [replica for replica in cluster if replica is not leader]
        line = f"check --seconds 1000 --server {cluster.hosts(leader, *followers)}"
        with started(tmp_path, line) as process:
            assert any("single requests" in line for line in process.stderr)
            leader.kill()
            assert process.wait(120) == 1
        with kazoo(followers[0]) as client:
            assert client.get_children("/") == ["zookeeper"]


def test_a_workload_file_shapes_the_tree_and_checks_its_values(tmp_path, running):
    server, client = running
    (tmp_path / "my.workload").write_text("get = 1\nznodes = 50\ndepth = 4\nchildren = 20\nvalue-bytes = 64-256\n")
    line = f"server --servers mine={server.hosts} --workloads my.workload/1x8 {BRIEF} --seconds 1000"
    with started(tmp_path, line) as process:

        def keys():
            found = {path: data for path, (data, _) in contents(client).items() if "/x/d0" in path and "/k" in path}
            return found if len(found) == 50 else None

        values = wait_until(keys, 60, "the tree")
        assert [sum(f"/d0000{number}/" in path for path in values) for number in range(3)] == [20, 20, 10]
        assert 64 <= min(map(len, values.values())) < max(map(len, values.values())) <= 256
        client.set(min(values), b"x" * 100)
        assert "k00000000: the reply has the wrong content" in process.communicate(timeout=120)[1]
    assert client.get_children("/") == ["zookeeper"]
