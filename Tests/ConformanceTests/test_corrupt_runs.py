"""Flipped bits in the runs of a store that is too large for the page check at startup."""

import collections
import contextlib
import random
import re
import shutil

import pytest

from support.control import aviaryctl
from support.server import ServerFailure, four_letter_word, wait_until
from support.wire import Closed, Wire, multi_create, multi_delete, multi_set

COUNT, PAGE, NEW = 30_000, 4096, b"the newer value"
NO_NODE = -101


def write_run(server) -> dict[str, bytes | None]:
    """Returns the changes in the run, with None for a deletion."""
    server.settings["snapCount"] = 2
    numbers = random.Random(1).sample(range(COUNT), 1200)
    changes = {f"/n{number}": NEW if number % 2 else None for number in numbers}
    with Wire(server.start().port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        for first in range(0, COUNT, 1000):
            wire.multi(*(multi_create(f"/n{number}", bytes(100)) for number in range(first, first + 1000)))
        for number in range(68):
            wire.create(f"/ballast{number}", bytes(1_000_000))
        aviaryctl("compact", server.data)
        wire.multi(*(multi_set(path, data) if data else multi_delete(path) for path, data in changes.items()))
        wait_until(lambda: wire.set("/", b"") and server.figure("store_runs"), 20, "a run")
    server.stop()
    return changes


def state(server) -> str:
    metrics = four_letter_word(server.port, b"mntr")
    if b"store_runs" not in metrics or re.search(rb"health_conditions\t.*store_corrupt", metrics):
        return "needs a restart"
    return "merged" if b"store_runs\t0" in metrics else "merging"


def read(server, changes) -> collections.Counter:
    results = collections.Counter()
    with Wire(server.port) as wire:
        wire.connect()
        for path, data in changes.items():
            reply = wire.get(path)
            found = None if reply.error else reply.body[0]
            results["error" if reply.error not in (0, NO_NODE) else "right" if found == data else "wrong"] += 1
    return results


@pytest.mark.campaign
def test_a_flipped_bit_is_neither_served_nor_made_permanent(server, tmp_path, request, report):
    seed = request.config.getoption("--seed") or random.randrange(1 << 40)
    generator, changes, store = random.Random(seed), write_run(server), server.data / "store"
    original = shutil.copytree(store, tmp_path / "original")
    content = (store / "znodes.mdb").read_bytes()
    pages = [start for start in range(0, len(content), PAGE) if content.count(NEW, start, start + PAGE) > 10]
    assert len(content) > 64 << 20 and pages
    outcomes = collections.Counter()
    for trial in range(24):
        # The page's flags and bounds, its row offsets, or any byte.
        offset = generator.choice(pages) + generator.randrange(*[(10, 16), (16, 100), (0, PAGE)][trial % 3])
        bit = generator.randrange(8)
        context = f"seed {seed}: bit {bit} of byte {offset % PAGE} of a page"
        shutil.rmtree(store)
        with open(shutil.copytree(original, store) / "znodes.mdb", "r+b") as file:
            file.seek(offset)
            file.write(bytes([content[offset] ^ 1 << bit]))
        # A corrupt page may stop the server, until a start rebuilds the store.
        for attempt in range(10):
            with contextlib.suppress(Closed, OSError, ServerFailure):
                assert not read(server.start(), changes)["wrong"], context
                if trial % 2:
                    aviaryctl("compact", server.data, status=(0, 1, 69))
                wait_until(lambda: state(server) != "merging", 60, f"the merge, {context}")
                results = read(server, changes)
                assert not results["wrong"], context
                if not results["error"] and state(server) != "needs a restart":
                    outcomes["rebuilt" if attempt else "harmless"] += 1
                    break
            server.kill()
        else:
            pytest.fail(f"{context}: restarts do not repair the store")
        server.kill()
    report(f"corrupt runs, seed {seed}: {dict(outcomes)}")
