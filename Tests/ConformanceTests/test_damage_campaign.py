"""Directories with one to five faults in any file: what aviaryctl says of them must be true.

`--damages 10000` is the size that the tools were tried at; by default there are so many that every kind occurs.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import shutil
import subprocess

import pytest

from support.clients import kazoo
from support.control import UNPRIVILEGED, aviaryctl
from support.disk import SmallDisk
from support.server import Aviary, ServerFailure
from support.wire import Closed, Wire

BLOCK = 4096
GOOD, DAMAGED, UNUSABLE, LOSSY = 0, 65, 73, 74


class Origin:
    """Directories that a server left, and all that it acknowledged."""

    def __init__(self, folder: pathlib.Path):
        self.folders, self.znodes = [], []
        for stops in (True, False):
            with Aviary(folder / f"stops-{stops}") as server:
                server.start()
                with kazoo(server) as client:
                    for number in range(120):
                        client.create(f"/a/{number}", os.urandom(200), makepath=True)
                server.stop() if stops else server.kill()
                # A snapshot of its own, and a log that goes on.
                server.start()
                with kazoo(server) as client:
                    run("snapshot", server.data)
                    for number in range(60):
                        client.set(f"/a/{number}", b"new")
                server.stop() if stops else server.kill()
                self.folders.append(server.data)
                self.znodes.append(dump(server.data))
        assert all(len(znodes) > 120 for znodes in self.znodes)


def run(*arguments) -> subprocess.CompletedProcess:
    command = [Aviary.find().with_name("aviaryctl"), *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, errors="replace")
    assert done.returncode >= 0, f"{command} ended with signal {-done.returncode}:\n{done.stderr[-2000:]}"
    return done


def dump(folder) -> dict | None:
    """Data and versions by path; nil if they cannot be read."""
    done = run("store", "dump", folder, "--json")
    if done.returncode != GOOD:
        assert done.returncode in (DAMAGED, UNUSABLE) and done.stderr, done
        return None
    znodes = map(json.loads, done.stdout.splitlines())
    return {node["path"]: (node.get("data"), node.get("data_base64"), node["version"]) for node in znodes}


def harm(folder: pathlib.Path, generator: random.Random) -> str:
    """One fault; gives its name."""
    files = sorted(path for path in folder.rglob("*") if path.is_file() and path.name != "LOCK")
    path = generator.choice(files)
    kind = generator.choice(["flip", "flip", "zeros", "swap", "truncate", "remove", "double", "stale"])
    size = path.stat().st_size
    # Most of a log or store is empty yet.
    used = min(size, 400_000)
    if kind in ("flip", "zeros", "swap") and used > 0:
        with open(path, "r+b") as file:
            place = generator.randrange(used)
            if kind == "flip":
                file.seek(place)
                byte = file.read(1)[0]
                file.seek(place)
                file.write(bytes([byte ^ 1 << generator.randrange(8)]))
            else:
                places = [generator.randrange(used) // BLOCK * BLOCK for _ in range(2)]
                file.seek(places[0])
                block = file.read(BLOCK)
                file.seek(places[1])
                other = file.read(len(block))
                file.seek(places[0])
                file.write(bytes(len(block)) if kind == "zeros" else other)
                if kind == "swap":
                    file.seek(places[1])
                    file.write(block[: len(other)])
    elif kind == "truncate":
        os.truncate(path, generator.randrange(generator.choice([size, used]) + 1))
    elif kind == "remove":
        path.unlink()
    elif kind == "double":
        other = path.with_name(path.name[:-1] + generator.choice("123456789"))
        if other != path:
            shutil.copy(path, other)
    elif kind == "stale" and path.suffix == ".mdb":
        with open(path, "r+b") as file:
            file.write(bytes(BLOCK))
    return f"{kind} {path.relative_to(folder)}"


def copy(source: pathlib.Path, target: pathlib.Path) -> pathlib.Path:
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)
    shutil.rmtree(target / "control", ignore_errors=True)
    return target


def try_one(origin: Origin, place: pathlib.Path, seed: int) -> str:
    """Harms a copy, and holds what is said against what there was."""
    generator = random.Random(seed)
    number = generator.randrange(2)
    folder = place / f"{seed}"
    copy(origin.folders[number], folder)
    try:
        faults = [harm(folder, generator) for _ in range(generator.randint(1, 5))]
        if seed % 40 == 0:
            # Random faults rarely make a directory irreparable.
            for name in ("identity", "identity.copy"):
                (folder / name).write_bytes(b"")
                faults.append(f"empty {name}")
        context = f"seed {seed}: {faults}"
        repair_without_permission(folder, generator, context)
        found = run("verify", folder)
        assert found.returncode in (GOOD, DAMAGED, UNUSABLE), f"{context}: {found}"
        run("inspect", folder), run("log", "dump", folder)
        if found.returncode == GOOD:
            assert dump(folder) == origin.znodes[number], f"{context}: called whole, and is not:\n{found.stdout}"
            return "whole"
        return repair(folder, origin.znodes[number], context, generator)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def repair_without_permission(folder: pathlib.Path, generator: random.Random, context: str):
    """Whatever else is wrong, a repair never continues without a file that it merely may not read."""
    names = sorted(folder.rglob("*"))
    files = [path for path in names if path.name.startswith(("log-", "snapshot-")) or path.suffix == ".mdb"]
    for file in generator.sample(files, min(len(files), 1)):
        file.chmod(0)
        aviaryctl("repair", folder, "--lossy", status=UNUSABLE, wrapper=UNPRIVILEGED)
        file.chmod(0o600)
        assert sorted(folder.rglob("*")) == names, context


def repair(folder: pathlib.Path, znodes: dict, context: str, generator: random.Random) -> str:
    """Whatever is made whole has every acknowledged write, or it was said which it lacks."""
    command = generator.choice(["repair", "repair", "rebuild"])
    mended = run(command, folder)
    outcome = "repaired"
    if mended.returncode != GOOD or run("verify", folder).returncode != GOOD:
        assert mended.stdout or mended.stderr, context
        planned = run("repair", folder, "--lossy", "--dry-run")
        mended = run("repair", folder, "--lossy")
        if mended.returncode != GOOD:
            assert mended.stderr or "DAMAGED" in mended.stdout, f"{context}: {mended}"
            return "refused"
        assert ("LOST" in planned.stdout) == ("LOST" in mended.stdout), f"{context}: {planned}\n{mended}"
        outcome = "made anew"
    found = run("verify", folder)
    assert found.returncode == GOOD, f"{context}: {mended.stdout}\nleft it damaged:\n{found.stdout}{found.stderr}"
    is_said = any(words in mended.stdout for words in ("cannot be proven", "cannot be verified", "LOST", "the log was truncated"))
    assert is_said or dump(folder) == znodes, f"{context}: made whole without a write:\n{mended.stdout}"
    return outcome


@pytest.mark.campaign
def test_what_is_said_of_damage_is_true(tmp_path, request, report):
    count = request.config.getoption("--damages")
    first = request.config.getoption("--seed") or random.randrange(1 << 40)
    report(f"damage campaign: {count} directories from seed {first}")
    origin = Origin(tmp_path)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        outcomes = collections.Counter(pool.map(lambda seed: try_one(origin, tmp_path, seed), range(first, first + count)))
    report(f"damage campaign: {dict(outcomes)}")
    assert outcomes["refused"] and outcomes["whole"]


def writes(znodes: dict | None) -> set:
    """Each znode of the origin was created, and set at most once."""
    return {(path, step) for path, (*_, version) in (znodes or {}).items() if path.startswith("/a/") for step in range(version + 1)}


def writes_after_a_start(folder: pathlib.Path) -> set:
    """The writes that clients can read if the operator only starts the server."""
    found = {}
    with Aviary(folder.parent) as server, contextlib.suppress(ServerFailure, Closed, ConnectionError):
        server.data = folder
        with Wire(server.start().port) as wire:
            wire.connect()
            for path in (f"/a/{number}" for number in range(120)):
                if not (reply := wire.exists(path)).error:
                    found[path] = (reply.body.version,)
    return writes(found)


def follow_advice(folder: pathlib.Path, wrapper=()) -> str:
    """Repairs, and adds --lossy if the repair suggests it."""
    statuses = (GOOD, DAMAGED, UNUSABLE, LOSSY)
    said = aviaryctl("repair", folder, status=statuses, wrapper=wrapper)
    return said + (aviaryctl("repair", folder, "--lossy", status=statuses, wrapper=wrapper) if "--lossy" in said else "")


def follow_advice_despite(obstacle: str, harmed: pathlib.Path, generator: random.Random) -> pathlib.Path:
    """Returns a copy of the directory after an attempt to repair it, with the obstacle removed again."""
    with SmallDisk(harmed.parent / "disk", 256 << 20) as disk:
        data = copy(harmed, disk.view / "data")
        file = generator.choice(sorted(data.rglob("*")))
        if obstacle == "wrong owner":
            os.chown(file, 54321, -1) if os.geteuid() == 0 else file.chmod(0)
        elif obstacle == "read-only mount":
            disk.remount("ro")
        else:
            disk.fill(leaving=generator.choice([0, generator.randrange(1 << 18), generator.randrange(1 << 21)]))
        follow_advice(disk.folder / "data", disk.wrapper + UNPRIVILEGED)
        if obstacle == "wrong owner" and file.exists():
            file.chmod(0o700)
        return copy(data, harmed.parent / "obstructed")


def compare_remedies(origin: Origin, place: pathlib.Path, seed: int) -> str:
    generator = random.Random(seed)
    number, obstacle = generator.randrange(2), ("wrong owner", "read-only mount", "full disk")[seed % 3]
    place.mkdir()
    harmed = copy(origin.folders[number], place / "harmed")
    faults = [harm(harmed, generator) for _ in range(generator.randint(0, 4))]
    if seed % 2 and (segment := min(harmed.glob("log/log-*"), default=None)):
        os.truncate(segment, size := generator.randrange(1 << 20))
        faults.append(f"truncate {segment.name} to {size}")
    advised, rebuilt = copy(harmed, place / "advised"), copy(harmed, place / "rebuilt")
    said = follow_advice(advised)
    context = f"seed {seed}: {faults}, {obstacle}:\n{said}"
    kept = writes(dump(advised))
    obstructed = follow_advice_despite(obstacle, harmed, generator)
    follow_advice(obstructed)
    assert writes(dump(obstructed)) == kept, f"the obstacle changed the result; {context}"
    run("rebuild", rebuilt)
    assert not writes(dump(rebuilt)) - kept, f"a rebuild keeps more; {context}"
    assert not writes_after_a_start(harmed) - kept, f"a start keeps more; {context}"
    shutil.rmtree(place)
    return "all kept" if kept == writes(origin.znodes[number]) else "some kept" if kept else "none kept"


@pytest.mark.campaign
def test_no_advice_loses_a_write_that_a_gentler_step_keeps(tmp_path, request, report):
    """The gentler steps are a start, a rebuild, and removing an obstacle first."""
    first = request.config.getoption("--seed") or 1
    seeds = range(first, first + request.config.getoption("--damages") // 8)
    origin = Origin(tmp_path)
    assert writes_after_a_start(copy(origin.folders[1], tmp_path / "intact")) == writes(origin.znodes[1])
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        trials = [pool.submit(compare_remedies, origin, tmp_path / f"{seed}", seed) for seed in seeds]
    failures = [f"seed {seed}: {trial.exception()}" for seed, trial in zip(seeds, trials) if trial.exception()]
    assert not failures, "\n".join(failures)
    outcomes = collections.Counter(trial.result() for trial in trials)
    report(f"advice campaign from seed {first}: {dict(outcomes)}")
    assert outcomes["all kept"] and outcomes["some kept"]
