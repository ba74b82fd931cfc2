"""Runs and compaction of the store, in a running server."""

import random

from support.clients import kazoo
from support.control import aviaryctl, aviaryctl_json
from support.server import wait_until
from support.store import store_size, tables

COUNT = 20_000


def in_batches(client, numbers, add, size=500):
    for start in range(0, len(numbers), size):
        transaction = client.transaction()
        for number in numbers[start : start + size]:
            add(transaction, f"/n{number}")
        assert not any(isinstance(result, Exception) for result in transaction.commit())


def write_scattered(server, value=b"changed", creates=True, compacts=True):
    """Changes so few rows that their run stays until the store has been idle for five seconds."""
    changed = random.Random(1).sample(range(COUNT), 1500)
    with kazoo(server) as client:
        if creates:
            in_batches(client, range(COUNT), lambda batch, path: batch.create(path, bytes(300)))
        if creates and compacts:
            aviaryctl("compact", server.data)
        in_batches(client, changed, lambda batch, path: batch.set_data(path, value), size=len(changed))
    return changed


def wait_for_run(server):
    with kazoo(server) as client:
        wait_until(lambda: client.set("/", b"") and server.figure("store_runs") > 0, 20, "a run is written")


def test_the_offline_tools_read_runs(server):
    server.settings["snapCount"] = 2
    changed = write_scattered(server.start())
    wait_for_run(server)
    server.kill()
    aviaryctl("verify", server.data)
    assert aviaryctl("store", "dump", server.data).count("(7 B)") == len(changed)
    aviaryctl("repair", server.data)
    aviaryctl("rebuild", server.data)
    assert aviaryctl("store", "dump", server.data).count("(7 B)") == len(changed)


def test_runs_survive_a_kill_and_compaction_returns_the_space(server):
    server.settings["snapCount"] = 2
    changed = write_scattered(server.start())
    wait_for_run(server)
    server.kill()
    before = store_size(server.data)
    with kazoo(server.start()) as client:
        in_batches(client, sorted(set(range(COUNT)) - set(changed)), lambda batch, path: batch.delete(path))
        report = aviaryctl_json("compact", server.data)
        assert report["after_bytes"] < before / 10
        assert store_size(server.data) < before / 4
        assert len(client.get_children("/")) == len(changed) + 1
        assert {client.get(f"/n{number}")[0] for number in changed} == {b"changed"}
    assert server.stop() == 0
    aviaryctl("verify", server.data)


def test_the_space_returns_without_a_request(server):
    with kazoo(server.start()) as client:
        in_batches(client, range(600), lambda batch, path: batch.create(path, bytes(100_000)), size=10)
        aviaryctl("snapshot", server.data)
        assert store_size(server.data) > 60_000_000
        in_batches(client, range(10, 600), lambda batch, path: batch.delete(path))
        aviaryctl("snapshot", server.data)
        wait_until(lambda: store_size(server.data) < 10_000_000, 60, "the merge")
        assert client.get("/n9")[0] == bytes(100_000)


def test_checkpoints_leave_no_table_behind(server):
    server.settings["snapCount"] = 2
    with kazoo(server.start()) as client:

        def write():
            for _ in range(50):
                client.set("/", b"")
            assert server.figure("checkpoint_failures") == 0
            return server.figure("checkpoint_count") > 600

        wait_until(write, 120, "600 checkpoints", pause=0)
    assert server.figure("store_used_bytes") < 1_000_000
    # A combination of the last runs may still be running.
    wait_until(lambda: len(tables(server.data)) < 10, 30, "few tables")
    with open(f"/proc/{server.process.pid}/maps") as maps:
        wait_until(lambda: maps.seek(0) == 0 and maps.read().count(".mdb") < 10, 30, "few mapped tables")
