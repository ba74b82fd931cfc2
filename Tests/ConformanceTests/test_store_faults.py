"""Disk faults in a store that is too large for the page check at startup."""

import collections
import contextlib
import os
import random
import shutil
import struct

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary, ServerFailure, wait_until
from support.store import remove_store, tables
from support.wire import EPHEMERAL, Closed, Wire, multi_create, multi_delete, multi_get, multi_set

COUNT = 6_000
PAGE = 4096
NEW = b"the newer value"
NO_NODE = -101
DAMAGED = 65
FAULTS = ["flip", "zeroed block", "lost write", "misdirected write", "truncation"]


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def add_ballast(wire):
    for number in range(72):
        wire.create(f"/ballast{number}", bytes(1_000_000))


def test_a_hidden_znode_does_not_grant_a_lock_twice(tmp_path):
    locks = [f"/lock{number}" for number in range(300)]
    with Cluster(tmp_path, 3) as cluster, connect(cluster.start().leader()) as holder:
        victim = cluster.followers()[0]
        add_ballast(holder)
        holder.multi(*(multi_create(lock, NEW, flags=EPHEMERAL) for lock in locks))
        cluster.wait_until_equal(60)
        aviaryctl("compact", victim.data)
        victim.stop()
        table = next(table for table in tables(victim.data) if NEW in table.read_bytes())
        content = bytearray(table.read_bytes())
        page = max(range(0, len(content), PAGE), key=lambda start: content.count(NEW, start, start + PAGE))
        # LMDB 0.9 has the end of a page's array of row offsets at byte 12.
        (end,) = struct.unpack_from("<H", content, page + 12)
        struct.pack_into("<H", content, page + 12, end & end - 1)
        table.write_bytes(content)
        holder.ping()
        victim.start()

        def is_every_lock_refused():
            with contextlib.suppress(Closed, OSError), connect(victim) as rival:
                assert all(rival.create(lock, flags=EPHEMERAL).error for lock in locks)
                return True

        wait_until(is_every_lock_refused, 30, "the server answers")
        assert victim.figure("store_repairs") == 1 and holder.exists(locks[0]).error == 0


def test_a_lost_write_does_not_bring_back_an_old_value(server):
    images = []
    for value in (b"older", b"newer"):
        with connect(server.start()) as wire:
            wire.create("/config")
            wire.set("/config", value)
        aviaryctl("compact", server.data)
        server.stop()
        table = tables(server.data)[0]
        images.append(table.read_bytes())
    start = images[1].index(b"newer") // PAGE * PAGE
    assert b"older" in images[0][start : start + PAGE]
    table.write_bytes(images[1][:start] + images[0][start : start + PAGE] + images[1][start + PAGE :])
    assert table.name in aviaryctl("verify", server.data, status=DAMAGED)
    with connect(server.start()) as wire:
        assert wire.get("/config").body[0] == b"newer"


def test_the_store_of_another_cluster_is_not_served(server, tmp_path):
    with Aviary(tmp_path / "other") as other:
        for one, paths in ((other, ["/foreign"]), (server, ["/a", "/b", "/c"])):
            with connect(one.start()) as wire:
                assert all(wire.create(path).error == 0 for path in paths)
            one.stop()
    remove_store(server.data)
    shutil.copytree(other.data / "store/znodes", server.data / "store/znodes")
    assert "belongs to cluster" in aviaryctl("verify", server.data, status=DAMAGED)
    with connect(server.start()) as wire:
        assert sorted(wire.children("/").body[0]) == ["a", "b", "c", "zookeeper"]


def write_store(server) -> tuple[dict[str, bytes | None], bytes]:
    """Returns some znodes, with None for deleted ones, and an earlier table with the same keys."""
    expected = {f"/n{number}": bytes(100) for number in range(COUNT)}
    changes = {f"/n{number}": NEW if number % 2 else None for number in range(0, COUNT, 21)}
    with connect(server.start()) as wire:
        wire.multi(*(multi_create(path, b"o" * 100) for path in expected))
        add_ballast(wire)
        aviaryctl("compact", server.data)
        earlier = next(table.read_bytes() for table in tables(server.data) if b"o" * 100 in table.read_bytes())
        wire.multi(*(multi_set(path, data) for path, data in expected.items()))
        aviaryctl("compact", server.data)
        aviaryctl("snapshot", server.data)
        wire.multi(*(multi_set(path, data) if data else multi_delete(path) for path, data in changes.items()))
        wire.close_session()
    server.stop()
    return dict(list((expected | changes).items())[::7]), earlier


def aim(table, fault: str, earlier: bytes, generator: random.Random) -> bool:
    """Prefers branch pages and pages with znodes. Returns whether the file has changed."""
    content = table.read_bytes()
    pages = [start for start in range(0, len(content) - PAGE, PAGE) if content[start + 10] in (1, 2)]
    branches = [start for start in pages if content[start + 10] == 1]
    start = generator.choice(generator.choice([pages, branches or pages]))
    other = generator.choice(pages)
    block = bytearray(content[start : start + PAGE])
    block[generator.choice([generator.randrange(8, 40), generator.randrange(PAGE)])] ^= 1 << generator.randrange(8)
    blocks = [block, bytes(PAGE), earlier[start : start + PAGE], content[other : other + PAGE], b""]
    rest = b"" if fault == "truncation" else content[start + PAGE :]
    changed = content[:start] + blocks[FAULTS.index(fault)] + rest
    # The original is a hard link.
    table.unlink()
    table.write_bytes(changed)
    return changed != content


def read(server, expected) -> set[str]:
    results = set()
    with contextlib.suppress(Closed, OSError, ServerFailure), connect(server.start()) as wire:
        wire.submit_together(*map(multi_get, expected))
        for data in expected.values():
            reply = wire.receive()
            found = None if reply.error else reply.body[0]
            results.add("error" if reply.error not in (0, NO_NODE) else "right" if found == data else "wrong")
    server.kill()
    return results


@pytest.mark.parametrize("count", [10, pytest.param(1000, marks=pytest.mark.campaign)])
def test_aimed_faults_give_no_wrong_answer(server, tmp_path, request, report, count):
    seed = request.config.getoption("--seed") or random.randrange(1 << 40)
    generator = random.Random(seed)
    expected, earlier = write_store(server)
    store = server.data / "store"
    original = shutil.copytree(store / "znodes", tmp_path / "original")
    targets = [table for table in tables(server.data) if b"n21" in table.read_bytes()[:1_000_000]]
    outcomes = collections.Counter()
    while outcomes.total() < count:
        shutil.rmtree(store)
        shutil.copytree(original, store / "znodes", copy_function=os.link)
        fault = FAULTS[outcomes.total() % len(FAULTS)]
        table = generator.choice(targets)
        if not aim(table, fault, earlier, generator):
            continue
        context = f"seed {seed}, fault {outcomes.total()}: {fault}"
        assert table.name in aviaryctl("verify", server.data, status=DAMAGED), context
        results = read(server, expected)
        assert "wrong" not in results, context
        outcomes["all reads right" if results == {"right"} else "reads refused"] += 1
    assert {"right"} in (read(server, expected) for _ in range(3)), "restarts do not repair the store"
    report(f"aimed faults, seed {seed}: {dict(outcomes)}")
