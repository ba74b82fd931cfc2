"""Random sequences of requests: any operation, right and wrong, by several clients, on a few znodes that they share.

A sequence is a list of steps, the same for the same seed. Each step makes sense without those before it, so that a
sequence that shows a fault can be cut down to the few steps that it takes.
"""

import dataclasses
import random
import struct

from .differential import brief
from .jute import Writer
from .wire import (
    CONTAINER, EPHEMERAL, EPHEMERAL_SEQUENTIAL, OPEN_ACL, PERSISTENT, SEQUENTIAL, TTL, TTL_SEQUENTIAL, Op, create_body,
    multi_body, set_acl_body,
)  # fmt: skip

#: Where all znodes of a sequence are.
ROOT = "/random"
CLIENTS = "ABC"
#: Among them beginnings of each other, and one that sorts before what is below the other.
NAMES = ("a", "b", "c", "ab", "a!", "\xe4")
DEPTH = 3
BAD_NAMES = ["a//b", "a/", ".", "a/../b", "", "a\0", "\ue000"]
FLAGS = {
    PERSISTENT: "PERSISTENT", EPHEMERAL: "EPHEMERAL", SEQUENTIAL: "SEQUENTIAL", EPHEMERAL_SEQUENTIAL: "EPHEMERAL_SEQUENTIAL",
    CONTAINER: "CONTAINER", TTL: "TTL", TTL_SEQUENTIAL: "TTL_SEQUENTIAL",
}  # fmt: skip
#: Operations that create, with the flags that go with them.
CREATES = [
    *((op, flags) for op in (Op.CREATE, Op.CREATE_2) for flags in range(5)), (Op.CREATE, PERSISTENT), (Op.CREATE_2, PERSISTENT),
    (Op.CREATE_CONTAINER, CONTAINER), (Op.CREATE_TTL, TTL), (Op.CREATE_TTL, TTL_SEQUENTIAL),
]  # fmt: skip
#: Longer than any sequence takes: when a time to live is over each server sees for itself.
LONG_TTL = 10**7
#: None that is not UTF-8: with that aviaryd knows a client under two names, that of its bytes and ZooKeeper's.
CREDENTIALS = [b"bob:pw", b"alice:pw", b"bob:wrong", b"no colon", b""]
BOB = "bob:ikIaKsbtGweaHnb/jKn7OHqbunM="
BAD_ACLS = [None, [], [(31, "world", "x")], [(31, "nobody", "x")], [(31, "digest", "no colon")], [(31, "ip", "1.2.3")]]
UNKNOWN_OP = 999

ONCE, PERSISTENT_WATCH, RECURSIVE_WATCH = -1, 0, 1

#: Steps that are no request.
DROP, MOVE = "drops the connection", "attaches from a new connection"
FORGET = "drops the connection and attaches with a wrong password"


@dataclasses.dataclass(frozen=True)
class Request:
    """An operation as its bytes and as a person reads it."""

    op: int
    text: str
    body: bytes = b""
    #: For setWatches, whose body begins with a zxid: so many transactions before the newest that the client has heard of.
    back: int | None = None
    #: Whether the server closes the connection after its answer.
    closes: bool = False

    @property
    def is_alone(self) -> bool:
        """ZooKeeper answers these at once, before what was asked earlier."""
        return self.op in (Op.AUTH, UNKNOWN_OP)

    @property
    def is_last(self) -> bool:
        """The client waits for the answer: behind a setACL, ZooKeeper judges some requests by the former list."""
        return self.closes or self.op == Op.SET_ACL


@dataclasses.dataclass(frozen=True)
class Step:
    """What one client does next: a request, `DROP`, `MOVE` or `FORGET`."""

    client: str
    action: Request | str
    #: Whether it waits for the answer before its next step.
    waits: bool = True
    #: Whether it is made at the same time as those around it that are also at once, whoever makes them.
    at_once: bool = False

    def __str__(self) -> str:
        text = self.action if isinstance(self.action, str) else self.action.text
        return f"{self.client} {text}{'   (all at once)' if self.at_once else '' if self.waits else '   (and does not wait)'}"


class Generator:
    """Makes one sequence. It has a rough idea of which znodes there are, so that most requests find one."""

    def __init__(self, seed: int, is_old: bool):
        self.random = random.Random(seed)
        self.is_old = is_old
        #: By path: how often data and access list were changed, as far as one can tell.
        self.known: dict[str, list[int]] = {ROOT: [0, 0]}
        #: Each sequence has some operations often and others never: so it gets further with those that it has.
        self.weights = {make: usual * self.random.choice((0, 1, 1, 4)) for make, usual in self.kinds().items()}
        self.weights[self.create] = 12
        self.has_access_lists = self.random.random() < 0.4
        #: Kinds of watches: one that fires once, a persistent one, a recursive one.
        self.watches = (ONCE, PERSISTENT_WATCH, RECURSIVE_WATCH)
        if is_old:
            # Of several kinds on one znode it forgets one, and it takes any persistent one for the kind that is asked for.
            self.watches = (self.random.choice((ONCE, ONCE, PERSISTENT_WATCH, RECURSIVE_WATCH)),)
            self.weights[self.add_watch] *= ONCE not in self.watches
            self.weights[self.remove_watches] *= ONCE in self.watches
        #: How often a client does not wait for an answer.
        self.haste = self.random.choice((0, 0.3, 0.8, 0.97))
        self.clients = CLIENTS[: self.random.randint(1, len(CLIENTS))]
        #: What the next requests are about: all znodes, or those at and below one of them.
        self.home = ROOT

    def kinds(self) -> dict:
        """What makes each kind of request, and how often it is usually wanted."""
        return {
            self.create: 12, self.delete: 8, self.set: 8, self.get: 5, self.exists: 5, self.children: 5, self.get_acl: 1,
            self.set_acl: 2, self.count_children: 1, self.ephemerals: 1, self.sync: 1, self.ping: 1, self.multi: 6,
            self.multi_read: 2, self.set_watches: 2, self.add_watch: 3, self.remove_watches: 2, self.auth: 1,
            self.who_am_i: 1, self.close_session: 0.5, self.cut_off: 0.5, self.unknown: 0.2,
        }  # fmt: skip

    def sequence(self, count: int) -> list[Step]:
        steps: list[Step] = []
        while len(steps) < count:
            steps += self.steps_at_once() if len(self.clients) > 1 and self.chance(0.02) else [self.step()]
        return steps[:count]

    def steps_at_once(self) -> list[Step]:
        """What several clients do at the same time, each with a znode of its own, so that it has one outcome."""
        steps = []
        makers = [
            self.create, self.create, self.delete, self.set, self.get, self.exists, self.children, self.get_acl, self.multi,
            self.multi_read, self.count_children, self.sync, self.who_am_i,
        ]  # fmt: skip
        for _ in range(self.random.randint(4, 30)):
            client = self.random.choice(self.clients)
            self.home = f"{ROOT}/{client.lower()}"
            steps.append(Step(client, self.random.choice(makers)(), at_once=True))
        self.home = ROOT
        return steps

    def step(self) -> Step:
        client = self.random.choice(self.clients)
        if self.random.random() < 0.01:
            return Step(client, self.random.choice((DROP, MOVE, FORGET)))
        request = self.random.choices(list(self.weights), list(self.weights.values()))[0]()
        return Step(client, request, request.is_last or not self.chance(self.haste))

    # Arguments

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def path(self) -> str:
        """Mostly a path that exists, sometimes one that could, and seldom one that cannot."""
        if self.chance(0.85):
            return min(self.random.choices(self.known_at_home(), k=2), key=len)
        return self.new_path()

    def known_at_home(self) -> list[str]:
        return [self.home, *(path for path in self.known if path.startswith(f"{self.home}/"))]

    def new_path(self) -> str:
        # Often the one that is there for certain: what was thought to be elsewhere comes back into being.
        parents = [path for path in self.known_at_home() if path.count("/") <= DEPTH]
        parent = self.home if self.chance(0.4) else self.random.choice(parents)
        return f"{parent}/{self.random.choice(BAD_NAMES if self.chance(0.03) else NAMES)}"

    def version(self, path: str, which: int = 0) -> int:
        """Mostly one that fits: that of the data, or for 1 that of the access list."""
        if self.chance(0.5):
            return -1
        if self.chance(0.8) and path in self.known:
            return self.known[path][which]
        return self.random.choice((0, 1, 2, 3, -2, 2**31 - 1, -(2**31)))

    def data(self) -> bytes | None:
        return self.random.choice((b"", b"1", b"22", b"x" * 100, None, b"y" * 5000))

    def acl(self) -> list | None:
        if not self.has_access_lists or self.chance(0.5):
            return OPEN_ACL
        if self.chance(0.1):
            return self.random.choice(BAD_ACLS)
        identities = [("world", "anyone"), ("auth", ""), ("digest", BOB), ("ip", "127.0.0.1"), ("ip", "10.0.0.0/8")]
        chosen = self.random.sample(identities, self.random.randint(1, 2))
        return [(self.random.choice((31, 31, self.random.randrange(32))), *identity) for identity in chosen]

    # Changes

    def create(self) -> Request:
        op, flags = self.random.choice(CREATES)
        if self.chance(0.03):
            flags = self.random.choice((*FLAGS, 7, -1))
        # With the flags of another operation, ZooKeeper takes -1 for no time to live.
        ttl = self.random.choice((0, -1, 2**40)) if flags in (TTL, TTL_SEQUENTIAL) and self.chance(0.1) else LONG_TTL
        return self.create_of_kind(op, flags, self.acl(), ttl)

    def create_in_multi(self) -> Request:
        """Without what makes ZooKeeper misread a multi, answer one create as another, or end for good: a wrong ttl."""
        op, flags = self.random.choice([kind for kind in CREATES if kind[0] > Op.CREATE_2 or kind[1] != CONTAINER])
        if self.is_old and op == Op.CREATE_2:
            op = Op.CREATE
        acl = self.acl()
        return self.create_of_kind(op, flags, OPEN_ACL if acl is None else acl, LONG_TTL)

    def create_of_kind(self, op: int, flags: int, acl: list | None, ttl: int) -> Request:
        path, data = self.new_path(), self.data()
        if flags == CONTAINER or op == Op.CREATE_CONTAINER:
            # No later request names it: one that has had a child would be deleted at a moment of the server's choice.
            path += "-container"
        elif flags in (PERSISTENT, EPHEMERAL, TTL):
            self.known.setdefault(path, [0, 0])
        elif self.chance(0.5):
            self.known.setdefault(f"{path}{self.random.randrange(5):010d}", [0, 0])
        name = {Op.CREATE: "create", Op.CREATE_2: "create2", Op.CREATE_CONTAINER: "createContainer"}.get(op, "createTTL")
        text = f"{name}({path!r}, {brief(data)}, {FLAGS.get(flags, flags)}{'' if acl is OPEN_ACL else f', acl={acl}'}"
        body = create_body(path, data, acl, flags)
        if op == Op.CREATE_TTL:
            text, body = f"{text}, ttl={ttl}", body + struct.pack(">q", ttl)
        return Request(op, f"{text})", body)

    def delete(self) -> Request:
        # Its znodes are deleted more often than others, and the root of all never.
        path = self.random.choice(self.known_at_home()[1:] or [self.new_path()])
        version = self.version(path)
        if not any(other.startswith(f"{path}/") for other in self.known):
            self.known.pop(path, None)
        return Request(Op.DELETE, f"delete({path!r}, {version})", Writer().string(path).int32(version).bytes)

    def set(self) -> Request:
        path, data = self.path(), self.data()
        version = self.version(path)
        if path in self.known:
            self.known[path][0] += 1
        return Request(
            Op.SET_DATA, f"setData({path!r}, {brief(data)}, {version})", Writer().string(path).buffer(data).int32(version).bytes
        )

    def set_acl(self) -> Request:
        path, acl = self.path(), self.acl()
        version = self.version(path, 1)
        if path in self.known:
            self.known[path][1] += 1
        return Request(Op.SET_ACL, f"setACL({path!r}, {acl}, {version})", set_acl_body(path, acl, version))

    def check(self) -> Request:
        """For a multi only."""
        path = self.path()
        version = self.version(path)
        return Request(Op.CHECK, f"check({path!r}, {version})", Writer().string(path).int32(version).bytes)

    def multi(self) -> Request:
        makers = [self.create_in_multi, self.delete, self.set, self.check]
        chosen = self.random.choices(makers, (4, 2, 3, 2), k=self.random.randint(0, 5))
        return self.together("multi", Op.MULTI, [make() for make in chosen])

    # Reads

    def read(self, name: str, op: int, may_watch: bool = True) -> Request:
        path, watch = self.path(), may_watch and ONCE in self.watches and self.chance(0.5)
        return Request(op, f"{name}({path!r}{', watch' if watch else ''})", Writer().string(path).boolean(watch).bytes)

    def get(self) -> Request:
        return self.read("getData", Op.GET_DATA)

    def exists(self) -> Request:
        # An old ZooKeeper lets who may not read a znode watch it: the events that come of it could not be compared.
        return self.read("exists", Op.EXISTS, may_watch=not (self.is_old and self.has_access_lists))

    def children(self) -> Request:
        name, op = self.random.choice((("getChildren", Op.GET_CHILDREN), ("getChildren2", Op.GET_CHILDREN_2)))
        return self.read(name, op)

    def named(self, name: str, op: int) -> Request:
        path = self.path()
        return Request(op, f"{name}({path!r})", Writer().string(path).bytes)

    def get_acl(self) -> Request:
        return self.named("getACL", Op.GET_ACL)

    def count_children(self) -> Request:
        return self.named("getAllChildrenNumber", Op.GET_ALL_CHILDREN_NUMBER)

    def ephemerals(self) -> Request:
        return self.named("getEphemerals", Op.GET_EPHEMERALS)

    def sync(self) -> Request:
        return self.named("sync", Op.SYNC)

    def ping(self) -> Request:
        return Request(Op.PING, "ping()")

    def who_am_i(self) -> Request:
        return Request(Op.WHO_AM_I, "whoAmI()")

    def multi_read(self) -> Request:
        kinds = [("getData", Op.GET_DATA), ("getChildren", Op.GET_CHILDREN)]
        parts = [self.read(*self.random.choice(kinds), may_watch=True) for _ in range(self.random.randint(0, 4))]
        return self.together("multiRead", Op.MULTI_READ, parts)

    def together(self, name: str, op: int, parts: list[Request]) -> Request:
        text = f"{name}({', '.join(part.text for part in parts)})"
        return Request(op, text, multi_body(*((part.op, part.body) for part in parts)))

    # Watches

    def set_watches(self) -> Request:
        op, name, kinds = self.random.choice((
            (Op.SET_WATCHES, "setWatches", [ONCE] * 3),
            (Op.SET_WATCHES_2, "setWatches2", [ONCE] * 3 + [PERSISTENT_WATCH, RECURSIVE_WATCH]),
        ))  # fmt: skip
        # ZooKeeper tells what was missed even of a znode that may not be read; `test_access.py` sees that we do not.
        wanted = [kind for kind in self.watches if kind != ONCE or not self.has_access_lists]
        lists = [[self.path() for _ in range(self.random.choice((0, 0, 1, 2)) * (kind in wanted))] for kind in kinds]
        body = Writer()
        for paths in lists:
            body.strings(paths)
        back = self.random.choice((0, 1, 3, 10, 30))
        return Request(op, f"{name}({back} transactions back, {', '.join(map(str, lists))})", body.bytes, back)

    def add_watch(self) -> Request:
        path, mode = self.path(), 2 if self.chance(0.05) else self.random.choice([kind for kind in self.watches if kind != ONCE])
        return Request(Op.ADD_WATCH, f"addWatch({path!r}, {mode})", Writer().string(path).int32(mode).bytes)

    def remove_watches(self) -> Request:
        name, op = self.random.choice((("checkWatches", Op.CHECK_WATCHES), ("removeWatches", Op.REMOVE_WATCHES)))
        path, kind = self.path(), self.random.choice((1, 2, 3, 1, 2, 3, 9))
        return Request(op, f"{name}({path!r}, {kind})", Writer().string(path).int32(kind).bytes)

    # The connection

    def auth(self) -> Request:
        scheme, credentials = "digest", self.random.choice(CREDENTIALS)
        if self.chance(0.05):
            scheme = "kerberos"
        body = Writer().int32(0).string(scheme).buffer(credentials).bytes
        return Request(Op.AUTH, f"auth({scheme!r}, {credentials!r})", body, closes=scheme != "digest")

    def close_session(self) -> Request:
        return Request(Op.CLOSE_SESSION, "closeSession()", closes=True)

    def unknown(self) -> Request:
        return Request(UNKNOWN_OP, f"operation {UNKNOWN_OP}", closes=True)

    def cut_off(self) -> Request:
        """A request whose last bytes are missing. For a write, 3.8 takes a zxid, and 3.9 none."""
        whole = self.random.choice((self.get, self.exists, self.children, self.sync, self.get_acl))()
        length = self.random.randrange(len(whole.body))
        return Request(whole.op, f"the first {length} bytes of {whole.text}", whole.body[:length])
