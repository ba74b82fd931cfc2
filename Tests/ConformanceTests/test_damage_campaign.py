"""Directories with one to five faults in any file: what aviaryctl says of them must be true.

`--damages 10000` is the size that the tools were tried at; by default there are so many that every kind occurs.
"""

import collections
import concurrent.futures
import json
import os
import pathlib
import random
import shutil
import subprocess

import pytest

from support.clients import kazoo
from support.control import UNPRIVILEGED, aviaryctl
from support.server import Aviary

BLOCK = 4096
GOOD, DAMAGED, UNUSABLE = 0, 65, 73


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
    elif kind == "stale" and path.name == "znodes.mdb":
        with open(path, "r+b") as file:
            file.write(bytes(BLOCK))
    return f"{kind} {path.relative_to(folder)}"


def try_one(origin: Origin, place: pathlib.Path, seed: int) -> str:
    """Harms a copy, and holds what is said against what there was."""
    generator = random.Random(seed)
    number = generator.randrange(2)
    folder = place / f"{seed}"
    subprocess.run(["cp", "-a", "--sparse=always", origin.folders[number], folder], check=True)
    (folder / "control").is_dir() and shutil.rmtree(folder / "control")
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
    files = [path for path in names if path.name.startswith(("log-", "snapshot-")) or path.name == "znodes.mdb"]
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
