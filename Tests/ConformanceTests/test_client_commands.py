"""aviaryctl as a client of a server that runs: of aviaryd, and of ZooKeeper."""

import json
import os
import subprocess

import pytest

from support.clients import kazoo
from support.control import aviaryctl
from support.server import Aviary, free_port, wait_until

pytestmark = pytest.mark.smoke

REFUSED, NO_SUCH_ZNODE, UNAVAILABLE = 1, 66, 69


@pytest.fixture
def server(server_kind, tmp_path):
    with server_kind(tmp_path / "server") as own:
        yield own.start()


def test_a_client_needs_no_privileges(server):
    wrapper = ["setpriv", "--bounding-set=-all,+dac_override", "--"] if os.geteuid() == 0 else []
    assert "zookeeper" in aviaryctl("ls", "--server", server.hosts, wrapper=wrapper)


def test_znodes_are_made_changed_and_deleted(server):
    def ask(*arguments, status=0):
        return aviaryctl(*arguments, "--server", server.hosts, status=status)

    assert ask("create", "/a/b/c", "one", "--parents") == "/a/b/c\n"
    assert ask("get", "/a/b/c") == "one"
    assert ask("set", "/a/b/c", "two", "--version", 0) == "version 1\n"
    assert "version" in ask("set", "/a/b/c", "three", "--version", 0, status=REFUSED)
    assert json.loads(ask("get", "/a/b/c", "--json"))["data"] == "two"
    assert ask("create", "/a/n-", "--sequential").startswith("/a/n-0000")
    assert ask("ls", "/a").splitlines()[0] == "b"
    ask("rm", "/a", status=REFUSED)
    assert ask("rm", "/a", "--recursive") == "4 znodes deleted\n"
    assert "/a" in ask("get", "/a", status=NO_SUCH_ZNODE)
    assert "begin with" in ask("get", "a", status=NO_SUCH_ZNODE)


def test_changes_are_told(server):
    program = Aviary.find().with_name("aviaryctl")
    command = [program, "watch", "/", "--json", "--server", server.hosts]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watching:
        try:
            # Each create is another chance for a watch that was set late.
            numbers = iter(range(1_000))

            def told():
                aviaryctl("create", f"/x{next(numbers)}", "--server", server.hosts)
                return next(numbers) > 5

            wait_until(told, 20, "some are created")
            assert json.loads(watching.stdout.readline())["change"] == "created"
        finally:
            watching.kill()


def test_nobody_answers():
    said = aviaryctl("get", "/", "--server", f"127.0.0.1:{free_port()}", "--timeout", 0.5, status=UNAVAILABLE)
    assert "127.0.0.1" in said and "Connection refused" in said


def test_an_empty_login_file_is_refused_and_blanks_are_reported(server, tmp_path):
    login = tmp_path / "login"
    options = ["--server", server.hosts, "--login", login]
    login.write_text("\n")
    assert "holds no login" in aviaryctl("create", "/guarded", "--acl", "auth::cdrwa", *options, status=64)
    arguments = ["import-zookeeper", "--lossy", "--live", server.hosts, tmp_path / "copy", "--auth-file", login]
    assert "holds no login" in aviaryctl(*arguments, status=64)
    login.write_text("user:password \n")
    assert "count as part of the login" in aviaryctl("ls", "/", *options)


def test_a_tree_of_small_directories_is_deleted_in_batches(server):
    with kazoo(server) as client:
        transaction = client.transaction()
        for path in ["/topic", *(f"/topic/{number}{end}" for number in range(300) for end in ("", "/a", "/a/state"))]:
            transaction.create(path)
        transaction.commit()
        before = client.set("/", b"").mzxid
        assert "901 znodes deleted" in aviaryctl("rm", "-r", "/topic", "--server", server.hosts)
        assert client.set("/", b"").mzxid - before < 30
