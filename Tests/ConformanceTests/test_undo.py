"""Finding out who changed a subtree, and restoring it while the cluster serves."""

import concurrent.futures
import json
import threading

import pytest
from kazoo.exceptions import NotEmptyError
from kazoo.security import make_acl, make_digest_acl

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_lines, znodes
from support.server import Aviary, wait_until
from support.wire import CONTAINER, Op, Wire

ALICE = [("digest", "alice:secret")]
ONLY_ALICE_WRITES = [make_digest_acl("alice", "secret", all=True), make_acl("world", "anyone", read=True)]
RESTORED_FIELDS = ("data", "data_base64", "acl", "container", "ttl_ms", "children", "cversion")


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        own.settings |= {"aviary.archiveDir": tmp_path / "archive", "audit.enable": "true"}
        yield own.start()


@pytest.fixture
def login(tmp_path):
    file = tmp_path / "login"
    file.touch(0o600)
    file.write_text("alice:secret")
    return ("--login", file)


def contents(source, root: str, *arguments) -> dict:
    found = znodes(source, root, *arguments)
    return {path.removeprefix(root): [znode.get(name) for name in RESTORED_FIELDS] for path, znode in found.items()}


def restore(server, *arguments, status=0) -> str:
    return aviaryctl("restore-subtree", *arguments, "-s", server.hosts, status=status)


@pytest.mark.smoke
def test_the_log_tells_who_did_it_and_whether_it_worked(server, tmp_path):
    with kazoo(server, auth_data=ALICE) as client:
        client.create("/a/b", makepath=True)
        with pytest.raises(NotEmptyError):
            client.delete("/a")
        refused = client.last_zxid
        aviaryctl("snapshot", server.data)
        with client.transaction() as transaction:
            transaction.delete("/a/b")
        who = [hex(client.client_id[0]), "127.0.0.1", ["digest:alice"]]
        expected = [[refused, "has children", *who], [client.last_zxid, "ok", *who]]

    def deletes(source):
        lines = aviaryctl_lines("log", "dump", source, "--operation", "delete")
        return [[line[name] for name in ("zxid", "result", "session", "address", "identities")] for line in lines]

    assert deletes(server.data) == expected
    server.stop()
    assert deletes(server.data) == deletes(tmp_path / "archive") == expected
    text = aviaryctl("log", "tail", server.data, "--path", "/a/b", "-n", 1)
    assert "ok  from 127.0.0.1  as digest:alice\n" in text and "searched the log from 20" in text
    difference = aviaryctl("snapshot", "diff", server.data, server.data, "--to-zxid", refused, status=1)
    assert "- /a/b" in difference


@pytest.mark.smoke
def test_every_source_restores_data_acls_types_and_counters(server, tmp_path, login):
    with kazoo(server, auth_data=ALICE) as client, Wire(server.port) as wire:
        wire.connect(timeout=40_000)
        client.create("/app", b"\xff\x00")
        client.create("/app/private", None, acl=ONLY_ALICE_WRITES)
        client.create("/app/private/large", b"x" * 300_000)
        client.create("/application")
        assert not wire.create_ttl("/app/ttl", 3_600_000).error
        assert not wire.create("/app/queue", flags=CONTAINER, op=Op.CREATE_CONTAINER).error
        for name in [client.create("/app/queue/n-", sequence=True) for _ in range(5)][2:]:
            client.delete(name)
        client.create("/app/lock", ephemeral=True)
        zxid = client.last_zxid
        aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
        (tmp_path / "dump").write_text("\n".join(map(json.dumps, znodes(server.data).values())))
        client.delete("/app/lock")
        expected = contents(server.data, "/app")
        client.delete("/app", recursive=True)
        assert "before its deletion" in restore(server, server.data, "/app", status=66)

        created = threading.Event()
        assert "+ /app/ttl" in restore(server, server.data, "/app", "--to-zxid", zxid, "--dry-run")
        assert not client.exists("/app", lambda _: created.set())
        # An ACL stops the first attempt halfway, and the second one continues.
        assert "incomplete" in restore(server, server.data, "/app", "--to-zxid", zxid, status=1)
        assert created.wait(30) and not client.exists("/app/private/large")
        restore(server, server.data, "/app", "--to-zxid", zxid, *login)
        assert "0 created" in restore(server, server.data, "/app", "--to-zxid", zxid, *login)
        for name in ("backup", "dump"):
            restore(server, tmp_path / name, "/app", "--into", f"/{name}", *login)
        for root in ("/app", "/backup", "/dump"):
            assert contents(server.data, root) == expected
            assert client.create(f"{root}/queue/n-", sequence=True).endswith("05")
        assert sorted(client.get_children("/")) == ["app", "application", "backup", "dump", "zookeeper"]
        server.wait_for_output(r"alice.*/dump/ttl")


def test_conflicts_follow_the_policy(server, login):
    with kazoo(server, auth_data=ALICE) as client:
        for name in ("changed", "gone", "taken/child"):
            client.create(f"/app/{name}", b"old", makepath=True)
        source = (server.data, "/app", "--to-zxid", client.last_zxid, *login)
        client.set("/app/changed", b"new")
        client.set_acls("/app/changed", ONLY_ALICE_WRITES)
        client.delete("/app/gone")
        client.delete("/app/taken", recursive=True)
        client.create("/app/taken", b"mine", ephemeral=True)
        client.create("/app/added")
        assert "~ /app/changed  data, access" in restore(server, *source, status=1)
        assert not client.exists("/app/gone")
        assert "1 created, 0 overwritten, 3 kept" in restore(server, *source, "--on-conflict", "keep")
        assert client.get("/app/changed")[0] == b"new" and client.get("/app/gone")[0] == b"old"
        assert "0 created, 1 overwritten, 2 kept" in restore(server, *source, "--on-conflict", "overwrite")
        assert client.get("/app/changed")[0] == b"old" and len(client.get_acls("/app/changed")[0]) == 1
        assert client.exists("/app/added") and client.get("/app/taken")[0] == b"mine"


@pytest.mark.parametrize("count", [2_000, pytest.param(100_000, marks=pytest.mark.campaign)])
def test_the_drill(tmp_path, login, count):
    """The steps of the manual, on three servers that each have a writing client."""
    done = threading.Event()

    def write(replica) -> int:
        # This client does not reconnect, so a lost connection fails the test.
        with Wire(replica.port, seconds=60) as wire:
            wire.connect(timeout=40_000)
            written = 0
            while not done.wait(0.01):
                assert not wire.create(f"/load/{replica.number}-{written}").error
                written += 1
            return written

    with Cluster(tmp_path, 3) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
        cluster.start()
        server = cluster.followers()[0]
        with kazoo(server, timeout=40) as client:
            client.create("/load")
            client.create("/config")
            for group in range(count // 500):
                with client.transaction() as transaction:
                    transaction.create(f"/config/{group}")
                    for number in range(499):
                        transaction.create(f"/config/{group}/{number}", b"%d" % (group * number))
            aviaryctl("snapshot", server.data, "--to", tmp_path / "before")
            writers = [pool.submit(write, replica) for replica in cluster]
            try:
                assert f"{count + 1} znodes deleted" in aviaryctl("rm", "-r", "/config", "-s", server.hosts, *login)
                dump = ("log", "dump", server.data, "--path", "/config", "--operation", "delete")
                # A follower can answer before its own files have the write.
                deletes = wait_until(
                    lambda: [line for line in aviaryctl_lines(*dump) if line["result"] == "ok"], 30, "the delete"
                )
                first = deletes[0]
                assert first["identities"] == ["digest:alice"] and first["time_ms"] > client.exists("/load").ctime
                restore(server, server.data, "/config", "--to-zxid", first["zxid"] - 1)
            finally:
                done.set()
            written = sum(writer.result() for writer in writers)
            client.sync("/")
            assert client.exists("/load").numChildren == written > 0
        aviaryctl("snapshot", server.data, "--to", tmp_path / "after")
    assert contents(tmp_path / "after", "/config") == contents(tmp_path / "before", "/config")


def test_undoing_a_delete_finds_the_latest_successful_run(server):
    with kazoo(server, auth_data=ALICE) as client, kazoo(server) as other:
        client.create("/config/a", b"stale", makepath=True)
        client.delete("/config/a")
        for name in "abc":
            client.create(f"/config/{name}", b"current")
        with pytest.raises(NotEmptyError):
            client.delete("/config")
        client.delete("/config/a")
        other.create("/unrelated")
        client.delete("/config", recursive=True)
        for _ in range(6):
            with other.Lock("/locks"):
                pass
        said = restore(server, server.data, "/config", "--undo-delete", "--dry-run")
        assert "undoing 4 deletes, the last of /config, at " in said and "from 127.0.0.1 as digest:alice" in said
        assert "not undoing the earlier delete of /config/a" in said
        latest = ("--undo-delete",)
        assert "+ /config/a" in restore(server, server.data, "/config", *latest, "--dry-run")
        assert not client.exists("/config")
        restore(server, server.data, "/config", *latest)
        assert [client.get(f"/config/{name}")[0] for name in "abc"] == [b"current"] * 3
    assert "no successful delete" in restore(server, server.data, "/unrelated", "--undo-delete", status=66)


def test_all_commands_refuse_a_final_slash(server):
    remote = ["-s", server.hosts]
    aviaryctl("create", "/config", *remote)
    for command in (
        ["log", "dump", server.data, "--path", "/config/"],
        ["store", "ls", server.data, "/config/"],
        ["snapshot", "diff", server.data, server.data, "--path", "/config/"],
        ["restore-subtree", server.data, "/config/", *remote],
        ["get", "/config/", *remote],
        ["rm", "-r", "/config/", *remote],
    ):
        assert 'the path ends in "/"' in aviaryctl(*command, status=(64, 66))
