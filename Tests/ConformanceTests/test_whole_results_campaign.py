"""Every command that produces a tree, on crashed and damaged directories whose acknowledged writes are known.

A command may fail, give the whole tree, or lose exactly what it reports. `--damages` and `--seed` select the trials.
"""

import collections
import concurrent.futures
import dataclasses
import json
import pathlib
import random
import re
import shutil

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_lines
from support.expiry import open_session
from support.server import Aviary
from test_damage_campaign import copy, harm, run

WRITE_COUNT = 40


@dataclasses.dataclass
class Origin:
    """The directories of one cluster, and the slot of each acknowledged create."""

    folders: list[pathlib.Path]
    slots: dict[str, int]


def write(server, numbers: range):
    with open_session(server) as wire:
        for number in numbers:
            # A write below the root depends on no other one.
            assert wire.create(f"/w{number:03}", f"/w{number:03}".encode()).error == 0


def origin_of(servers) -> Origin:
    slots = {}
    for server in servers:
        for entry in aviaryctl_lines("log", "dump", server.data):
            slots |= {path: entry["slot"] for path in re.findall(r"/w\d+", json.dumps(entry))}
    assert len(slots) == WRITE_COUNT
    return Origin([server.data for server in servers], slots)


def make_origins(place: pathlib.Path) -> list[Origin]:
    origins = []
    for has_snapshot in (False, True):
        with Aviary(place / f"standalone-{has_snapshot}") as server:
            write(server.start(), range(WRITE_COUNT // 2))
            if has_snapshot:
                aviaryctl("snapshot", server.data)
            write(server, range(WRITE_COUNT // 2, WRITE_COUNT))
            server.kill()
        origins.append(origin_of([server]))
    with Cluster(place / "cluster", 3) as cluster:
        leader = cluster.start().leader()
        write(leader, range(WRITE_COUNT // 2))
        aviaryctl("snapshot", leader.data)
        cluster.followers()[0].pause()
        write(leader, range(WRITE_COUNT // 2, WRITE_COUNT))
        for server in cluster:
            server.kill()
    return [*origins, origin_of(list(cluster))]


def paths_in(lines: str) -> set[str]:
    """The written znodes in the output of a command, each with the right data if that is shown."""
    znodes = [json.loads(line) for line in lines.splitlines() if line.startswith("{")]
    written = [znode for znode in znodes if re.fullmatch(r"/w\d+", znode.get("path", ""))]
    assert all(znode.get("data", znode["path"]) == znode["path"] for znode in written), written
    return {znode["path"] for znode in written}


def tree_of(source: pathlib.Path) -> set[str]:
    return paths_in(aviaryctl("store", "dump", source, "--json"))


def produce(command: str, folders: list, target: pathlib.Path, empty: Aviary, options: list) -> tuple[set | None, str]:
    """The resulting tree, or None after a failure, and what the command has said."""
    source = folders[0]
    words = {
        "snapshot": ["snapshot", source, "--to", target, "--allow-stale"],
        "restore": ["restore", source, target],
        "export": ["export-zookeeper", source, target],
        "dump": ["store", "dump", source, "--json"],
        "subtree": ["restore-subtree", source, "/", "--dry-run", "--json", "--server", empty.hosts],
        "recover": ["recover-quorum", *folders, "--to", target],
        "repair": ["repair", source],
    }[command]
    done = run(*words, *options)
    said = done.stdout + done.stderr if command == "repair" else done.stderr
    imported = target.with_suffix(".imported")
    if command == "dump" and done.stdout:
        status = aviaryctl("import", "-", imported, input=done.stdout, status=65 if done.returncode else 0)
        return (None, status) if done.returncode else (tree_of(imported), said)
    if done.returncode:
        assert said and not target.exists(), done
        return None, said
    if command == "export":
        aviaryctl("import-zookeeper", target, imported, "--zookeeper-log-dir", target)
        return tree_of(imported), said
    if command == "subtree":
        return paths_in(done.stdout), said
    return tree_of(source if command == "repair" else target), said


def check_loss(missing: set[str], said: str, slots: dict[str, int]):
    """The named slots are missing, and every other missing write is at an end of the log that the report names."""
    report = "\n".join(re.findall(r"^LOST: (.*)", said, re.MULTILINE))
    found = re.findall(r"writes in slots? (\d+)(?: to (\d+))?", report)
    runs = [(int(first), int(last or first)) for first, last in found]
    named = {path for path, slot in slots.items() if any(first <= slot <= last for first, last in runs)}
    ends = [int(slot) for slot in re.findall(r"after slot (\d+)", report)]
    if re.search("does not know to be committed|only the lost servers|cannot be read to its end", report):
        ends.append(max((slot for path, slot in slots.items() if path not in missing), default=0))
    possible = {path for path, slot in slots.items() if any(slot > end for end in ends) or f"slot {slot}," in report}
    assert named <= missing <= named | possible, f"lacks {sorted(missing)}"


def try_one(origins: list[Origin], empty: Aviary, place: pathlib.Path, seed: int) -> list[str]:
    generator = random.Random(seed)
    origin = origins[seed % len(origins)]
    place.mkdir()
    chosen = generator.sample(origin.folders, generator.randint(1, len(origin.folders)))
    folders = [copy(folder, place / f"source-{number}") for number, folder in enumerate(chosen)]
    faults = [harm(generator.choice(folders), generator) for _ in range(generator.randint(0, 3))]
    if generator.random() < 0.5:
        # Random faults rarely hit a record that nothing else holds.
        path = generator.choice(sorted(origin.slots)).encode()
        for segment in folders[0].glob("log/log-*"):
            segment.write_bytes(segment.read_bytes().replace(path, path.upper()))
        faults.append(f"corrupt {path}")
    outcomes = []
    # A repair changes its source, so it comes last. That of a member leaves the missing writes to its peers.
    last = "recover" if len(origin.folders) > 1 else "repair"
    for command in ("snapshot", "restore", "export", "dump", "subtree", last):
        for options in ([], ["--lossy"]):
            tree, said = produce(command, folders, place / f"{command}-{len(options)}", empty, options)
            if tree is None:
                outcomes.append("refused")
                continue
            missing = origin.slots.keys() - tree
            try:
                assert options or not missing, f"lacks {sorted(missing)} without --lossy"
                check_loss(missing, said, origin.slots)
            except AssertionError as error:
                raise AssertionError(f"{faults}: {command} {options}: {error}\n{said}") from None
            outcomes.append("reported" if missing else "whole")
            break
    shutil.rmtree(place)
    return outcomes


@pytest.mark.parametrize("share", [20, pytest.param(1, marks=pytest.mark.campaign)])
def test_a_result_is_whole_or_its_loss_is_reported(tmp_path, request, report, share):
    first = request.config.getoption("--seed") or 1
    seeds = range(first, first + request.config.getoption("--damages") // share)
    origins = make_origins(tmp_path)
    with Aviary(tmp_path / "empty") as empty, concurrent.futures.ThreadPoolExecutor(2) as pool:
        empty.start()
        trials = [pool.submit(try_one, origins, empty, tmp_path / f"{seed}", seed) for seed in seeds]
        errors = zip(seeds, (trial.exception() for trial in trials), strict=True)
        failures = [f"seed {seed}: {error}" for seed, error in errors if error]
    assert not failures, "\n".join(failures)
    outcomes = collections.Counter(outcome for trial in trials for outcome in trial.result())
    report(f"whole results from seed {first}: {dict(outcomes)}")
    assert outcomes.keys() == {"refused", "reported", "whole"}
