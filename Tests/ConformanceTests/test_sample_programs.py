"""Small programs, with one store, as three replicas and as clients, killed at random: their journals keep every promise."""

import collections
import pathlib
import random
import subprocess
import time

import pytest

from support.cluster import free_ports
from support.control import aviaryctl
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.wire import Wire
from test_held_upgrade import hold_at_previous_version, versions

KILLS = 5
SHORT_SESSIONS = ["--min-session-timeout", "500"]
#: How many programs, and whether they are clients of a server: one store, three replicas, three clients.
PLACES = [(1, False), (3, False), (3, True)]


class Programs:
    """One program that stands alone, or three that are replicas of one another. All write one journal."""

    def __init__(self, kind: str, count: int, directory: pathlib.Path, server=None):
        self.kind, self.count, self.directory, self.server = kind, count, directory, server
        self.journal = directory / "journal"
        self.journal.touch()
        self.ports = free_ports(count) if count > 1 and not server else []
        self.lives = 0
        self.running: dict[int, subprocess.Popen] = {}
        self.names: dict[int, str] = {}

    def start(self, number: int, release: pathlib.Path | None = None, wrapper=()):
        program = (release or Aviary.executable).parent / "sample-programs"
        assert program.exists(), f"{program} is not built: swift build --product sample-programs"
        self.lives += 1
        self.names[number] = f"p{number}.{self.lives}"
        store = f"127.0.0.1:{self.server.port}" if self.server else self.directory / str(number)
        replica = [str(number), *map(str, self.ports)] if self.ports else []
        self.running[number] = subprocess.Popen(
            [*wrapper, program, self.kind, store, self.journal, self.names[number], *replica],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip

    def kill(self, number: int):
        program = self.running.pop(number)
        assert program.poll() is None, f"ended with {program.returncode}:\n{program.stdout.read()}\n{self.journal.read_text()[-2000:]}"
        program.kill()
        program.communicate()

    def stop(self):
        for program in self.running.values():
            program.stdin.write("quit\n")
            program.stdin.flush()
        for program in self.running.values():
            output = program.communicate(timeout=60)[0]
            assert program.returncode == 0, output
        self.running.clear()

    def lines(self, *kinds: str) -> list[list[str]]:
        return [line for line in map(str.split, self.journal.read_text().splitlines()) if line and line[0] in kinds]

    def wait_for_more(self, kind: str, count: int):
        before = len(self.lines(kind))
        wait_until(lambda: len(self.lines(kind)) >= before + count, 30, f"{count} more lines of {kind}", pause=0.02)

    def wait_until_open(self):
        names = set(self.names.values())
        wait_until(lambda: names <= {name for _, name in self.lines("open")}, 30, "all are open", pause=0.02)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for program in self.running.values():
            program.kill()
            program.communicate()


def run(kind: str, count: int, directory: pathlib.Path, seed: int, work: str, server=None) -> Programs:
    """Runs the programs, kills one after the other, and their server too, and lets them go on and end in order."""
    moments = random.Random(seed)
    with Programs(kind, count, directory, server) as programs:
        for number in range(1, count + 1):
            programs.start(number)
        for _ in range(KILLS):
            programs.wait_for_more(work, 5)
            time.sleep(moments.uniform(0, 0.3))
            victim = moments.randint(1, count)
            programs.kill(victim)
            programs.start(victim)
            if server and moments.random() < 0.5:
                server.kill()
                server.start(SHORT_SESSIONS)
        programs.wait_until_open()
        programs.wait_for_more(work, 50)
        programs.stop()
        assert programs.lines("failed", "back") == []
        return programs


@pytest.fixture
def seed(request, report):
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    report(f"{request.node.name}: seed {seed}")
    return seed


@pytest.mark.parametrize("count, remote", PLACES)
def test_job_queue(tmp_path, seed, server, count, remote):
    """Each job that was added is begun, never by two at once, and finished once."""
    programs = run("jobs", count, tmp_path, seed, "finished", server.start(SHORT_SESSIONS) if remote else None)
    begun, finished = collections.defaultdict(list), collections.Counter()
    for kind, job, *number in programs.lines("begun", "finished"):
        if kind == "finished":
            finished[job] += 1
            continue
        assert not finished[job], f"{job} was begun after it was finished"
        begun[job].append(int(number[0]))
    assert all(numbers == sorted(set(numbers)) for numbers in begun.values()), "a job has rising numbers"
    assert max(finished.values()) == 1
    added = {job for _, job in programs.lines("added")}
    # Of a queue of about twenty the last ones are still there; those before them were begun.
    assert len(added - set(begun)) <= 20 + 2 * count, sorted(added - set(begun))
    assert len(finished) > 50


@pytest.mark.parametrize("count, remote", PLACES)
def test_shared_settings(tmp_path, seed, server, count, remote):
    """No change that returned is lost, and each was made of the one before."""
    programs = run("settings", count, tmp_path, seed, "set", server.start(SHORT_SESSIONS) if remote else None)
    last = {}
    for _, writer, value in programs.lines("set"):
        assert int(value) > last.get(writer, 0), f"{writer} set {value} after {last[writer]}"
        last[writer] = int(value)
    with programs:
        for number in range(1, count + 1):
            programs.start(number)
        programs.wait_until_open()
        programs.wait_for_more("set", 1)
        found = {writer: int(value) for _, writer, value in programs.lines("found")}
        programs.stop()
    assert {writer: value for writer, value in last.items() if found.get(writer, 0) < value} == {}


@pytest.mark.parametrize("count, remote", PLACES)
def test_scheduler(tmp_path, seed, server, count, remote):
    """One leads at a time, and somebody goes on when a leader is gone."""
    programs = run("scheduler", count, tmp_path, seed, "term", server.start(SHORT_SESSIONS) if remote else None)
    terms = [int(term) for _, term, _ in programs.lines("term")]
    assert terms == sorted(terms), "a term went on after the next one had begun"
    leaders = {term: name for _, term, name in programs.lines("term")}
    assert all(leaders[term] == name for _, term, name in programs.lines("term"))
    assert len(set(terms)) >= (KILLS if count == 1 else 1)


@pytest.mark.parametrize("count, remote", PLACES)
def test_collections_match_their_model(tmp_path, seed, server, count, remote, monkeypatch):
    """The programs compare records, indexes and acknowledgements with a model, and write "failed" on a difference."""
    monkeypatch.setenv("SEED", str(seed))
    programs = run("records", count, tmp_path, seed, "committed", server.start(SHORT_SESSIONS) if remote else None)
    with programs:
        for number in range(1, count + 1):
            programs.start(number)
        programs.wait_for_more("rebuilt", 1)
        programs.stop()
    assert programs.lines("failed") == [] and (remote or programs.lines("past"))


@pytest.mark.parametrize("count, seconds", [(3_000, 1), pytest.param(100_000, 60, marks=pytest.mark.campaign)])
def test_a_program_undoes_its_mistake_while_it_serves(tmp_path, report, count, seconds):
    program = Aviary.find().with_name("sample-programs")
    journal = tmp_path / "journal"
    with subprocess.Popen([program, "undo", tmp_path / "data", journal, f"{count}x{seconds}"], stdin=subprocess.PIPE) as run:
        assert run.wait(600) == 0
    report(journal.read_text())
    assert f"restored {count} " in journal.read_text()


@pytest.mark.parametrize("generations", [120, pytest.param(3_000, marks=pytest.mark.campaign)])
def test_readers_see_whole_commits_through_checkpoints_merges_a_snapshot_and_close(tmp_path, generations):
    journal = tmp_path / "journal"
    command = [Aviary.find().with_name("sample-programs"), "readers", tmp_path, journal, str(generations)]
    run = subprocess.run(command, capture_output=True, text=True, timeout=1200)
    assert run.returncode == 0, run.stderr
    [line] = journal.read_text().splitlines()
    _, reads, checkpoints = line.split()
    assert int(reads) > generations and int(checkpoints) > 10, line
    tables = [len(list(store.glob("*.mdb"))) for store in tmp_path.glob("*/store/znodes")]
    assert len(tables) == 3 and max(tables) < int(checkpoints), "no merge has replaced a table"
    assert "snapshot installed" in run.stderr, run.stderr


def test_an_embedded_cluster_holds_its_upgrade_until_it_is_finalized(server, tmp_path, monkeypatch):
    monkeypatch.setenv("HOLD_UPGRADES", "1")

    def have_version(version):
        return all(f"commands {version}" in (tmp_path / f"{number}/identity").read_text() for number in (1, 2, 3))

    aviaryctl("snapshot", hold_at_previous_version(server).data, "--to", tmp_path / "backup")
    with Programs("hold", 3, tmp_path) as programs:
        for number in (1, 2, 3):
            aviaryctl("restore", tmp_path / "backup", tmp_path / str(number))
            programs.start(number)
        wait_until(lambda: len(programs.lines("open")) == 3, 60, "all stores are open")
        assert have_version(6)
        programs.kill(3)
        programs.kind = "finalize"
        programs.start(3)
        wait_until(lambda: have_version(7), 60, "the upgrade is finalized")


def test_a_replica_that_cannot_catch_up_names_its_full_disk(tmp_path):
    with SmallDisk(tmp_path / "3", 100 << 20) as disk, Programs("hold", 3, tmp_path) as programs:
        (port,) = free_ports(1)
        programs.start(1, wrapper=["env", f"CLIENT_PORT={port}"])
        programs.start(2)
        programs.start(3, wrapper=disk.wrapper)
        programs.wait_until_open()
        programs.kill(3)
        disk.fill()
        with Wire(port, seconds=60) as wire:
            wire.connect(timeout=40_000)
            for number in range(40):
                assert wire.create(f"/{number}", random.randbytes(500_000)).error == 0
        programs.start(3, wrapper=[*disk.wrapper, "env", "OPEN_SECONDS=4", "SWIFT_BACKTRACE=enable=no"])
        output = programs.running[3].communicate(timeout=60)[0]
        assert "timedOut: opening" in output and "space" in output, output
