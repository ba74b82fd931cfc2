"""Sequence counters, zxids, encodings and ACLs of znodes that come from outside."""

import contextlib
import json

import pytest

from support.clients import kazoo
from support.control import aviaryctl, znodes
from support.server import Aviary


def lines(*objects: dict) -> str:
    return "".join(json.dumps(each) + "\n" for each in objects)


@contextlib.contextmanager
def serving(folder):
    with Aviary(folder) as server, kazoo(server.start()) as client:
        yield server, client


def test_counters_and_zxids_survive_every_import(tmp_path):
    aviaryctl("import", "-", tmp_path / "old/data", input=lines({"path": "/locks/lock-1200000000"}))
    with serving(tmp_path / "old") as (old, client):
        client.delete("/locks/lock-1200000000")
        client.create("/runs/run-1767225600", makepath=True)
        dump = lines(*znodes(old.data).values())
        aviaryctl("import-zookeeper", "--lossy", "--live", old.hosts, tmp_path / "live/data")
        lost = [client.set("/runs", b"lost").mzxid for _ in range(20)]
    aviaryctl("import", "-", tmp_path / "dump/data", input=dump)
    aviaryctl("import", "-", tmp_path / "reversed/data", input="\n".join(reversed(dump.splitlines())))
    for name in ("live", "dump", "reversed"):
        with serving(tmp_path / name) as (_, client):
            assert client.create("/locks/lock-", sequence=True) == "/locks/lock-1200000001"
            assert client.exists("/runs").cversion == 1
            assert client.exists("/locks").pzxid > lost[-1]


def test_an_added_name_raises_a_given_counter(tmp_path):
    parent = {"path": "/q", "czxid": 1, "cversion": 10, "children": 0}
    aviaryctl("import", "-", tmp_path, input=lines(parent, {"path": "/q/n-0000000007"}))
    assert znodes(tmp_path)["/q"]["cversion"] == 2 * 8 - 1


def test_a_container_keeps_the_children_that_precede_it(tmp_path):
    aviaryctl("import", "-", tmp_path, input=lines({"path": "/a/b"}, {"path": "/a", "container": True}))
    found = znodes(tmp_path)
    assert found["/a"]["container"] and "/a/b" in found


@pytest.mark.parametrize(
    ("field", "cause"),
    [
        ('"data": "München"', "line 1: the text is not UTF-8"),
        ('"acl": []', "acl must have 1 to"),
        ('"acl": [{"scheme": "wrold", "id": "anyone", "permissions": "r"}]', '"wrold" is unknown'),
        ('"acl": [{"scheme": "ip", "id": "nowhere", "permissions": "r"}]', "ID is invalid"),
        (f'"czxid": {2**64 - 1}', "above 2^62"),
    ],
)
def test_invalid_lines_are_refused(tmp_path, field, cause):
    (tmp_path / "dump").write_text(f'{{"path": "/a", {field}}}', encoding="latin-1")
    assert cause in aviaryctl("import", tmp_path / "dump", tmp_path / "data", status=65)


def test_a_restored_name_does_not_block_its_parents_sequence(tmp_path):
    dump = tmp_path / "dump"
    dump.write_text(lines({"path": "/q/job-0000000003"}, {"path": "/q/run-1767225600"}), encoding="utf-8-sig")
    with serving(tmp_path) as (server, client):
        client.create("/q")
        aviaryctl("restore-subtree", dump, "/q/job-0000000003", "-s", server.hosts)
        assert client.create("/q/job-", sequence=True) == "/q/job-0000000004"
        assert "counter stays at 6" in aviaryctl("restore-subtree", dump, "/q/run-1767225600", "-s", server.hosts)


def test_a_large_znode_is_restored_or_nothing_is(tmp_path):
    unrelated = {"path": "/other", "acl": [{"scheme": "custom", "id": "1", "permissions": "r"}]}
    (tmp_path / "dump").write_text(lines(unrelated, {"path": "/a"}, {"path": "/a/large", "data": "x" * 1_500_000}))
    with Aviary(tmp_path) as server:
        command = ("restore-subtree", tmp_path / "dump", "/a", "-s", server.start().hosts)
        assert "raise jute.maxbuffer" in aviaryctl(*command, status=1)
        server.stop()
        # The exact size of the request.
        server.start(["--max-frame-bytes", str(1_500_000 + 73)])
        assert "2 created" in aviaryctl(*command)


def test_a_line_without_czxid_keeps_its_other_fields(tmp_path):
    line = {"path": "/a", "version": 7, "aversion": 2, "ctime_ms": 1_000, "mtime_ms": 2_000, "mzxid": 9}
    aviaryctl("import", "-", tmp_path, input=lines(line, line))
    assert line.items() <= znodes(tmp_path)["/a"].items()


def test_two_different_lines_for_one_path_are_refused(tmp_path):
    (dump := tmp_path / "dump").write_text(lines({"path": "/a", "data": "1"}, {"path": "/a", "data": "2"}))
    assert "two different lines" in aviaryctl("import", dump, tmp_path / "imported", status=65)
    with serving(tmp_path) as (server, client):
        assert "line 2: two different" in aviaryctl("restore-subtree", dump, "/a", "-s", server.hosts, status=65)
        assert not client.exists("/a")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_credentials_may_have_any_line_ends(tmp_path, encoding):
    (auth := tmp_path / "auth").write_bytes("\r\ndigest:app:secret\r\n\r\n".encode(encoding))
    (login := tmp_path / "login").write_bytes("\r\napp:secret\r\n".encode(encoding))
    with serving(tmp_path) as (server, _):
        aviaryctl("create", "/private", "--acl", "auth::cdrwa", "--login", login, "-s", server.hosts)
        assert "--types-from" in aviaryctl("import-zookeeper", "--live", server.hosts, tmp_path / "copy", status=65)
        aviaryctl("import-zookeeper", "--lossy", "--live", server.hosts, tmp_path / "copy", "--auth-file", auth)
    assert "/private" in znodes(tmp_path / "copy")
