"""What ClickHouse Keeper's clients ask for beyond ZooKeeper's operations."""

import struct

import pytest

from support.clients import fresh_path, kazoo
from support.jute import Reader, Writer
from support.wire import EPHEMERAL, Event, Op, Wire, create_body, multi_body, multi_create, multi_get

ALL, PERSISTENT, EPHEMERALS = range(3)
FLAGS = "/keeper/feature_flags"


@pytest.fixture
def wire(shared):
    with Wire(shared.port) as wire:
        wire.connect()
        yield wire


def listing(path, filter=ALL, watch=False, more=()):
    body = Writer().string(path).boolean(watch).raw(bytes([filter])).bytes
    return body + bytes(more)


def numbered(path, number=-1):
    return Writer().string(path).int32(number).bytes


@pytest.mark.smoke
def test_lists(wire):
    path = fresh_path("lists")
    wire.create(path)
    wire.create(f"{path}/a", b"1")
    wire.create(f"{path}/b", None)
    wire.create(f"{path}/e", b"2", flags=EPHEMERAL)
    for filter, names in ((ALL, ["a", "b", "e"]), (PERSISTENT, ["a", "b"]), (EPHEMERALS, ["e"])):
        reply = wire.call(Op.FILTERED_LIST, listing(path, filter))
        assert reply.body[0] == names and reply.body[1].child_count == 3 and not reply.rest
    names, stat, stats, data = wire.call(Op.FILTERED_LIST_WITH_DATA, listing(path, more=(1, 1))).body
    assert dict(zip(names, data)) == {"a": b"1", "b": None, "e": b"2"}
    assert [entry.ephemeral_owner != 0 for entry in stats] == [name == "e" for name in names]
    reply = wire.call(Op.FILTERED_LIST_WITH_DATA, listing(path, more=(0, 0)))
    assert reply.body[2:] == ([], []) and not reply.rest
    wire.create(f"{path}/a/1")
    wire.create(f"{path}/a/1/2")
    reply = wire.call(Op.LIST_RECURSIVE, numbered(path, 100))
    assert sorted(reply.body) == [f"{path}/{name}" for name in ("a", "a/1", "a/1/2", "b", "e")]
    assert reply.body[-1] == f"{path}/a/1/2"
    assert len(wire.call(Op.LIST_RECURSIVE, numbered(path, 2)).body) == 2
    assert wire.call(Op.LIST_RECURSIVE, numbered(path, 0)).body == []
    assert wire.call(Op.LIST_RECURSIVE, numbered(f"{path}/missing", 9)).error == -101
    assert wire.call(Op.FILTERED_LIST, listing(path, watch=True)).error == 0
    wire.submit(Op.DELETE, numbered(f"{path}/e"))
    event = wire.receive()
    assert isinstance(event, Event) and event.path == path


@pytest.mark.smoke
def test_lists_tell_nothing_of_what_may_not_be_read(wire):
    path = fresh_path("secret")
    wire.create(path)
    wire.create(f"{path}/a")
    wire.create(f"{path}/hidden", b"secret", acl=[(30, "world", "anyone")])
    wire.create(f"{path}/hidden/below")
    assert wire.call(Op.FILTERED_LIST, listing(path)).body[0] == ["a", "hidden"]
    assert wire.call(Op.FILTERED_LIST, listing(path, PERSISTENT)).error == -102
    assert wire.call(Op.FILTERED_LIST_WITH_DATA, listing(path, more=(0, 1))).error == -102
    assert wire.call(Op.LIST_RECURSIVE, numbered(path, 100)).body == [f"{path}/a"]


def test_writes(wire):
    path = fresh_path("writes")
    for _ in range(2):
        assert wire.call(Op.CREATE_IF_NOT_EXISTS, create_body(path, b"1")).body == path
    assert wire.call(Op.CREATE_IF_NOT_EXISTS, create_body(f"{path}/a/b")).error == -101
    assert wire.call(Op.CREATE_IF_NOT_EXISTS, create_body(f"{path}/a", flags=2)).error == -8
    wire.create(f"{path}/a")
    # What cannot be deleted stays, and is no error.
    for victim, version in ((path, -1), (f"{path}/a", 7), (f"{path}/missing/a", -1)):
        assert wire.call(Op.TRY_REMOVE, numbered(victim, version)).error == 0
    assert wire.children(path).body[0] == ["a"]
    assert wire.call(Op.TRY_REMOVE, numbered(f"{path}/a", 0)).error == 0
    assert wire.children(path).body[0] == []


def test_removal_of_a_subtree(shared, wire):
    path = fresh_path("removal")
    for name in ("", "/a", "/a/1", "/a/2", "/b"):
        wire.create(path + name)
    with Wire(shared.port) as other:
        other.connect()
        other.create(f"{path}/b/e", flags=EPHEMERAL)
        other.exists(f"{path}/b/e", watch=True)
        before = wire.exists(path).zxid
        assert wire.call(Op.REMOVE_RECURSIVE, numbered(path, 5)).error == -111
        assert wire.call(Op.LIST_RECURSIVE, numbered(path, 100)).body != []
        reply = wire.call(Op.REMOVE_RECURSIVE, numbered(path, 6))
        assert reply.error == 0 and reply.zxid >= before + 2
        assert other.receive().path == f"{path}/b/e"
        assert other.exists(path).error == -101
        # The ephemeral was forgotten with its znode.
        assert other.create(path, flags=EPHEMERAL).error == 0
    assert wire.call(Op.REMOVE_RECURSIVE, numbered(f"{path}-missing", 6)).error == 0
    for special in ("/", "/zookeeper", "/zookeeper/config"):
        assert wire.call(Op.REMOVE_RECURSIVE, numbered(special, 1000)).error == -8


def test_removal_takes_the_permission_for_each(wire):
    path = fresh_path("kept")
    wire.create(path)
    wire.create(f"{path}/a", acl=[(23, "world", "anyone")])
    wire.create(f"{path}/a/b")
    assert wire.call(Op.REMOVE_RECURSIVE, numbered(path, 100)).error == -102
    assert wire.exists(f"{path}/a/b").error == 0


def check_stat(path, version=-1, **fields):
    names = ("czxid", "mzxid", "ctime", "mtime", "version", "cversion", "aversion", "owner", "length", "children", "pzxid")
    return numbered(path, version) + struct.pack(">qqqqiiiqiiq", *(fields.get(name, -1) for name in names))


def test_conditions(wire):
    path = fresh_path("conditions")
    assert wire.call(Op.CHECK_NOT_EXISTS, numbered(path)).error == 0
    wire.create(path, b"12")
    assert wire.call(Op.CHECK_NOT_EXISTS, numbered(path)).error == -110
    assert wire.call(Op.CHECK_NOT_EXISTS, numbered(path, 0)).error == -110
    assert wire.call(Op.CHECK_NOT_EXISTS, numbered(path, 1)).error == 0
    assert wire.call(Op.CHECK_STAT, check_stat(path, version=0, length=2, children=0)).error == 0
    assert wire.call(Op.CHECK_STAT, check_stat(path, length=3)).error == -103
    assert wire.call(Op.CHECK_STAT, check_stat(f"{path}/a")).error == -101


def test_in_a_multi(wire):
    path = fresh_path("multi")
    reply = wire.multi(
        (Op.CHECK_NOT_EXISTS, numbered(path)),
        (Op.CREATE_IF_NOT_EXISTS, create_body(path)),
        (Op.CREATE_IF_NOT_EXISTS, create_body(f"{path}/a")),
        (Op.CHECK_STAT, check_stat(path, children=1)),
        (Op.TRY_REMOVE, numbered(path)),
        (Op.REMOVE_RECURSIVE, numbered(f"{path}/a", 10)),
    )
    assert reply.body[:-1] == [(501, 0, None), (502, 0, path), (502, 0, f"{path}/a"), (504, 0, None), (505, 0, None), (503, 0, None)]
    reply = wire.multi(multi_create(f"{path}/b"), (Op.REMOVE_RECURSIVE, numbered(path, 10)), (Op.CHECK_STAT, check_stat(path)))
    assert [code for _, code, _ in reply.body[:-1]] == [0, 0, -101]
    assert wire.children(path).body[0] == []


def test_reads_in_a_multi_follow_the_client(wire):
    """ZooKeeper's clients and Keeper's read the error of one read in different forms; Keeper's begin by asking for flags."""
    path = fresh_path("reads")
    wire.create(path, b"1")
    missing = multi_get(f"{path}/missing")
    assert wire.multi(missing, op=Op.MULTI_READ).body[0] == (-1, -101, -101)
    assert wire.multi(multi_get(path, op=Op.EXISTS), op=Op.MULTI_READ).error == -5
    data, stat = wire.get(FLAGS).body
    assert data == b"\xff\xfe" and stat.data_length == 2
    assert wire.get("/keeper/api_version").body[0] == b"3"
    reads = [missing, (Op.EXISTS, missing[1]), multi_get(path, watch=True), (Op.FILTERED_LIST, listing(path))]
    wire.submit(Op.MULTI_READ, multi_body(*reads))
    reader = Reader(wire.receive_frame())
    assert (reader.int32(), reader.int64() > 0, reader.int32()) == (wire.next_xid - 1, True, 0)
    for op, error, count in ((4, -101, 0), (3, -101, 0), (4, 0, 5 + 68), (12, 0, 4 + 68)):
        assert (reader.int32(), reader.boolean(), reader.int32()) == (op, False, error)
        reader.raw(count)
    assert reader.rest == b"\xff\xff\xff\xff\x01\xff\xff\xff\xff"
    wire.submit(Op.SET_DATA, Writer().string(path).buffer(b"").int32(-1).bytes)
    assert wire.receive().path == path


def test_a_znode_of_ones_own_says_what_a_server_can(server):
    with kazoo(server.start()) as client:
        assert client.exists("/keeper") is None
        client.create("/keeper/feature_flags", b"\0", makepath=True)
        with Wire(server.port) as wire:
            wire.connect()
            assert wire.get(FLAGS).body[0] == b"\0"


def test_one_request_does_not_go_through_everything_again_and_again(wire):
    path = fresh_path("many")
    wire.create(path)
    for first in range(0, 3_000, 1_000):
        wire.multi(*[multi_create(f"{path}/{number}") for number in range(first, first + 1_000)])
    assert wire.get(FLAGS).error == 0
    nothing = (Op.FILTERED_LIST, listing(path, EPHEMERALS))
    assert wire.multi(*[nothing] * 20, op=Op.MULTI_READ).error == 0
    assert wire.multi(*[nothing] * 1_000, op=Op.MULTI_READ).error == -8
    assert wire.call(Op.REMOVE_RECURSIVE, numbered(path, 10_000)).error == 0
