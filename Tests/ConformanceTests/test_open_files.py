"""The limit of open files: raised by the server itself, and survived where it cannot be."""

import resource
import socket
import subprocess

import pytest

from support.server import Aviary, four_letter_word, wait_until
from support.wire import Wire

LIMIT = 256
DATA = b"\xd1" * 900_000


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


@pytest.fixture(autouse=True)
def many_files_here():
    """The tests themselves have more connections than a server may have."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def figures(server) -> dict[str, str]:
    lines = four_letter_word(server.port, b"mntr").decode().splitlines()
    return dict(line.split("\t", 1) for line in lines)


def has_room(server) -> bool:
    """A server without room closes a new connection, which resets it if the command has already arrived."""
    try:
        return b"Mode:" in four_letter_word(server.port, b"srvr")
    except (ConnectionResetError, BrokenPipeError):
        return False


def test_raises_its_limit(server):
    server.start(wrapper=["prlimit", f"--nofile={LIMIT}:{LIMIT * 2}"])
    found = figures(server)
    assert int(found["zk_max_file_descriptor_count"]) == LIMIT * 2
    assert 0 < int(found["zk_open_file_descriptor_count"]) < LIMIT


def test_more_clients_than_files(server):
    """Those beyond the limit are turned away; who is there goes on, and the log takes new files meanwhile."""
    server.start(wrapper=["prlimit", f"--nofile={LIMIT}:{LIMIT}"])
    with Wire(server.port, seconds=60) as first:
        first.connect(timeout=40_000)
        assert first.create("/x").error == 0
        crowd = [socket.create_connection(("127.0.0.1", server.port)) for _ in range(LIMIT * 2)]
        for _ in range(80):
            assert first.set("/x", DATA).error == 0
        server.wait_for_output("the limit is 256")
        for connection in crowd:
            connection.close()
        wait_until(lambda: has_room(server), 30, "there is room for others again")
        assert first.get("/x").error == 0


def test_no_file_left(server):
    """Others may take the last descriptor: connections wait, and are taken when there is one."""
    server.start()
    with Wire(server.port, seconds=60) as first:
        first.connect(timeout=40_000)
        limit = ["prlimit", f"--pid={server.process.pid}"]
        subprocess.run([*limit, "--nofile=8:"], check=True)
        with Wire(server.port, seconds=60) as second:
            wait_until(lambda: "cannot accept connections" in server.output, 30, "the server says why")
            for index in range(80):
                assert first.create(f"/x{index}", b"1").error == 0
            assert server.output.count("cannot accept connections") == 1
            subprocess.run([*limit, f"--nofile={LIMIT}:"], check=True)
            second.connect()
            assert second.get("/x79").error == 0
