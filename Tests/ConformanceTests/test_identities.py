"""Digest algorithms, the order of whoAmI, and login files that define no user."""

import base64
import hashlib

import pytest

from support.control import aviaryctl
from support.jute import Reader
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import BODIES, Op, Wire

ALGORITHM = "DigestAuthenticationProvider.digestAlg"
JAAS = "java.security.auth.login.config"
NO_AUTH, AUTH_FAILED = -102, -115
CREATOR = [(31, "auth", "")]


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def identity(credentials, algorithm):
    digest = base64.b64encode(hashlib.new(algorithm, credentials.encode()).digest()).decode()
    return f"{credentials.partition(':')[0]}:{digest}"


def log_in(server, credentials):
    wire = Wire(server.port)
    wire.connect()
    assert wire.auth("digest", credentials.encode()).error == 0
    return wire


def test_sha256_digests_are_zookeepers(server, tmp_path):
    settings = {ALGORITHM: "SHA-256", "DigestAuthenticationProvider.superDigest": identity("root:above", "sha256")}
    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        for each in (theirs, server):
            each.settings |= settings | {"aviary.acceptSha1Digests": "false"}
            with log_in(each.start(), "app:secret") as owner, log_in(each, "root:above") as root:
                owner.create("/auth", acl=CREATOR)
                assert owner.get_acl("/auth").body[0] == [(31, "digest", identity("app:secret", "sha256"))]
                owner.create("/sha1", acl=[(31, "digest", identity("app:secret", "sha1"))])
                assert [owner.get("/auth").error, owner.get("/sha1").error, root.get("/sha1").error] == [0, NO_AUTH, 0]


def test_sha1_entries_keep_matching_by_default(server):
    server.settings |= {ALGORITHM: "SHA-256", "DigestAuthenticationProvider.superDigest": identity("root:a", "sha1")}
    with log_in(server.start(), "app:secret") as owner, log_in(server, "root:a") as root:
        for algorithm in ("sha1", "sha256"):
            owner.create(f"/{algorithm}", acl=[(31, "digest", identity("app:secret", algorithm))])
            assert owner.get(f"/{algorithm}").error == root.get(f"/{algorithm}").error == 0
        assert owner.call(Op.WHO_AM_I).body == [("digest", "app"), ("ip", "127.0.0.1")]
        owner.create("/auth", acl=CREATOR)
        assert owner.get_acl("/auth").body[0] == [(31, "digest", identity("app:secret", "sha256"))]
    assert "aviary.acceptSha1Digests=false" in server.output


def test_the_first_administrator_and_the_audit_log_use_the_algorithm(server):
    server.settings |= {ALGORITHM: "SHA3-512", "aviary.acceptSha1Digests": "false"}
    server.settings |= {"aviary.closedRoot": "true", "audit.enable": "true"}
    server.start()
    wait_until((server.data / "administrator").exists, 20, "the root is closed")
    assert "zookeeper" in aviaryctl("ls", "-s", server.hosts, "--login", server.data / "administrator")
    with log_in(server, (server.data / "administrator").read_text().strip()) as wire:
        wire.auth("digest", b"password-without-user")
        assert wire.create("/audited").error == 0
    server.wait_for_output("/audited")
    assert "password-without-user" not in server.output


def test_the_digest_scheme_can_be_disabled(server, tmp_path):
    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        for each in (theirs, server):
            each.settings["DigestAuthenticationProvider.enabled"] = "false"
            with Wire(each.start().port) as wire:
                wire.connect()
                assert wire.auth("digest", b"app:secret").error == AUTH_FAILED, each.name


def test_who_am_i_has_zookeepers_order(server, oracle, monkeypatch):
    def in_order(reader: Reader):
        return [(reader.string(), reader.string()) for _ in range(reader.int32())]

    def answers(target):
        with log_in(target, "bücher:secret") as wire:
            for number in range(9):
                wire.auth("digest", f"user{number}:secret".encode())
                yield wire.call(Op.WHO_AM_I).body

    monkeypatch.setitem(BODIES, Op.WHO_AM_I, in_order)
    assert list(answers(server.start())) == list(answers(oracle))


def test_a_login_file_without_users_is_reported_at_start_and_on_reload(server, tmp_path):
    users, jaas = tmp_path / "users", tmp_path / "jaas.conf"
    aviaryctl("user", "add", users, "app", input="secret\n")
    jaas.write_text("")
    server.settings |= {"aviary.usersFile": users, JAAS: jaas}
    server.start().wait_for_output("warning .*jaas.conf: SASL authentication is disabled")
    assert "users file is empty" not in server.output
    users.write_text("")
    server.wait_for_output("warning .*users: no user can log in: the users file is empty")


def test_blanks_around_a_line_of_the_users_file(server, tmp_path):
    users = tmp_path / "users"
    aviaryctl("user", "add", users, "app", input="secret\n")
    users.write_text(f"  # indented\n {users.read_text().strip()} \t\n")
    server.settings["aviary.usersFile"] = users
    with log_in(server.start(), "app:secret") as wire:
        assert ("user", "app") in wire.call(Op.WHO_AM_I).body
    aviaryctl("user", "remove", users, "app")
    assert aviaryctl("user", "list", users) == ""
