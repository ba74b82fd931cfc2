"""The Swift client's views and transactions against real servers, and the operation of a running embedded store."""

import json
import os
import subprocess
from types import SimpleNamespace

import pytest

from support.clients import kazoo
from support.control import aviaryctl, znodes
from support.disk import SmallDisk
from support.server import Aviary, free_port, wait_until
from support.wire import EPHEMERAL, Wire, multi_set


def start(name, *arguments, **environment):
    return subprocess.Popen(
        [Aviary.executable.parent / name, *map(str, arguments)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, **environment},
    )


def test_zookeeper_is_reported_as_unsupported(oracle):
    assert start("client-check", oracle.hosts, "views").communicate(timeout=60)[0] == "unsupported\ndone\n"
    with kazoo(oracle) as client:
        client.delete("/counter")


@pytest.mark.smoke
def test_a_commit_and_an_observation_survive_a_kill(server):
    server.start()
    program = start("client-check", server.hosts, "views")
    try:
        assert program.stdout.readline() == "observing\n"
        server.kill()
        assert "check /counter" in aviaryctl("log", "dump", server.data)
        server.start()
        with kazoo(server) as client:
            assert client.get("/counter")[0] == b"01"
            client.set("/counter", b"changed")
        assert program.communicate(timeout=60)[0] == "done\n"
    finally:
        program.kill()


@pytest.mark.smoke
def test_a_running_embedded_store_is_inspected_and_backed_up(tmp_path):
    port, data, journal = free_port(), tmp_path / "data", tmp_path / "journal"
    journal.touch()
    program = start("sample-programs", "settings", data, journal, "p", CLIENT_PORT=str(port))
    try:
        wait_until(lambda: "open p" in journal.read_text(), 30, "the store is open")
        with kazoo(SimpleNamespace(hosts=f"127.0.0.1:{port}", port=port)) as client:
            client.create("/outside", b"value")
        assert "standalone" in aviaryctl("status", data)
        aviaryctl("snapshot", data, "--to", tmp_path / "backup")
        assert program.communicate("quit\n", timeout=30)[0] == ""
        assert program.returncode == 0
    finally:
        program.kill()
    aviaryctl("restore", tmp_path / "backup", tmp_path / "restored")
    assert "/outside" in znodes(tmp_path / "restored")
    aviaryctl("verify", data)


@pytest.mark.parametrize(
    ("history", "burst", "free_bytes"),
    [
        ("1x1x1", "1x400x10", 0),
        ("1x1x1", "64x4x100000", 0),
        ("1x1x1", "8x20x300000", 3 << 20),
        ("1x1x1", "4x20x1000000", 20 << 20),
        ("1x100x400000", "16x10x500000", 10 << 20),
    ],
)
def test_an_embedded_store_survives_a_full_disk(tmp_path, history, burst, free_bytes):
    """No write hangs, the store opens again while the disk is full, and it holds exactly the acknowledged writes."""
    acknowledged, journal = {"zookeeper"}, tmp_path / "journal"

    def is_rejected(shape: str) -> bool:
        journal.write_text("")
        command = [*disk.wrapper, Aviary.executable.parent / "sample-programs", "bursts", disk.folder / "data", journal]
        with subprocess.Popen([*command, shape], stdin=subprocess.PIPE) as program:
            try:
                assert program.wait(30) == 0
            finally:
                program.kill()
        lines = [line.split() for line in journal.read_text().splitlines()]
        acknowledged.update(words[1] for words in lines if words[0] == "created")
        assert lines[-2] == ["listed", *sorted(acknowledged)]
        return ["full"] in lines

    with SmallDisk(tmp_path / "disk", 512 << 20) as disk:
        assert not is_rejected(history)
        fillers = [disk.fill(leaving=free_bytes)]
        assert is_rejected(burst)
        for _ in range(8):
            fillers.append(disk.fill())
            is_rejected("1x100x10")
        for filler in fillers:
            filler.unlink()
        assert not is_rejected("4x2x1000000")


@pytest.mark.benchmark
def test_the_embedded_benchmark_compares_with_sqlite(tmp_path):
    sizes = ["--rows", "500", "--keys", "1000", "--delta-keys", "100", "--rounds", "1", "--seconds", "0.02"]
    command = [Aviary.executable.parent / "aviary-bench", "embedded", *sizes, "--json", "--directory", tmp_path]
    table = json.loads(subprocess.run(command, capture_output=True, check=True, timeout=120).stdout)["sqlite"]
    assert len(table) == 10 and all(row["aviary"][0] > 0 and row["sqlite"][0] > 0 for row in table.values()), table


@pytest.mark.benchmark
def test_the_collections_benchmark_compares_with_sqlite(tmp_path):
    sizes = ["--records", "500", "--rounds", "1", "--seconds", "0.02", "--json", "--directory", tmp_path]
    command = [Aviary.executable.parent / "aviary-bench", "collections", "--sizes", "1", *sizes]
    output = subprocess.run(command, capture_output=True, check=True, timeout=120).stdout
    figures = json.loads(output)["findings"]["figures"]
    assert len(figures) == 22 + 31 * 3 and all(figure["rounds"][0] > 0 for figure in figures), figures
    assert [figure["server"] for figure in figures[22:]] == ["aviary", "sqlite", "lmdb"] * 31


@pytest.mark.benchmark
def test_the_collections_benchmark_measures_selected_rows_at_each_size(tmp_path):
    sizes = ["--query-records", "1000", "--sizes", "1,2", "--rounds", "2", "--seconds", "0.01", "--directory", tmp_path]
    command = [Aviary.executable.parent / "aviary-bench", "collections", *sizes, "--readers", "1,3", "--json", "--only"]
    output = subprocess.run([*command, "PAGE OF 100"], capture_output=True, check=True, timeout=120).stdout
    figures = json.loads(output)["findings"]["figures"]
    rows = ["Plain: page of 100 with data", "Plain: page of 100 with data, 3 tasks"]
    subjects = [f"{row}, {count} values" for count in (2000, 4000) for row in rows for _ in range(3)]
    assert [figure["subject"] for figure in figures] == subjects
    assert all(len(figure["rounds"]) == 2 for figure in figures)
    assert subprocess.run([*command, "no such row"], capture_output=True, timeout=120).returncode == 64


@pytest.mark.alone
def test_each_write_waits_for_one_holder_of_priority(server):
    with Wire(server.start().port) as owner, Wire(server.port) as writer:
        owner.connect()
        writer.connect()
        owner.create("/n")
        tickets = [f"/zookeeper/priority-{number}" for number in (1, 2)]
        for ticket in tickets:
            assert owner.create(ticket, b"/n\n", flags=EPHEMERAL).error == 0
        for ticket in tickets:
            writer.submit(*multi_set("/n", b"writer"))
            for _ in range(3):
                owner.set("/n", b"owner")
            released = owner.delete(ticket).zxid
            assert writer.receive().zxid > released
