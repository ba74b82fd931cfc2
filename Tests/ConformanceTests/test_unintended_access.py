"""Ways around ACLs that take more than one request, and clients' text in the operator's output."""

import json
import urllib.request

import pytest

from support.control import aviaryctl
from support.jute import Writer
from support.server import ZooKeeper, four_letter_word, free_port, wait_until
from support.wire import EPHEMERAL, EPHEMERAL_SEQUENTIAL, OPEN_ACL, Event, Op, multi_create, multi_get, multi_set
from test_background_reads import create_all
from test_busy_clients import ADMINISTER, OWN, connect
from test_keeper_operations import PERSISTENT, check_stat, listing, numbered
from test_logins import DIGEST, JAAS, log_in

NO_AUTH, INVALID_ACL, NO_WATCHER = -102, -114, -121
TICKET = "/zookeeper/priority-1"


@pytest.fixture
def server(server):
    server.settings |= {"superDigest": ZooKeeper.superuser_digest, "aviary.feedRetentionMinutes": 60}
    return server


def feed(wire) -> bytes:
    reply = wire.call(7010, Writer().string("/").int64(0).int32(0).bytes)
    assert reply.rest[:4] == bytes(4)
    return reply.rest


def administers(server, login) -> bool:
    with connect(server, login) as wire:
        return wire.call(ADMINISTER, Writer().string("aviary-control 1\ncommand log-level\n\n").bytes).error == 0


@pytest.mark.parametrize(
    "setting", [{}, {"skipACL": "yes"}, {"aviary.closedRoot": "true"}, {"aviary.rootOwnersAdminister": "true"}], ids=str
)
def test_joining_the_roots_acl_makes_no_administrator(server, setting):
    with connect(server.start(), b"first+admin:invented") as wire:
        assert wire.set_acl("/", [*OWN, (15, "world", "anyone")]).error == 0
    server.stop()
    server.settings |= setting | {"aviary.allowSkipACL": "true"}
    server.start()
    wait_until(lambda: b"standalone" in four_letter_word(server.port, b"srvr"), 20, "it is ready")
    assert administers(server, b"super:test")
    assert administers(server, b"first+admin:invented") == ("aviary.rootOwnersAdminister" in setting)
    if "aviary.closedRoot" in setting:
        assert administers(server, (server.data / "administrator").read_bytes().strip())


@pytest.mark.parametrize("key, error", [("superUser", 0), ("superUser.old", 0), ("superUserOld", NO_AUTH)])
def test_a_superuser_key_needs_a_dot_before_its_suffix(server, tmp_path, key, error):
    (tmp_path / "jaas").write_text(f'Server {{ {DIGEST} user_former="x"; }};')
    server.settings |= {JAAS: tmp_path / "jaas", key: "former"}
    with connect(server.start()) as wire:
        wire.create("/a", acl=[(31, "sasl", "other")])
        assert log_in(wire, "former", "x").error == 0 and wire.get("/a").error == error
    assert ("write superUser or superUser.SUFFIX" in server.output) == bool(error)


def test_a_ticket_claims_only_what_its_creator_may_read(server):
    readable = b"/open\n/open/\n/missing\n//\n"
    claim = b"/closed\n/closed/\n/closed/missing\n/closed/a/b\n/closed//\n" + readable
    readable = readable.replace(b"/missing", b"/missing/.")
    with connect(server.start(), b"super:test") as root, connect(server) as other:
        root.create("/closed", acl=OWN)
        root.create("/open")
        for op in (Op.CREATE, Op.CREATE_2, Op.CREATE_IF_NOT_EXISTS):
            assert other.create(f"{TICKET}{op}", claim, flags=EPHEMERAL, op=op).error == 0
            assert root.get(f"{TICKET}{op}").body[0] == readable
        path = other.create(TICKET[:-1], claim, flags=EPHEMERAL_SEQUENTIAL).body
        assert root.get(path).body[0] == readable
        assert other.set(path, claim).error == other.set_acl(path, OPEN_ACL).error == NO_AUTH
        ticket = multi_create(TICKET, claim, flags=EPHEMERAL)
        results = other.multi((Op.CHECK_STAT, check_stat("/")), multi_create("/a"), ticket, multi_create("/b")).body
        assert [result[2] for result in results[:4]] == [0, 0, INVALID_ACL, -2]
        assert other.create(TICKET, bytes(200_000), flags=EPHEMERAL).error == INVALID_ACL
        for alias in ("/" + TICKET, "/zookeeper//priority-2", "/zookeeper/./priority-2"):
            assert other.create(alias + "9", claim, flags=EPHEMERAL).error != 0


def test_a_ticket_with_the_open_acl_shows_no_paths(server):
    with connect(server.start(), b"owner:x") as owner, connect(server) as other:
        owner.create("/closed", acl=OWN)
        assert owner.create(TICKET, b"/closed\n", flags=EPHEMERAL).error == 0
        assert other.get(TICKET).error == other.exists(TICKET).error == NO_AUTH and b"/closed" not in feed(other)
        assert owner.delete(TICKET).error == 0


def test_an_overwrite_publishes_neither_the_saved_nor_the_present_data(server, tmp_path):
    (tmp_path / "login").touch(0o600)
    (tmp_path / "login").write_text("owner:x")
    read_only = [(1, "auth", "")]
    with connect(server.start(), b"owner:x") as owner, connect(server) as other:
        saved = {"/a/closes": (b"secret", OWN), "/a/freezes": (b"secret", read_only), "/a/opens": (b"old", OPEN_ACL)}
        owner.create("/a")
        for path, contents in saved.items():
            owner.create(path, *contents)
        before = [(owner.get(path).body[0], owner.get_acl(path).body[0]) for path in saved]
        aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
        for path in saved:
            owner.delete(path)
            owner.create(path, *((b"secret", OWN) if path == "/a/opens" else (b"new", OPEN_ACL)))
        restore = ["restore-subtree", "-s", server.hosts, "--on-conflict", "overwrite", tmp_path / "backup"]
        assert "use --login" in aviaryctl(*restore, "/a/closes", status=1)
        aviaryctl(*restore, "/a", "--login", tmp_path / "login")
        assert [(owner.get(path).body[0], owner.get_acl(path).body[0]) for path in saved] == before
        # Once the present ACL is open, only the ACL at the time of each change protects the feed.
        assert b"new" not in feed(other) and owner.set_acl("/a/closes", OPEN_ACL).error == 0
        assert b"new" in feed(other) and b"secret" not in feed(other)
        # The ACL opened in the last change, when the secret was already replaced.
        assert feed(other).count(b"\3old") == 1


def test_a_large_list_that_fails_leaves_only_the_watches_of_other_reads(server):
    with connect(server.start(), b"owner:x") as owner, connect(server) as reader:
        create_all(owner, [multi_create("/large"), *(multi_create(f"/large/{n}") for n in range(40_000))])
        owner.create("/large/protected", acl=OWN)
        # These names make the list too long for the cache, so that every request is a large read.
        for number in range(100):
            owner.create(f"/large/{number:060000}")
        reader.call(Op.ADD_WATCH, numbered("/", 0))
        failing = (Op.FILTERED_LIST, listing("/large", PERSISTENT, watch=True))
        working = multi_get("/large", True, Op.GET_CHILDREN)
        for requests in [[failing], [failing, failing], [failing, working], [working, failing]] * 3:
            reader.submit_together(*requests)
            owner.call(*multi_set("/", b""))
            received = [reader.receive() for _ in range(len(requests) + 1)]
            assert NO_AUTH in [reply.error for reply in received if not isinstance(reply, Event)]
            removal = reader.call(Op.REMOVE_WATCHES, numbered("/large", 1))
            assert removal.error == (0 if working in requests else NO_WATCHER)


@pytest.mark.parametrize("log_format", ["text", "json"])
def test_no_output_passes_a_clients_unprintable_characters(server, log_format):
    port, name = free_port(), "/a\u202eb\u2028c"
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": port, "audit.enable": "true"}
    server.settings["aviary.showZnodes"] = "true"
    with connect(server.start(["--log-format", log_format]), f"{name}:x".encode()) as wire:
        wire.create(name, name.encode())
        wire.create(f"/zookeeper/quota{name}")
        wire.create(f"/zookeeper/quota{name}/zookeeper_limits", b"count=1,bytes=-1")
        wire.create(f"/zookeeper/quota{name}/zookeeper_stats", b"count=0,bytes=0")
        wire.create(f"{name}/e", flags=EPHEMERAL)
        watched = f"{name}\x1b[31m\U000e0041\n/other-line"
        wire.exists(watched, watch=True)
        server.wait_for_output("soft quota exceeded")
        outputs = {word: four_letter_word(server.port, word).decode() for word in (b"wchp", b"wchc", b"dump", b"mntr")}
        for page in ("tree?path=/", "metrics", "commands/watches_by_path"):
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/{page}") as response:
                outputs[page] = response.read().decode()
    for source, text in (outputs | {"log": server.output}).items():
        assert "202e" in text.lower(), source
        assert not any(raw in text for raw in ("\u202e", "\u2028", "\x1b", "\U000e0041", "\n/other")), source
    assert list(json.loads(outputs["commands/watches_by_path"])["path_to_session_ids"]) == [watched]
