"""Every operation and extension, sent by each kind of identity against a protected subtree."""

import dataclasses
import re
import struct

import pytest

from support.clients import fresh_path
from support.cluster import Cluster
from support.jute import Writer
from support.server import CHECKOUT, ZooKeeper, wait_until
from support.wire import (
    CONTAINER,
    EPHEMERAL,
    TTL,
    Op,
    Wire,
    create_body,
    multi_body,
    multi_get,
    multi_set,
    set_acl_body,
)
from test_keeper_operations import FLAGS, check_stat, listing, numbered

OK, UNIMPLEMENTED, NO_AUTH, NODE_EXISTS, NO_WATCHER = 0, -6, -102, -110, -121
LOGINS = {"anonymous": None, "other": b"other:x", "owner": b"owner:x", "superuser": b"super:test"}
#: In the protected znode's data, and in the name and the data of a child. No request contains it.
SECRET = b"classified"
OPERATIONS = {
    name: int(number)
    for file in (CHECKOUT / "Sources").rglob("OpCode.swift")
    for name, number in re.findall(r"case (\w+) = (-?[\d_]+)", file.read_text())
}


@dataclasses.dataclass
class Row:
    #: Makes the request's body from a `Scene`.
    body: object = lambda _: b""
    #: The error for clients without permission, and for those with it.
    denied: int = NO_AUTH
    granted: int = OK
    #: Whether, with permission, the reply shows the secret; the tree changes; that fires a watch; a watch is set.
    reveals: bool = False
    changes: bool = False
    fires: bool = False
    watches: bool = False
    #: The requests that can hold the operation; None stands for the operation alone.
    within: tuple = (None,)
    privileged: tuple = ("owner", "superuser")


def write(body, **options):
    return Row(body, changes=True, fires=True, within=(None, Op.MULTI), **options)


def read(body, **options):
    return Row(body, **{"reveals": True, "watches": True, "within": (None, Op.MULTI_READ)} | options)


def unprotected(body=Row.body, error=OK, **options):
    return Row(body, denied=error, granted=error, **options)


def at(scene) -> Writer:
    return Writer().string(scene.path)


def watched(scene):
    return at(scene).boolean(True).bytes


def creation(flags=0, more=b""):
    return write(lambda scene: create_body(f"{scene.path}/new", b"", scene.acl, flags) + more)


def restored_watches(list_count):
    return unprotected(lambda scene: bytes(8) + Writer().strings([scene.path]).bytes * list_count, watches=True)


def leaf(scene):
    return numbered(f"{scene.path}/leaf")


INTERNAL = unprotected(lambda scene: numbered(scene.path), UNIMPLEMENTED)
ROWS = {
    "create": creation(),
    "create2": creation(),
    "createContainer": creation(CONTAINER),
    "createTTL": creation(TTL, struct.pack(">q", 10**9)),
    "createIfNotExists": creation(),
    "delete": write(leaf),
    "tryRemove": write(leaf),
    "removeRecursive": write(lambda scene: numbered(scene.path, 100)),
    "setData": write(lambda scene: multi_set(scene.path, b"new")[1]),
    "setACL": Row(lambda scene: set_acl_body(scene.path, scene.acl), changes=True),
    "multi": unprotected(lambda _: multi_body()),
    "check": Row(leaf, within=(Op.MULTI,)),
    "checkRead": Row(lambda scene: at(scene).raw(b"\1\0\0").bytes, within=(Op.MULTI,)),
    "checkRange": Row(lambda scene: at(scene).string("x").buffer(None).raw(bytes(12)).bytes, within=(Op.MULTI,)),
    "checkStat": Row(lambda scene: check_stat(scene.path), within=(None, Op.MULTI)),
    "checkNotExists": Row(leaf, granted=NODE_EXISTS, within=(None, Op.MULTI)),
    "exists": read(watched, reveals=False),
    "getData": read(watched),
    "getChildren": read(watched),
    "getChildren2": read(watched),
    "filteredList": read(lambda scene: listing(scene.path, watch=True)),
    "filteredListWithData": read(lambda scene: listing(scene.path, watch=True, more=(1, 1))),
    "listRecursive": read(lambda scene: numbered(scene.path, 100), watches=False),
    "multiRead": unprotected(lambda _: multi_body()),
    "getACL": Row(lambda scene: at(scene).bytes),
    "getAllChildrenNumber": Row(lambda scene: at(scene).bytes),
    "getEphemerals": unprotected(lambda scene: at(scene).bytes),
    "childPage": Row(lambda scene: at(scene).string("").int32(10).bytes, reveals=True),
    "changePage": unprotected(lambda scene: at(scene).int64(scene.first_zxid).int32(0).bytes, reveals=True),
    "openView": unprotected(),
    "closeView": unprotected(lambda scene: scene.view),
    "viewZnode": Row(lambda scene: at(scene).raw(scene.view).boolean(True).bytes, reveals=True),
    "viewValues": Row(
        lambda scene: at(scene).raw(scene.view).int32(-1).buffer(None).buffer(None).int32(10).raw(b"\0\2").bytes,
        reveals=True,
    ),
    "viewChildren": Row(
        lambda scene: at(scene).raw(scene.view).buffer(None).buffer(None).int32(10).raw(b"\0\2").bytes, reveals=True
    ),
    "addWatch": unprotected(lambda scene: numbered(scene.path, 1), watches=True),
    "setWatches": restored_watches(3),
    "setWatches2": restored_watches(5),
    "checkWatches": unprotected(lambda scene: numbered(scene.path, 3), NO_WATCHER),
    "removeWatches": unprotected(lambda scene: numbered(scene.path, 3), NO_WATCHER),
    "administer": Row(
        lambda scene: Writer().string(f"aviary-control 1\ncommand session\nid {scene.session}\n\n").bytes,
        reveals=True,
        privileged=("superuser",),
    ),
    "reconfig": Row(
        lambda _: Writer().string(None).string("99").string(None).int64(-1).bytes, privileged=("superuser",)
    ),
    "auth": unprotected(lambda _: Writer().int32(0).string("digest").buffer(b"owner:wrong").bytes),
    "sasl": unprotected(lambda _: Writer().buffer(b"").bytes, UNIMPLEMENTED),
    "whoAmI": unprotected(),
    "sync": unprotected(lambda scene: at(scene).bytes),
    "ping": unprotected(),
    "closeSession": unprotected(),
    "createSession": INTERNAL,
    "deleteContainer": INTERNAL,
    "error": INTERNAL,
    "notification": INTERNAL,
}


class Client(Wire):
    def __init__(self, server, identity):
        super().__init__(server.port, seconds=30)
        self.connect(timeout=40_000)
        self.event_count = 0
        assert not LOGINS[identity] or self.auth("digest", LOGINS[identity]).error == OK

    def ask(self, op, body=b"") -> tuple[int, bytes]:
        """Returns the error and the undecoded body, and counts the events before them."""
        self.submit(op, body)
        while (frame := self.receive_frame())[:4] == b"\xff" * 4:
            self.event_count += 1
        return struct.unpack(">i", frame[12:16])[0], frame[16:]

    def has_events(self) -> bool:
        self.ask(Op.SYNC, Writer().string("/").bytes)
        return self.event_count > 0

    def has_changes(self, path, zxid) -> bool:
        error, page = self.ask(OPERATIONS["changePage"], Writer().string(path).int64(zxid).int32(0).bytes)
        assert (error, page[:4]) == (OK, bytes(4))
        return path.encode() in page


class Scene:
    """A subtree that only `owner` may use."""

    def __init__(self, owner, sender):
        self.path, self.session = fresh_path("protected"), owner.session.session_id % 2**64
        self.first_zxid = owner.create(self.path, SECRET, [(31, "auth", "")]).zxid - 1
        self.acl = owner.get_acl(self.path).body[0]
        owner.create(f"{self.path}/{SECRET.decode()}", SECRET, self.acl, EPHEMERAL)
        self.last_zxid = owner.create(f"{self.path}/leaf", b"", self.acl).zxid
        self.view = sender.ask(OPERATIONS["openView"])[1][:8]


@pytest.fixture(scope="module")
def follower(tmp_path_factory):
    settings = {"superDigest": ZooKeeper.superuser_digest, "reconfigEnabled": "true", "aviary.feedRetentionMinutes": 60}
    with Cluster(tmp_path_factory.mktemp("access"), 3, settings=settings) as cluster:
        server = cluster.start().followers()[0]
        for identity in ("other", "owner"):
            with Client(server, identity) as client:
                wait_until(lambda: client.get(FLAGS).error == OK, 20, "the command version is active")
                # Any client can do this, so it must give no privilege.
                assert client.set_acl("/", [*client.get_acl("/").body[0], (31, "auth", "")]).error == OK
        yield server


def observe(server, name, identity, within):
    row = ROWS[name]
    with Client(server, "owner") as owner, Client(server, identity) as sender, Client(server, "other") as outsider:
        scene = Scene(owner, sender)
        for watcher in (owner, outsider):
            assert watcher.ask(Op.ADD_WATCH, numbered(scene.path, 1))[0] == OK
        sender.ask(*multi_get(FLAGS))
        request = (OPERATIONS[name], row.body(scene))
        error, reply = sender.ask(within, multi_body(request)) if within else sender.ask(*request)
        if within:
            assert error == OK
            (error,) = struct.unpack(">i", reply[5:9])
        seen = {"error": error, "reveals": SECRET in reply, "fires": owner.has_events()}
        seen["changes"] = owner.has_changes(scene.path, scene.last_zxid)
        owner.ask(*multi_set(scene.path, SECRET))
        owner.ask(Op.CREATE, create_body(f"{scene.path}/later", b"", scene.acl))
        seen["watches"] = error != UNIMPLEMENTED and name != "closeSession" and sender.has_events()
        assert not outsider.has_events() and not outsider.has_changes(scene.path, scene.first_zxid)
        return seen


def test_the_table_matches_the_servers_operations(follower):
    assert set(ROWS) == set(OPERATIONS)
    with Client(follower, "anonymous") as client:
        extensions = client.get("/zookeeper/extensions/.").body[0].split(b",")
    assert set(map(int, extensions)) <= set(OPERATIONS.values())


@pytest.mark.parametrize("name", sorted(OPERATIONS))
def test_reply_events_and_feed(follower, name):
    row = ROWS[name]
    for identity in LOGINS:
        is_granted = identity in row.privileged
        expected = {key: is_granted and getattr(row, key) for key in ("reveals", "fires", "changes", "watches")}
        expected["error"] = row.granted if is_granted else row.denied
        for within in row.within:
            assert observe(follower, name, identity, within) == expected, (identity, within)
