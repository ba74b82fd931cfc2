"""What aviaryctl tells of a directory that no server has open; the manual's offline examples are run as written."""

import json
import pathlib
import re
import shutil
import time

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import make_digest_acl

from support.clients import kazoo
from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary

IN_USE = 73
NO_SUCH_ZNODE = 66
DIFFERENT = 1
UNAVAILABLE = 69


@pytest.fixture
def server(tmp_path):
    """A server that was killed after a day's work: /config was deleted by mistake."""
    with Aviary(tmp_path / "server") as own:
        own.start()
        with kazoo(own) as client:
            client.create("/config", b"precious")
            client.create("/config/database", b"db1")
            for number in range(50):
                client.create(f"/jobs/{number}", makepath=True)
            client.create("/alive", ephemeral=True)
            own.before = time.time()
            time.sleep(0.01)
            client.delete("/config", recursive=True)
            client.create("/later")
            assert "in use" in aviaryctl("repair", own.data, status=IN_USE)
            own.kill()
        yield own


@pytest.mark.smoke
def test_what_there_is(server, tmp_path):
    found = aviaryctl_json("inspect", server.data)
    assert found["would_start"] and not found["clean_stop"] and found["ephemerals"] == 1
    assert found["znodes"] == 4 + 51 + 1 + 1
    text = aviaryctl("inspect", server.data)
    assert "after an unclean stop" in text and "verdict" in text

    lines = aviaryctl("store", "dump", server.data, "--json").splitlines()
    znodes = {znode["path"]: znode for znode in map(json.loads, lines)}
    assert len(znodes) == found["znodes"] and znodes["/jobs"]["cversion"] == 50
    assert "50 children" in aviaryctl("store", "tree", server.data, "--depth", 1)
    assert "does not exist" in aviaryctl("store", "get", server.data, "/config", status=NO_SUCH_ZNODE)
    assert "/alive" in aviaryctl("store", "top", server.data)
    assert aviaryctl_json("log", "stats", server.data)["operations"]["delete"] == 2
    assert aviaryctl("log", "tail", server.data, "-n", 1).count("create /later") == 1


def test_terminals_are_safe_from_paths(server):
    server.start()
    with kazoo(server) as client:
        client.create("/\u202eevil", b"\x1b[31mred\x00")
        server.kill()
    for command in (("store", "dump"), ("log", "dump"), ("store", "tree")):
        text = aviaryctl(*command, server.data)
        assert "evil" in text and "\u202e" not in text
    assert "\x1b" not in aviaryctl("store", "get", server.data, "/\u202eevil")


@pytest.mark.smoke
def test_the_past_comes_back(server, tmp_path):
    """Somebody deleted /config: who, when, and what it held."""
    *found, _ = aviaryctl("log", "grep", "/config", server.data, "--operation", "delete").splitlines()
    assert [re.search(r"delete (\S+)", line)[1] for line in found] == ["/config/database", "/config"]
    first = json.loads(
        aviaryctl("log", "grep", "/config", server.data, "--operation", "delete", "--json").splitlines()[0]
    )
    past, now = tmp_path / "past", tmp_path / "now"
    aviaryctl("snapshot", server.data, "--to", past, "--to-zxid", first["zxid"] - 1)
    aviaryctl("snapshot", "create", server.data, "--to", now)
    changes = [line for line in aviaryctl("snapshot", "diff", past, now, status=DIFFERENT).splitlines() if line[0] in "+-"]
    assert changes == ["- /config", "- /config/database", "+ /later"]
    assert aviaryctl("snapshot", "diff", now, server.data) == ""
    assert "intact" in aviaryctl("verify", past)

    shutil.rmtree(server.data)
    aviaryctl("restore", past, server.data)
    server.start()
    with kazoo(server) as client:
        assert client.get("/config/database")[0] == b"db1" and client.exists("/later") is None


def test_lines_of_json_become_a_directory(server, tmp_path):
    lines = aviaryctl("store", "dump", server.data, "--json")
    file = tmp_path / "znodes.jsonl"
    by_hand = ['{"path": "/by/hand", "data": "1"}', '{"path": "/by/n-0000000007", "czxid": 5}', '{"path": "/by"}']
    file.write_text(lines + "\n".join(by_hand))
    new = tmp_path / "new"
    assert "skipped 1 ephemeral znodes" in aviaryctl("import", file, new)
    changes = aviaryctl("snapshot", "diff", server.data, new, status=DIFFERENT).splitlines()
    assert sorted(changes) == ["+ /by", "+ /by/hand", "+ /by/n-0000000007", "- /alive", "~ /  stat"]
    file.write_text('{"path": "/a"}\n{"data": 1}\n')
    assert f"{file}, line 2" in aviaryctl("import", file, tmp_path / "other", status=65)
    with Aviary(tmp_path / "served") as served:
        shutil.copytree(new, served.data)
        served.start()
        with kazoo(served) as client:
            assert client.get("/by/hand")[0] == b"1" and len(client.get_children("/jobs")) == 50
            assert client.create("/by/n-", sequence=True) == "/by/n-0000000008"


def test_by_time(server, tmp_path):
    past = tmp_path / "past"
    aviaryctl("snapshot", server.data, "--to", past, "--to-time", int(server.before * 1_000))
    assert "precious" in aviaryctl("snapshot", "dump", past, "/config", "--json")


def test_the_article_is_true(server, tmp_path):
    """Runs every block of the manual that is marked as tested on a stopped server."""
    manual = "".join(page.read_text() for page in sorted((pathlib.Path(__file__).parents[2] / "docs").rglob("*.md")))
    blocks = re.findall(r"^<!-- tested on a stopped server -->\n```sh\n(.*?)```", manual, re.MULTILINE | re.DOTALL)
    assert len(blocks) == manual.count("<!-- tested on")
    commands = re.findall(r"^aviaryctl (.+?)(?: +#.*)?$", "".join(blocks), re.MULTILINE)
    assert len(commands) >= 22
    with Aviary(tmp_path / "other") as other:
        other.start()
        places = {"/var/lib/aviary": server.data, "/backup": tmp_path, "/var/lib/other": other.data, "SESSION": "0x1"}
        for command in commands:
            words = command.split()
            for name, place in places.items():
                words = [word.replace(name, str(place)) for word in words]
            status = DIFFERENT if "diff" in words else 0
            aviaryctl(*words, status=status)


def test_a_locked_znode_is_opened(server, tmp_path):
    """Nobody may change it any more, since the secret is lost."""
    server.start()
    with kazoo(server) as client:
        client.create("/locked", b"old", acl=[make_digest_acl("gone", "lost", all=True)])
        with pytest.raises(NoAuthError):
            client.set("/locked", b"new")
        assert "in use" in aviaryctl("edit", "access", server.data, "/locked", "world:anyone:cdrwa", status=IN_USE)
    server.stop()
    said = aviaryctl("edit", "access", server.data, "/locked", "world:anyone:cdrwa", "ip:10.0.0.0/8:r")
    assert re.search(r"/locked: digest:gone:\S+:cdrwa\nis now world:anyone:cdrwa ip:10.0.0.0/8:r", said), said
    aviaryctl("edit", "set", server.data, "/locked", "v2")
    aviaryctl("edit", "rm", server.data, "/later")
    assert "does not exist" in aviaryctl("edit", "rm", server.data, "/none", status=NO_SUCH_ZNODE)
    aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
    aviaryctl("restore", tmp_path / "backup", tmp_path / "new")
    assert "never started" in aviaryctl("edit", "rm", tmp_path / "new", "/locked", status=IN_USE)
    history = aviaryctl("log", "tail", server.data, "-n", 20)
    for change in ("set access /locked", "set /locked (2 B)", "delete /later"):
        assert history.count(change) == 1, history
    server.start()
    with kazoo(server) as client:
        assert client.get("/locked")[0] == b"v2" and not client.exists("/later")
        client.set("/locked", b"v3")


def test_each_part_vouches_for_the_others(server, tmp_path):
    server.start()
    with kazoo(server) as client:
        aviaryctl("snapshot", server.data)
        for number in range(200):
            client.create(f"/more-{number}", b"x" * number)
    server.stop()
    assert "reproduce the store's state" in aviaryctl("verify", "--replay", server.data)


def test_a_running_server_tells_of_itself(server):
    assert "inspect" in aviaryctl("status", server.data, status=UNAVAILABLE)
    server.start()
    status = aviaryctl_json("status", server.data)
    assert status["server_state"] == "standalone" and int(status["znode_count"]) > 50


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_shells_complete_it(shell):
    assert "import-zookeeper" in aviaryctl("--generate-completion-script", shell)
