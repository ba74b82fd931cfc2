"""The change feed through `aviaryctl watch --from`, and the results that `log dump` takes from the same journal."""

import collections
import contextlib
import hashlib
import json
import random
import shutil
import subprocess
import threading

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_lines, znodes
from support.jute import Writer
from support.server import Aviary, wait_until
from support.wire import Wire, multi_check, multi_create, multi_delete, multi_set

FEED = {"aviary.feedRetentionMinutes": 60}
EPHEMERAL, SEQUENTIAL, CHANGE_PAGE, BAD_ARGUMENTS = 1, 2, 7010, -8


@contextlib.contextmanager
def feed(hosts: str, zxid: int, *options):
    """Yields the transactions that a consumer prints, and then kills it."""
    words = [Aviary.find().with_name("aviaryctl"), "watch", "-s", hosts, "--from", zxid, "--json", *options]
    with subprocess.Popen(list(map(str, words)), stdout=subprocess.PIPE) as consumer:
        (deadline := threading.Timer(60, consumer.kill)).start()
        try:
            yield (transaction for transaction in map(json.loads, consumer.stdout) if transaction["changes"])
        finally:
            deadline.cancel()
            consumer.kill()


def changes(transaction: dict) -> list[tuple]:
    return [(change["change"], change["path"], change.get("data")) for change in transaction["changes"]]


def connect(server) -> Wire:
    wire = Wire(server.port, seconds=30)
    wire.connect(timeout=40_000)
    return wire


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        own.settings |= FEED
        yield own


@pytest.mark.smoke
def test_transactions_are_whole_and_survive_a_crash(server):
    names = [f"/e{number}" for number in range(5_000)]
    with connect(server.start()) as wire:
        wire.create("/app")
        wire.multi(multi_create("/app/failed"), multi_check("/absent"))
        wire.multi(multi_create("/app/n", b"1", flags=SEQUENTIAL), multi_create("/apple"), multi_set("/app", None))
        wire.multi(*(multi_create(f"/app{name}", b"x", flags=EPHEMERAL) for name in names))
        wire.close_session()
    aviaryctl("snapshot", server.data)
    with feed(f"{server.hosts}/app", 0) as transactions:
        assert changes(next(transactions)) == [("created", "/", "")]
        assert changes(next(transactions)) == [("created", "/n0000000000", "1"), ("dataChanged", "/", None)]
        assert changes(next(transactions)) == [("created", name, "x") for name in names]
        assert changes(next(transactions)) == [("deleted", name, None) for name in names]
        for value in "ab":
            with connect(server) as wire:
                wire.set("/app", value.encode())
            server.kill()
            server.start()
            assert changes(next(transactions)) == [("dataChanged", "/", value)]


def test_a_position_resumes_after_a_restart_and_is_refused_after_a_wipe(server):
    def fill():
        with connect(server.start()) as wire:
            for name in "abc":
                wire.create(f"/{name}")

    fill()
    with feed(server.hosts, 0) as transactions:
        position = next(transactions)["position"]
    server.kill()
    with feed(server.start().hosts, position) as transactions:
        assert changes(next(transactions)) == [("created", "/b", "")]
    server.kill()
    shutil.rmtree(server.data)
    fill()
    assert "another history" in aviaryctl("watch", "-s", server.hosts, "--from", position, status=1)
    assert "--from" in aviaryctl("watch", "-s", server.hosts, "--from", position[:-1], status=64)


def test_acls_apply(server, tmp_path):
    owner = [(31, "auth", "")]
    with connect(server.start()) as wire:
        wire.auth("digest", b"app:secret")
        wire.create("/s", b"0", acl=owner + [(1, "digest", f"user{number}:hash") for number in range(20)])
        wire.multi(multi_set("/s", b"1"), multi_create("/open"), multi_set("/s", b"2"))
        wire.set_acl("/s", [*owner, (1, "world", "anyone")])
    with feed(server.hosts, 0) as transactions:
        assert changes(next(transactions)) == [("created", "/open", "")]
        assert next(transactions)["changes"] == [{"change": "accessChanged", "path": "/s", "version": 2, "aversion": 1}]
    (login := tmp_path / "login").write_text("app:secret")
    login.chmod(0o600)
    with feed(server.hosts, 0, "/s", "--login", login) as transactions:
        assert len(next(transactions)["changes"][0]["acl"]) == 21
        assert [data for *_, data in changes(next(transactions))] == ["1", "2"]


def test_a_later_acl_hides_earlier_values(server):
    owner = [(31, "auth", "")]
    with connect(server.start()) as wire:
        wire.auth("digest", b"app:secret")
        for path in ("/closed", "/deleted", "/replaced", "/open"):
            wire.create(path, b"first")
        for path in ("/closed", "/deleted", "/replaced"):
            wire.set_acl(path, owner)
        wire.multi(multi_delete("/deleted"), multi_delete("/replaced"), multi_create("/replaced", b"second"))
    # Later runs find the ACLs in the journal's files.
    for number in range(3):
        with feed(server.hosts, 0) as transactions:
            found = changes(next(transactions)) + changes(next(transactions))
        assert found == [("created", "/open", "first"), ("created", "/replaced", "second")]
        with connect(server) as wire:
            wire.create(f"/{number}")
        assert server.stop() == 0
        server.start()


def test_retention_by_size_and_refusals(server, shared):
    server.settings["aviary.feedRetentionMegabytes"] = 1
    with connect(server.start()) as wire:
        zxids = [wire.create(f"/{number}", random.Random(number).randbytes(100_000)).zxid for number in range(40)]
        for body in (b"", Writer().string("relative").int64(0).int32(0).bytes):
            assert wire.call(CHANGE_PAGE, body).error == BAD_ARGUMENTS
    aviaryctl("snapshot", server.data)
    assert sum(file.stat().st_size for file in server.data.glob("journal/*")) <= 1 << 20
    with feed(server.hosts, zxids[-5]) as transactions:
        assert [next(transactions)["zxid"] for _ in range(4)] == zxids[-4:]
    assert "the feed begins after" in aviaryctl("watch", "-s", server.hosts, "--from", 0, status=1)
    assert server.figure("feed_positions_too_old") == 1 and zxids[0] < server.figure("feed_oldest_zxid") <= zxids[-5]
    assert server.figure("feed_sent_bytes") > 400_000 and 0 < server.figure("journal_bytes") <= 1 << 20
    assert "the newest zxid is" in aviaryctl("watch", "-s", server.hosts, "--from", 1 << 40, status=64)
    assert "feedRetentionMinutes" in aviaryctl("watch", "-s", shared.hosts, "--from", 0, status=1)


def test_log_dump_has_results_that_no_replay_can_reach(tmp_path):
    aviaryctl("import", "-", tmp_path / "data", input='{"path": "/a/b"}')
    with Aviary(tmp_path) as server, connect(server.start()) as wire:
        replies = [wire.delete("/a"), wire.multi(multi_delete("/a")), wire.delete("/a/b")]
        aviaryctl("snapshot", server.data)
        for old in sorted(server.data.glob("snapshots/*"))[:-1]:
            old.unlink()
        lines = aviaryctl_lines("log", "dump", server.data, "--path", "/a")
        assert [line["zxid"] for line in lines] == [reply.zxid for reply in replies]
        assert lines[0]["result"] == lines[1]["result"] != lines[2]["result"]
        shutil.rmtree(server.data / "journal")
        assert "3 requests have no result" in aviaryctl("log", "dump", server.data)


def write_some(server, generator: random.Random) -> int:
    """Returns the zxid of the last write, which always succeeds."""
    with connect(server) as wire:
        for _ in range(3):
            path, value = f"/t/{generator.randrange(30)}", b"%d" % generator.getrandbits(32)
            create = multi_create(path, value, flags=generator.choice([0, 0, EPHEMERAL]))
            wire.multi(multi_set("/t", value), generator.choice([create, multi_set(path, value), multi_delete(path)]))
        wire.close_session()
    with connect(server) as wire:
        return wire.set("/t", b"end").zxid


def apply(transaction: dict, copy: dict):
    for change in transaction["changes"]:
        zxid, time_ms = transaction["zxid"], transaction["time_ms"]
        znode = copy.pop(change["path"], {"version": -1, "czxid": zxid, "ctime_ms": time_ms})
        assert (znode["version"] == -1) == (change["change"] == "created")
        if change["change"] != "deleted":
            assert change["version"] == znode["version"] + 1
            copy[change["path"]] = znode | change | {"mzxid": zxid, "mtime_ms": time_ms}


def digest(tree: dict) -> str:
    """Covers every field that the feed reports. The store's own digest also includes internal znode IDs."""
    fields = "data", "version", "aversion", "czxid", "mzxid", "ctime_ms", "mtime_ms"
    rows = [(path, [tree[path][name] for name in fields]) for path in sorted(tree)]
    return hashlib.sha256(repr(rows).encode()).hexdigest()


def test_a_killed_consumer_rebuilds_the_tree(server, tmp_path, request, report):
    """The consumer never loads the tree again, so it must find the changes that a wiped server lacks elsewhere."""
    kills, generator = request.config.getoption("--feed-kills"), random.Random(request.config.getoption("--seed") or 1)
    aviaryctl("create", "/seed", "-s", server.start().hosts)
    aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
    copy, faults, period = {}, collections.Counter(), max(kills // 20, 10)
    with Cluster(tmp_path, 3, settings=FEED) as cluster:
        # A restored cluster has no log from the first slot, so a wiped server needs a snapshot.
        for replica in cluster:
            aviaryctl("restore", tmp_path / "backup", replica.data)
        cluster.start()
        with connect(cluster.leader()) as wire:
            position = wire.create("/t").zxid - 1
        for kill in range(1, kills + 1):
            newest = write_some(cluster[generator.randint(1, 3)], generator)
            hosts = cluster.hosts(*cluster)
            if kill % period == 0:
                (leader := cluster.leader()).kill()
                cluster.leader()
                if kill // period % 2:
                    shutil.rmtree(leader.data)
                cluster.start(leader)
                wait_until(lambda: cluster.leader().figure("synced_followers") == 2, 30, "the server votes again")
                faults.update({"leader changes": 1, "snapshot installations": leader.figure("snapshots_installed")})
                # Most likely, the consumer now connects to the restarted server.
                hosts = ",".join([leader.hosts] * 8 + [hosts])
            with feed(hosts, position, "/t") as transactions:
                while position < newest:
                    transaction = next(transactions)
                    assert transaction["zxid"] > position
                    apply(transaction, copy)
                    position = transaction["zxid"]
                    if kill % period and kill < kills and generator.random() < 0.5:
                        break
        assert (leader := cluster.leader()).stop() == 0
        assert digest(copy) == digest(znodes(leader.data, "/t"))
    report(f"feed consumer: {kills} kills, {dict(faults)}")
    assert faults["snapshot installations"]
