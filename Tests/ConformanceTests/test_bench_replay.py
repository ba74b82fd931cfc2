"""`aviary-bench replay` rebuilds a recorded tree on another server, and detects a difference."""

import concurrent.futures
import signal
import time

import pytest
from kazoo.exceptions import NoAuthError

from support.bench import figures, run_bench, started
from support.clients import kazoo
from support.control import aviaryctl
from support.jute import Writer
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import Op, Wire

pytestmark = pytest.mark.benchmark


@pytest.fixture
def target(tmp_path):
    with Aviary(tmp_path / "target") as server:
        yield server.start()


def tree(client, path=""):
    names = [name for name in client.get_children(path or "/") if name != "zookeeper"]
    return client.get(path or "/")[0], {name: tree(client, f"{path}/{name}") for name in names}


def record(server, midway=lambda: None):
    """Makes writes of every kind, and returns the final tree."""
    with kazoo(server) as client:
        client.create("/app/null", None, makepath=True)
        client.set("/", b"root")
        with kazoo(server) as other:
            for name in ["a", "b", "reused"]:
                other.create(f"/app/{name}", ephemeral=True)
            midway()
            for pending in [client.create_async("/app/job-", bytes([n]), sequence=True) for n in range(60)]:
                pending.get()
            client.delete("/app/reused")
            client.create("/app/reused", b"persistent")
        for name, version in [("failed", 9), ("done", 0)]:
            with client.transaction() as multi:
                multi.create(f"/{name}", b"1" * 200_000)
                multi.set_data(f"/{name}", b"2" * 200_000)
                multi.delete("/app/job-0000000010", version)
        client.set_acls("/app", client.get_acls("/app")[0])
        return tree(client)


def replay(folder, source, target, root, *more):
    """Returns the replayed tree, and the number of transactions."""
    document = run_bench(folder, f"replay {source} --servers mine={target.hosts} --root {root}", *more)
    (login,) = folder.glob("aviary-replay-*.login")
    with kazoo(target) as client:
        with pytest.raises(NoAuthError):
            client.get(root)
        client.add_auth("digest", login.read_text().strip())
        login.unlink()
        return tree(client, root), *figures(document, "transactions").values()


def test_an_archive_is_replayed_from_its_start_or_a_snapshot(tmp_path, target):
    with Aviary(tmp_path / "source") as source:
        source.settings["aviary.archiveDir"] = tmp_path / "archive"
        with Wire(source.start().port) as wire:
            wire.connect()
            for path in ["/old", "/old/a", "/old/a/b"]:
                wire.create(path)
            assert wire.call(Op.REMOVE_RECURSIVE, Writer().string("/old").int32(9).bytes).error == 0
        expected = record(source, lambda: aviaryctl("snapshot", source.data, "--to", tmp_path / "midway"))
        assert source.stop() == 0
    assert replay(tmp_path, "archive", target, "/all") == (expected, 75)
    assert replay(tmp_path, source.data, target, "/rest", "--from", "midway") == (expected, 65)
    assert "already exists" in run_bench(tmp_path, f"replay archive --servers a={target.hosts} --root /all", status=1)

    with Aviary(tmp_path / "restored") as restored:
        aviaryctl("restore", tmp_path / "midway", restored.data)
        with kazoo(restored.start()) as client:
            client.create("/first")
            time.sleep(0.2)
            client.create("/second")
        assert restored.stop() == 0
    document = run_bench(tmp_path, f"replay {restored.data} --servers aviaryd --replicas 3 --speed 0.5")
    assert list(figures(document, "verified znodes").values()) == [5]
    assert min(figures(document, "duration").values()) >= 0.38e9


def test_a_zookeeper_log_is_replayed_from_a_fuzzy_snapshot(tmp_path, target):
    with ZooKeeper(tmp_path / "source") as source:
        # Like ZooKeeper 3.5, do not log the ephemerals of a closed session.
        source.settings |= {"snapCount": 20, "closeSessionTxn.enabled": "false", "preAllocSize": 64}
        expected = record(source.start())
        source.stop()
    assert replay(tmp_path, source.data, target, "/all") == (expected, 71)
    (source.data / "version-2" / "log.1").unlink()
    found, count = replay(tmp_path, source.data, target, "/rest")
    assert found == expected and count < 71
    line = f"replay {source.data} --servers aviaryd --from {source.data}/version-2/snapshot.0"
    assert "has a gap" in run_bench(tmp_path, line, status=1)


def test_a_replay_without_a_root_leaves_nothing(tmp_path, target):
    with Aviary(tmp_path / "source") as source:
        with kazoo(source.start()) as client:
            client.create("/any name/précieux", makepath=True)
            time.sleep(1)
            client.create("/last")
        source.stop()
    line = f"replay {source.data} --path /tests/replay --servers mine={target.hosts}"
    with kazoo(target) as client:
        document = run_bench(tmp_path, f"{line},aviaryd")
        assert list(figures(document, "verified znodes").values()) == [4, 4]
        assert client.get_children("/") == ["zookeeper"]
        with started(tmp_path, f"{line} --speed 0.001") as process:
            assert any("replaying" in text for text in process.stderr)
            client.add_auth("digest", next(tmp_path.glob("aviary-replay-*.login")).read_text().strip())
            wait_until(lambda: "précieux" in str(tree(client)), 60, "the first writes")
            process.send_signal(signal.SIGINT)
            assert process.wait(60) == -signal.SIGINT
        assert client.get_children("/") == ["zookeeper"]
    assert not list(tmp_path.glob("*.login"))
    with Aviary(tmp_path / "open") as unchecked:
        unchecked.settings["skipACL"] = "yes"
        open_line = f"replay {source.data} --servers mine={unchecked.start().hosts}"
        assert "does not check ACLs" in run_bench(tmp_path, open_line, status=1)
        run_bench(tmp_path, f"{open_line} --public")
    assert "exclude each other" in run_bench(tmp_path, f"{line} --root /kept", status=64)


@pytest.mark.alone
def test_a_different_final_tree_fails_the_replay(tmp_path, target):
    with Aviary(tmp_path / "source") as source:
        with kazoo(source.start()) as client:
            client.create("/a/b", makepath=True)
            time.sleep(2)
            client.create("/last")
        source.stop()
    line = f"replay {source.data} --servers mine={target.hosts} --root /r --speed 0.7"
    with kazoo(target) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(run_bench, tmp_path, line, status=1)
        login = wait_until(lambda: [file for file in tmp_path.glob("*.login") if file.read_text()], 60, "a login")[0]
        client.add_auth("digest", login.read_text().strip())
        while not client.exists("/r/a/b") and not run.done():
            time.sleep(0.01)
        with client.transaction() as multi:
            multi.delete("/r/a/b")
            multi.set_data("/r/a", b"other")
            multi.create("/r/extra")
        assert '"/r" has 3 children instead of 2; "/r/a" has different data; "/r/a/b" is missing' in run.result()
