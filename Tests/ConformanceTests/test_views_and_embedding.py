"""The Swift client's views and transactions against real servers, and the operation of a running embedded store."""

import json
import os
import subprocess
from types import SimpleNamespace

from support.clients import kazoo
from support.control import aviaryctl, znodes
from support.server import Aviary, free_port, wait_until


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


def test_the_embedded_benchmark_compares_with_sqlite(tmp_path):
    sizes = ["--rows", "500", "--keys", "1000", "--delta-keys", "100", "--rounds", "1", "--seconds", "0.02"]
    command = [Aviary.executable.parent / "aviary-bench", "embedded", *sizes, "--json", "--directory", tmp_path]
    table = json.loads(subprocess.run(command, capture_output=True, check=True, timeout=120).stdout)["sqlite"]
    assert len(table) == 8 and all(row["aviary"][0] > 0 and row["sqlite"][0] > 0 for row in table.values()), table
