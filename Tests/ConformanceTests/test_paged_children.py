"""Paged children, and the detection of extensions."""

import subprocess

import pytest

from support.control import aviaryctl
from support.jute import Reader, Writer
from support.server import Aviary
from support.wire import Op, Wire, multi_create

CHILD_PAGE = 7000
EXTENSIONS = "/zookeeper/extensions/."


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def fill(wire, parent, names):
    wire.create(parent)
    for start in range(0, len(names), 500):
        creates = [multi_create(f"{parent}/{name}") for name in names[start : start + 500]]
        assert wire.multi(*creates).body[0][0] == Op.CREATE


def page(wire, path, after="", limit=5000):
    """The names and whether they are the last ones, or an error code."""
    reply = wire.call(CHILD_PAGE, Writer().string(path).string(after).int32(limit).bytes)
    reader = Reader(reply.rest)
    return reply.error or (reader.strings(), reader.boolean())


def test_the_list_of_extensions_is_no_znode(server):
    with connect(server.start()) as wire:
        assert b"7000" in wire.get(EXTENSIONS).body[0].split(b",")
        assert wire.children("/zookeeper").body[0] == ["config", "quota"]
        wire.create("/zookeeper/extensions")
        assert wire.create(EXTENSIONS).error != 0


def test_pages_merge_the_store_with_recent_changes(server):
    names = [f"n{number:04}" for number in range(1200)]
    with connect(server.start()) as wire:
        fill(wire, "/d", names[::2])
        aviaryctl("snapshot", server.data)
        fill(wire, "/d", names[1::2])
        wire.delete(f"/d/{names.pop(4)}")
        assert page(wire, "/d") == (names[:1000], False)
        assert page(wire, "/d", names[999], 199) == (names[1000:], True)
        assert page(wire, "/d", "n0004", 2) == (["n0005", "n0006"], False)
        assert page(wire, "/d", "z" * 100_000) == ([], True)
        wire.create("/closed", acl=[(30, "world", "anyone")])
        assert [page(wire, "/closed"), page(wire, "/none"), page(wire, "/d", limit=0)] == [-102, -101, -8]
        assert wire.call(CHILD_PAGE, b"\0").error == -5


@pytest.mark.parametrize("kind", ["shared", "oracle"])
def test_tools_page_or_fall_back(kind, request):
    server = request.getfixturevalue(kind)
    names = [f"n{number:04}" for number in range(2100)]
    with connect(server) as wire:
        fill(wire, "/paged", names)
    assert aviaryctl("ls", "/paged", "--paged", "-s", server.hosts).split() == names
    assert aviaryctl("ls", "/", "--paged", "-s", f"{server.hosts}/paged").split() == names
    assert "2101 znodes deleted" in aviaryctl("rm", "-r", "/paged", "-s", server.hosts)


def test_a_fallback_between_two_pages_returns_each_name_once(server):
    # The server orders these names by their hashes. One page exceeds the capacity of a pipe, so the tool waits there.
    long = ["kl"[number // 500] * 600 + str(number) for number in range(1000)]
    later = [f"n{number}" for number in range(17_000)]
    with connect(server.start()) as wire:
        fill(wire, "/d", long)
        assert len(page(wire, "/d")[0]) < 500
        command = [Aviary.find().with_name("aviaryctl"), "ls", "/d", "--paged", "-s", server.hosts]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as tool:
            first = tool.stdout.readline()
            fill(wire, "/d", later)
            assert (first + tool.stdout.read()).split() == sorted(long + later)
        assert tool.returncode == 0
