"""Times verify, restore and each kind of repair on one tree of `--znodes` znodes. Only the results are asserted."""

import os
import random
import shutil
import time

from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary
from support.store import tables
from support.wire import Op, Wire, multi_body, multi_create

FAMILY, IN_FLIGHT = 1_000, 4


def fill(server, count: int):
    """Leaves the tree in a checkpoint and a snapshot, and ten more znodes only in the log."""
    generator = random.Random(1)
    children = (multi_create(f"/########/node-{number:03}", generator.randbytes(100)) for number in range(FAMILY - 1))
    family = multi_body(multi_create("/########"), *children)
    with Wire(server.start().port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        for sent, number in enumerate(generator.sample(range(count // FAMILY), count // FAMILY)):
            wire.submit(Op.MULTI, family.replace(b"########", b"%08d" % number))
            if sent >= IN_FLIGHT:
                wire.receive_frame()
        for _ in range(IN_FLIGHT):
            wire.receive_frame()
    aviaryctl("snapshot", server.data)
    with Wire(server.port) as wire:
        wire.connect()
        for number in range(10):
            assert wire.create(f"/tail-{number}").error == 0
    server.kill()


def flip(file, offset: int):
    with open(file, "r+b") as opened:
        os.pwrite(opened.fileno(), bytes([os.pread(opened.fileno(), 1, offset)[0] ^ 1]), offset)


def measure(data, new, count: int, report):
    def timed(name, *words, expecting: str):
        start = time.monotonic()
        said = aviaryctl(*words)
        seconds = time.monotonic() - start
        report(f"{name}: {seconds:.1f} s, {count / seconds:,.0f} znodes/s, {said.count(' a second')} lines of progress")
        assert expecting in said

    timed("verify", "verify", data, expecting=f"{count + 4} znodes")
    for name, source, more in (("snapshot", max(data.glob("snapshots/*")), 4), ("directory", data, 14)):
        timed(f"restore of a {name}", "restore", source, new, expecting="restored")
        assert aviaryctl_json("inspect", new)["znodes"] == count + more
        shutil.rmtree(new)
    # The kill can leave a table that the store does not use.
    for table in tables(data):
        flip(table, 0)
    timed("repair of the store", "repair", data, expecting="nothing is missing")
    segment = next(file for file in sorted(data.glob("log/log-*")) if b"/tail-5" in file.read_bytes())
    flip(segment, segment.read_bytes().index(b"/tail-5"))
    timed("lossy repair", "repair", data, "--lossy", expecting="LOST")
    assert aviaryctl_json("inspect", data)["znodes"] == count + 13


def test_recovery_speed(tmp_path, request, report):
    count = request.config.getoption("--znodes")
    assert count % FAMILY == 0 and count >= IN_FLIGHT * FAMILY, "--znodes must be a multiple of 1000, from 4000"
    with Aviary(tmp_path) as server:
        fill(server, count)
    measure(server.data, tmp_path / "new", count, report)
