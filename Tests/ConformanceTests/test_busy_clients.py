"""aviaryctl top, session and log-level, and the log of sessions and slow requests."""

import re
import urllib.request

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, aviaryctl_lines
from support.jute import Writer
from support.server import free_port
from support.wire import EPHEMERAL, Wire, multi_create, multi_get, multi_set

ADMINISTER = 7001
OWN = [(31, "auth", "")]


def connect(server, login=None, source=None):
    wire = Wire(server.port, seconds=60, source=source)
    wire.connect(timeout=40_000)
    if login:
        assert wire.auth("digest", login).error == 0
    return wire


def name(wire):
    return hex(wire.session.session_id % 2**64)


def own_the_root(server, folder):
    """Returns the options with which aviaryctl authenticates as the owner."""
    with connect(server, b"owner:secret") as owner:
        assert owner.set_acl("/", [*OWN, (15, "world", "anyone")]).error == 0
        owner.close_session()
    (folder / "login").write_text("owner:secret\n")
    (folder / "login").chmod(0o600)
    return ["--login", folder / "login"]


def test_top_tells_large_requests_from_frequent_ones(server):
    with connect(server.start(), b"reader:a", "127.0.0.2") as large, connect(server, b"writer:b") as frequent:
        large.create("/large", bytes(900_000))
        frequent.create("/small")
        frequent.submit_together(*[multi_set("/small", b"")] * 3000)
        assert {frequent.receive().error for _ in range(3000)} == {0}
        for watch in (False, True):
            large.get("/large", watch)
    tops = {by: aviaryctl_json("top", server.data, "--by", by, "--limit", 1) for by in ("bytes", "requests", "time")}

    def names(by):
        tables = ("sessions", "users", "addresses", "paths")
        return [row["name"].split()[0] for table in tables for row in tops[by][table]]

    assert names("bytes") == [name(large), "digest:reader", "127.0.0.2", "/large"]
    assert names("requests") == names("time") == [name(frequent), "digest:writer", "127.0.0.1", "/small"]
    assert (tops["bytes"]["paths"][0]["requests"], tops["bytes"]["paths"][0]["bytes"] // 1000) == (3, 2700)
    assert 1500 < tops["requests"]["paths"][0]["requests"] < 3200


def test_a_large_read_keeps_its_path_when_later_replies_are_ready_first(server):
    with connect(server.start()) as wire:
        wire.create("/d")
        wire.multi(*(multi_create(f"/d/{number}") for number in range(5000)))
        reads = multi_get("/d", op=8), multi_get("/d/1")
        wire.submit_together(multi_set("/", b""), *reads, multi_set("/d/2", bytes(20_000)))
        assert [wire.receive().error for _ in range(4)] == [0] * 4
    rows = aviaryctl_json("top", server.data, "--by", "bytes", "--limit", 3)["paths"]
    assert [row["name"] for row in rows] == ["/d/0", "/d", "/d/2"]


def test_names_stay_text_and_secrets_stay_hidden(server):
    port = free_port()
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": port}
    with connect(server.start(), b"barepassword") as wire:
        wire.auth("digest", b"mallory\x1b[2J\nfailure x:pw")
        wire.create("/<script>")
        wire.create("/closed", acl=OWN)
        wire.multi(multi_create("/gone", acl=OWN), multi_create("/gone/secret"))
        assert wire.delete("/gone/secret").error == wire.delete("/gone").error == 0
        wire.get(b"/\x1b\r\n\n" + b"\xff" * 1000)
        text = aviaryctl("top", server.data) + aviaryctl("session", "list", server.data)
    assert "/closed" in text and "mallory" in text and "\x1b" not in text and "barepassword" not in text
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/?by=bytes") as response:
        page = response.read().decode()
    assert name(wire) in page and "/&lt;script&gt;" in page
    assert not re.search("<script>|/closed|secret|mallory|barepassword", page)


def test_only_administrators_are_served_on_the_client_port(server, tmp_path):
    server.settings["aviary.rootOwnersAdminister"] = "true"
    with connect(server.start()) as victim:
        commands = [["top"], ["log-level", "--set", "debug"], ["session", "list"], ["session", "expire", name(victim)]]
        for command in commands:
            assert "not authorized" in aviaryctl(*command, "-s", server.hosts, status=1)
        login = own_the_root(server, tmp_path)
        request = Writer().string("aviary-control 1\ncommand log-level\n\n").bytes
        with connect(server, b"owner:wrong") as other, connect(server, b"owner:secret") as owner:
            assert other.call(ADMINISTER, request).error == -102
            assert owner.call(ADMINISTER, request).rest == b"\0\0\0\x26aviary-control 1\nserver 0\nlevel info\n\n"
            assert owner.call(ADMINISTER, Writer().string("nonsense").bytes).error == -5
            snapshot = Writer().string("aviary-control 1\ncommand snapshot\n\n").bytes
            assert owner.call(ADMINISTER, snapshot).error == -102
        assert victim.ping().error == 0
        for command in commands:
            aviaryctl(*command, "-s", server.hosts, *login)
        assert victim.is_closed()
    assert re.search('session expiry requested by="digest:owner at', server.output)


def test_zookeeper_lacks_the_commands(oracle):
    assert "does not support this command" in aviaryctl("top", "-s", oracle.hosts, status=1)


def test_any_server_lists_and_expires_any_session(tmp_path):
    with Cluster(tmp_path, 3, settings={"aviary.rootOwnersAdminister": "true"}) as cluster:
        cluster.start()
        leader, (one, two) = cluster.leader(), cluster.followers()
        everywhere = ["-s", ",".join(server.hosts for server in cluster), *own_the_root(leader, tmp_path)]
        for home, asked in [(one, two), (two, leader), (leader, one)]:
            with connect(home, b"app:a") as wire, connect(asked) as observer:
                wire.create("/lock", flags=EPHEMERAL)
                cluster.wait_until_equal()
                listed = {row["session"]: row for row in aviaryctl_lines("session", "list", asked.data)}[name(wire)]
                assert listed == {"session": name(wire), "server": home.number, "timeout_ms": 40_000, "ephemerals": 1}
                shown = aviaryctl_json("session", "show", name(wire), *everywhere)
                assert (shown["users"], shown["ephemeral_paths"]) == ("digest:app", ["/lock"])
                assert aviaryctl("session", "expire", name(wire), asked.data) == f"session {name(wire)} expired\n"
                assert observer.exists("/lock").error == -101 and wire.is_closed()
            with Wire(home.port) as again:
                assert again.attach(wire.session).timeout == 0
            for server in cluster:
                server.wait_for_output(f"session expired server={home.number} session={name(wire)}")
        for command in ("show", "expire"):
            assert "does not exist" in aviaryctl("session", command, name(wire), one.data, status=66)
        two.kill()
        assert len(aviaryctl_lines("top", *everywhere, "--timeout", 2, status=69)) == 2
        leader.kill()
        assert "did not expire" in aviaryctl("session", "expire", name(observer), one.data, "--timeout", 0.3, status=69)


def test_many_sessions_are_listed_but_few_are_logged(server):
    server.start()
    names = set()
    for _ in range(230):
        with connect(server) as wire:
            names.add(name(wire))
    assert names <= {line.split()[0] for line in aviaryctl("session", "list", server.data).splitlines()}
    assert server.output.count("session opened") == 20


def test_slow_requests_are_logged(server):
    server.settings |= {"aviary.slowRequestMilliseconds": 1}
    with connect(server.start(), b"app:a") as wire:
        wire.multi(*(multi_create(f"/n{number}") for number in range(10_000)))
        server.wait_for_output(f"operation=MULT path=/n0 session={name(wire)} user=digest:app")
    assert server.figure("slow_requests") >= 1


def test_the_log_level_changes_at_run_time_but_not_for_the_audit_log(server):
    server.settings["audit.enable"] = "true"
    assert aviaryctl("log-level", server.start().data) == "server 0: info\n"
    for level in ("error", "debug"):
        assert aviaryctl_json("log-level", server.data, "--set", level)["level"] == level
        with connect(server) as wire:
            wire.create(f"/{level}")
        server.wait_for_output(f"znode=/{level}")
        assert bool(re.search(f"session opened .*{name(wire)}", server.output)) == (level == "debug")
    aviaryctl("log-level", server.data, "--set", "loud", status=64)
