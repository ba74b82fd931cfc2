"""Where data and names leave a server, and what ZooKeeper's published vulnerabilities teach; the article *Security* has the table."""

import base64
import hashlib
import http.client
import re
import subprocess

import pytest

from support.cluster import Cluster, free_ports
from support.control import aviaryctl
from support.jute import Writer
from support.server import Aviary, four_letter_word, wait_until
from support.wire import EPHEMERAL, Op, Wire

LOGIN = b"owner:swordfish"
HASH = base64.b64encode(hashlib.sha1(LOGIN).digest()).decode()
OWN = [(31, "digest", f"owner:{HASH}")]
NO_AUTH = -102


@pytest.fixture
def server(server):
    (server.http_port,) = free_ports(1)
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": server.http_port, "aviary.showZnodes": "true"}
    return server


def ask(server, path: str, headers: dict = {}) -> tuple[int, bytes]:
    connection = http.client.HTTPConnection("127.0.0.1", server.http_port, timeout=30)
    try:
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def client(server, login: bytes | None = None) -> Wire:
    wire = Wire(server.port)
    wire.connect()
    if login:
        assert wire.auth("digest", login).error == 0
    return wire


def all_that_is_told(server) -> bytes:
    """To somebody who proves nothing."""
    words = b"conf cons dump envi mntr stat wchc wchp".split()
    commands = "conf cons dump env mntr wchc wchp".split()
    paths = ["/", "/metrics", *(f"/commands/{name}" for name in commands)]
    return b"".join([*(four_letter_word(server.port, word) for word in words), *(ask(server, path)[1] for path in paths)])


@pytest.mark.parametrize("shows_all", ["false", "true"])
def test_monitoring_names_what_anybody_may_see(server, shows_all):
    server.settings["aviary.showAllNames"] = shows_all
    with client(server.start(), LOGIN) as owner:
        owner.create("/hidden", acl=OWN), owner.create("/visible")
        for top in ("/hidden", "/visible"):
            owner.create(f"{top}/lock", flags=EPHEMERAL), owner.exists(f"{top}/not/yet", watch=True)
            owner.create(f"/zookeeper/quota{top}"), owner.create(f"/zookeeper/quota{top}/zookeeper_limits", b"count=9,bytes=-1")
            owner.create(f"/zookeeper/quota{top}/zookeeper_stats", b"count=0,bytes=0")
        told = all_that_is_told(server)
        assert b"/visible/lock" in told and b"/visible/not/yet" in told and b"visible_quota" in told
        # The status page lists only the busiest paths, and those below /zookeeper/quota are public.
        assert shows_all == "true" or b"<td>/hidden" not in told
        told = re.sub(rb"<td>/[^<]*", b"", told)
        assert told.count(b"hidden") == (told.count(b"visible") if shows_all == "true" else 0)


def test_the_page_is_no_way_around_a_login(server):
    server.settings |= {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
    with client(server.start(), LOGIN) as owner:
        owner.create("/inside", b"value", flags=EPHEMERAL)
        assert ask(server, "/tree?path=/inside")[0] == ask(server, "/tree?path=/missing")[0] == 403
        assert b"inside" not in all_that_is_told(server)
        owner.set_acl("/", OWN)
        assert ask(server, "/commands/snapshot", {"Authorization": f"digest {LOGIN.decode()}"})[0] == 403


@pytest.mark.smoke
def test_events_need_the_right_to_read(server):
    """CVE-2024-23944; and a watch that is set again does not tell when a znode was changed."""
    with client(server.start(), LOGIN) as owner, client(server) as other:
        other.call(Op.ADD_WATCH, Writer().string("/").int32(1).bytes)
        owner.create("/hidden", acl=OWN), owner.set("/hidden", b"1")
        assert other.set_watches(0, data=["/hidden"], exist=["/hidden"], child=["/hidden"]).error == 0
        owner.delete("/hidden"), owner.create("/visible")
        assert other.receive().path == "/visible"


@pytest.mark.smoke
def test_digests_are_for_those_who_may_change_them(server):
    """CVE-2019-0201."""
    with client(server.start(), LOGIN) as owner, client(server) as other:
        owner.create("/closed", acl=OWN), owner.create("/readable", acl=OWN + [(1, "world", "anyone")])
        assert other.get_acl("/closed").error == NO_AUTH
        assert other.get_acl("/readable").body[0][0] == (31, "digest", "owner:x")


def test_snapshots_are_for_the_owner(server):
    """CVE-2024-51504 (an address that a header claims) and CVE-2025-58457 (some right at the root is enough)."""
    login = {"Authorization": f"digest {LOGIN.decode()}"}
    server.settings["aviary.rootOwnersAdminister"] = "true"
    with client(server.start(), LOGIN) as owner:
        assert ask(server, "/commands/snapshot", login)[0] == 403, "a root that is open has no owner"
        owner.set_acl("/", [(31, "ip", "192.0.2.1"), (31, "ip", "127.0.0.1"), (17, *OWN[0][1:])])
        assert ask(server, "/commands/snapshot", {"Authorization": "ip", "X-Forwarded-For": "192.0.2.1"})[0] == 403
        assert ask(server, "/tree", {"X-Forwarded-For": "192.0.2.1"})[0] == 403
        assert ask(server, "/commands/snapshot", login)[0] == 403
        owner.set_acl("/", OWN)
        assert ask(server, "/commands/snapshot", login)[0] == 200
        assert ask(server, "/commands/restore", login)[0] == 404


def test_long_lists_are_off_or_bounded(server):
    """CVE-2017-5637."""
    del server.settings["4lw.commands.whitelist"]
    with client(server.start()) as wire:
        for first in range(0, 110_000, 10_000):
            wire.set_watches(0, exist=[f"/{number}" for number in range(first, first + 10_000)])
        assert all(b"not in the whitelist" in four_letter_word(server.port, word) for word in (b"wchp", b"wchc", b"dump"))
        assert b"too many entries to list" in ask(server, "/commands/wchp")[1]


@pytest.mark.parametrize("arguments", [["{}"], ["get", "/{}"], ["ls", "--tls", "{}"], ["ls", "--login", "{}"], ["create", "/{}"]])
def test_long_arguments(shared, arguments):
    """CVE-2016-5017: an error, and no signal."""
    command = [Aviary.find().with_name("aviaryctl"), *(word.format("x" * 100_000) for word in arguments), "-s", shared.hosts]
    assert subprocess.run(command, capture_output=True, timeout=60).returncode in (64, 66, 73)


def test_no_password_and_no_data_in_any_message(server, keys, tmp_path):
    """CVE-2026-24308, and the audit log in a file that is rotated."""
    audit = tmp_path / "audit.log"
    aviaryctl("user", "add", tmp_path / "users", "app", input="swordfish\n")
    passwords = ["ssl.keyStore.password", "ssl.quorum.trustStore.password", "ssl.keystore.pasword", "SASLAuthenticationProvider.superPassword"]
    keys.secure(server, dict.fromkeys(passwords, "swordfish") | {"aviary.auditFile": audit, "aviary.usersFile": tmp_path / "users"})
    server.start(["--log-level=trace", "-Dzookeeper.ssl.trustStore.password=swordfish"])
    with Wire(server.secure_port, tls=keys.context(keys.issue("CN=a:b,O=c"))) as wire:
        wire.connect(), wire.auth("digest", LOGIN), wire.auth("user", b"app:swordfish")
        wire.create("/a", b"swordfish")
        wire.auth("digest", b"swordfish")
        wire.set_acl("/a", OWN + [(1, "auth", "owner:swordfish"), (1, "digest", "by-mistake:swordfish")])
        told = all_that_is_told(server).decode()
        rotated = audit.rename(tmp_path / "audit.1")
        wait_until(lambda: wire.set("/a", b"swordfish") and audit.exists(), 10, "there is a new file", pause=0.2)
        assert wire.auth("user", b"app:swordfish2").error == -115
    server.stop()
    lines = rotated.read_text() + audit.read_text()
    assert r"user=x509:CN=a:b\,O=c,owner,user:app,127.0.0.1 znode=/a" in lines and " audit " not in server.output
    assert "operation=login result=success" in lines and "operation=login result=failure" in lines
    for text in (lines, told, server.output):
        assert "swordfish" not in text and HASH not in text


def check_closed(server, login: bytes):
    with client(server) as nobody, client(server, login) as administrator:
        for path in ("/a", "/zookeeper/a", "/zookeeper/quota/a"):
            assert nobody.create(path).error == NO_AUTH
        assert nobody.children("/").error == nobody.set_acl("/", OWN).error == NO_AUTH
        assert administrator.create("/a").error == administrator.delete("/a").error == 0


@pytest.mark.parametrize("candidate", [None, "admin:left-by-a-crash\n"])
def test_a_closed_root(server, candidate):
    if candidate:
        with client(server.start()) as wire:
            wire.set_acl("/", [(15, "world", "anyone"), *OWN])
        server.kill()
        (server.data / "administrator.candidate").touch(mode=0o600)
        (server.data / "administrator.candidate").write_text(candidate)
    server.settings["aviary.closedRoot"] = "true"
    server.start()
    wait_until(lambda: ask(server, "/readyz")[0] == 200, 20, "clients are served")
    file = server.data / "administrator"
    login = file.read_bytes().strip()
    assert file.stat().st_mode & 0o077 == 0 and login.decode() not in server.output and candidate in (None, file.read_text())
    check_closed(server, login)
    assert "zookeeper" in aviaryctl("ls", "-s", server.hosts, "--login", file)
    aviaryctl("create", "/app", "--acl", "x509:CN=a:b:ra", "--acl", "world:anyone:r", "-s", server.hosts, "--login", file)
    with client(server) as nobody:
        assert nobody.get_acl("/app").body[0] == [(17, "x509", "CN=a:b"), (1, "world", "anyone")]
    assert server.stop() == 0
    aviaryctl("verify", server.data)
    file.unlink()
    check_closed(server.start(), login)
    assert not list(server.data.glob("administrator*"))


def test_a_cluster_has_one_first_administrator(tmp_path):
    with Cluster(tmp_path, 3, settings={"aviary.closedRoot": "true"}) as cluster:
        cluster.start()
        (file,) = tmp_path.glob("*/data/administrator*")
        for replica in cluster:
            check_closed(replica, file.read_bytes().strip())
