"""Logins by SASL and by the server's own users, and a server that serves nobody without one."""

import contextlib
import time

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, KazooException, NoAuthError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_acl
from puresasl.client import SASLClient

from support import java
from support.clients import kazoo
from support.control import aviaryctl
from support.jute import Writer
from support.realm import Realm
from support.server import ZooKeeper, wait_until
from support.wire import Closed, Op, Wire, create_body

JAAS = "java.security.auth.login.config"
DIGEST = "org.apache.zookeeper.server.auth.DigestLoginModule required"
KERBEROS = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true useTicketCache=false"


@pytest.fixture
def jaas(tmp_path):
    """For servers and for Java's client."""
    path = tmp_path / "jaas.conf"
    path.write_text(
        f'Server {{\n  {DIGEST} // those who may\n  user_app="geheim-ü"\n  user_root="above";\n}};\n'
        f'Client {{ {DIGEST} username="app" password="geheim-ü"; }};\n'
    )
    return path


def digest(name: str, password: str) -> dict:
    return {"mechanism": "DIGEST-MD5", "username": name, "password": password}


def log_in(wire, name: str, password: str):
    """By DIGEST-MD5; gives the last reply."""
    client = SASLClient("zk-sasl-md5", "zookeeper", **digest(name, password))
    challenge = wire.call(Op.SASL, Writer().buffer(b"").bytes).body
    wire.response = Writer().buffer(client.process(challenge)).bytes
    return wire.call(Op.SASL, wire.response)


def check_refused(server, options: dict):
    client = KazooClient(hosts=server.hosts, sasl_options=options)
    with contextlib.closing(client), pytest.raises((KazooException, KazooTimeoutError)):
        try:
            client.start(timeout=3)
            wait_until(lambda: not client.connected, 10, "the login fails")
            client.get("/")
        finally:
            client.stop()


@pytest.mark.filterwarnings("ignore:Passing SASL configuration")
@pytest.mark.smoke
def test_digest_md5_with_kazoo(server, jaas):
    server.settings["superUser.1"] = "root"
    server.start(environment={"SERVER_JVMFLAGS": f"-D{JAAS}={jaas}"})
    with kazoo(server, sasl_options=digest("app", "geheim-ü")) as app, kazoo(server) as nobody:
        app.create("/own", b"1", acl=[make_acl("sasl", "app", all=True)])
        app.create("/auth", acl=[make_acl("auth", "", all=True)])
        assert app.get("/own")[0] == b"1" and app.get_acls("/auth")[0] == app.get_acls("/own")[0]
        with pytest.raises(NoAuthError):
            nobody.get("/own")
    with kazoo(server, auth_data=[("sasl", "root:above")]) as root:
        root.set("/own", b"2")
    check_refused(server, digest("app", "mistaken"))
    check_refused(server, digest("nobody", "mistaken"))
    server.wait_for_output("sasl:app.*wrong password", "no such user")


def test_digest_md5_with_java(server, jaas, keys):
    keys.secure(server, {JAAS: jaas, "sessionRequireClientSASLAuth": "true", "ssl.clientAuth": "none"}).start()
    # From 3.9.3 on the client has no DIGEST-MD5 unless it is told so.
    properties = {JAAS: jaas, "zookeeper.fips-mode": "false"}
    said = java.zkcli(server.hosts, properties, "create /a hello sasl:app:rw", "get /a")
    assert "\nhello\n" in said, said
    said = java.curator(server.secure_hosts, properties | keys.for_java())
    assert "read 500000" in said and "sasl: app" in said, said


def test_a_response_serves_once_and_users_change(server, jaas):
    server.settings |= {JAAS: jaas, "SASLAuthenticationProvider.superPassword": "highest"}
    with Wire(server.start().port) as first, Wire(server.port) as second, Wire(server.port) as third:
        first.connect(), second.connect(), third.connect()
        assert log_in(first, "super", "highest").error == 0 and ("super", "") in first.call(Op.WHO_AM_I).body
        second.call(Op.SASL, Writer().buffer(b"").bytes)
        assert second.call(Op.SASL, first.response).error == -115 and second.is_closed()
        jaas.write_text(jaas.read_text().replace("above", "beyond"))
        server.wait_for_output("reloaded")
        assert log_in(third, "root", "beyond").error == 0


@pytest.mark.parametrize(
    "settings",
    [
        {}, {"allowSaslFailedClients": "true"}, {"sessionRequireClientSASLAuth": "true"},
        {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest,sasl"},
    ],
    ids=["free", "failures stay", "sasl", "schemes"],
)  # fmt: skip
def test_answers_are_zookeepers(server, jaas, tmp_path, settings):
    def answers(server):
        found = []
        for begin in (
            lambda wire: wire.ping(), lambda wire: wire.create("/a"), lambda wire: wire.auth("digest", b"a:b"),
            lambda wire: wire.auth("sasl", b"root"), lambda wire: wire.auth("x509", b""),
            lambda wire: log_in(wire, "root", "above"), lambda wire: log_in(wire, "root", "mistaken"),
        ):  # fmt: skip
            with Wire(server.port) as wire:
                wire.connect()
                found.append([])
                with contextlib.suppress(Closed, ConnectionError):
                    found[-1].append(begin(wire).error)
                    found[-1].append(wire.call(Op.WHO_AM_I).body)
        return found

    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        for each in (theirs, server):
            each.settings |= settings | {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
            each.start(environment=dict.fromkeys(["JAVA_TOOL_OPTIONS", "JVMFLAGS"], f"-D{JAAS}={jaas}"))
        assert answers(server) == answers(theirs)


# kazoo's thread ends with an exception when a required login fails.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_kerberos(server, tmp_path, monkeypatch):
    with Realm(tmp_path / "realm") as realm:
        own, app, _ = realm.keytab("zookeeper/127.0.0.1"), realm.keytab("app/worker"), realm.keytab("web/127.0.0.1")
        realm.start(environment=realm.environment)
        for key, value in realm.environment.items():
            monkeypatch.setenv(key, value)
        jaas = tmp_path / "jaas.conf"
        server.settings |= {JAAS: jaas, "sessionRequireClientSASLAuth": "true"}
        jaas.write_text(f'Server {{ {KERBEROS} keyTab="{app}" principal="zookeeper/127.0.0.1"; }};')
        assert "No key table entry" in server.refuse(status=78)
        jaas.write_text(
            f'Server {{ {KERBEROS} keyTab="{own}" principal="zookeeper/127.0.0.1"; }};\n'
            f'Client {{ {KERBEROS} keyTab="{app}" principal="app/worker"; }};'
        )
        server.start()
        realm.run("kinit", "-kt", app, "app/worker")
        with kazoo(server, sasl_options={"mechanism": "GSSAPI"}) as client:
            client.create("/own", b"hello", acl=[make_acl("auth", "", all=True)])
            assert client.get_acls("/own")[0] == [make_acl("sasl", "app/worker@AVIARY.TEST", all=True)]
        check_refused(server, {"mechanism": "GSSAPI", "service": "web"})
        server.wait_for_output("authentication failed.*Kerberos: .*web/127.0.0.1")
        server.stop()
        server.settings |= {"kerberos.removeHostFromPrincipal": "true", "kerberos.removeRealmFromPrincipal": "true", "superUser": "app"}
        properties = {JAAS: jaas, "java.security.krb5.conf": realm.configuration, "zookeeper.server.principal": "zookeeper/127.0.0.1"}
        said = java.zkcli(server.start().hosts, properties, "get /own", "whoami")
        assert "\nhello\n" in said and "sasl: app\n" in said, said


@pytest.fixture
def users(server, tmp_path):
    path = tmp_path / "users"
    aviaryctl("user", "add", path, "app", input="with:colon\n")
    aviaryctl("user", "add", path, "root", "--super", input="with:colon\n")
    server.settings |= {"aviary.usersFile": path, "enforce.auth.enabled": "true", "enforce.auth.schemes": "user"}
    return path


def test_users_of_the_server(server, users, tmp_path):
    assert aviaryctl("user", "list", users) == "app\nroot (super)\n"
    assert len({line.rsplit(":")[-1] for line in users.read_text().splitlines()}) == 2, "the same password, and other hashes"

    def errors(scheme, credentials, path):
        """A write right behind the login, which must wait for it."""
        found = []
        with contextlib.suppress(Closed), Wire(server.port) as wire:
            wire.connect()
            login = Writer().int32(0).string(scheme).buffer(credentials).bytes
            wire.submit_together((Op.AUTH, login), (Op.CREATE, create_body(path, b"hello", [(31, "auth", "")])))
            for _ in range(2):
                found.append(wire.receive().error)
        return found

    server.start()
    assert errors("digest", b"app:with:colon", "/a") == errors("user", b"app:with:colon", "/b") == [0, 0]
    for credentials in (b"app:mistaken", b"app:", b"app", b"nobody:with:colon", b""):
        assert errors("user", credentials, "/no") == [-115]
    assert errors("digest", b"nobody:x", "/no") == [0, -124]
    with kazoo(server, auth_data=[("digest", "root:with:colon")]) as root:
        assert root.get_acls("/a")[0] == [make_acl("user", "app", all=True)] and not root.exists("/no")
    (tmp_path / "login").write_text("app:with:colon\n")
    assert aviaryctl("get", "/a", "-s", server.hosts, "--login", tmp_path / "login") == "hello"
    assert "requires authentication" in aviaryctl("get", "/a", "-s", server.hosts, status=1)
    aviaryctl("user", "remove", users, "app")
    server.wait_for_output("reloaded")
    assert errors("user", b"app:with:colon", "/no") == [-115]


def test_a_removed_user_loses_its_connections(server, users, jaas):
    server.settings |= {JAAS: jaas, "enforce.auth.schemes": "user,sasl"}
    aviaryctl("user", "add", users, "kept", input="with:colon\n")
    server.start()
    with contextlib.ExitStack() as stack:
        removed, demoted, kept, removed_sasl, kept_sasl = wires = [stack.enter_context(Wire(server.port)) for _ in range(5)]
        for wire in wires:
            wire.connect(40_000)
        for wire, name in ((removed, b"app"), (demoted, b"root"), (kept, b"kept")):
            assert wire.auth("user", name + b":with:colon").error == 0
        assert log_in(removed_sasl, "root", "above").error == log_in(kept_sasl, "app", "geheim-ü").error == 0
        aviaryctl("user", "add", users, "kept", input="another\n")
        jaas.write_text(jaas.read_text().replace("user_root", "user_other").replace("geheim", "another"))
        users.write_text(users.read_text().replace("root:super", "root:user"))
        assert [wire.is_closed(15) for wire in (demoted, removed_sasl)] == [True, True]
        jaas.write_text("")
        server.wait_for_output("SASL authentication is disabled")
        aviaryctl("user", "remove", users, "app")
        assert removed.is_closed(15)
        assert kept.exists("/").error == kept_sasl.exists("/").error == 0
    server.wait_for_output("the user was removed")


def test_a_restored_user_regains_its_identity(server, users):
    del server.settings["enforce.auth.enabled"], server.settings["enforce.auth.schemes"]
    with kazoo(server.start(), auth_data=[("digest", "app:with:colon")]) as app:

        def may_read():
            with contextlib.suppress(ConnectionLoss):
                try:
                    return app.get("/own") is not None
                except NoAuthError:
                    return False

        app.create("/own", acl=[make_acl("auth", "", all=True)], ephemeral=True)
        saved = users.read_text()
        users.write_text("")
        wait_until(lambda: may_read() is False, 30, "the identity is gone")
        users.write_text(saved)
        wait_until(may_read, 30, "the identity is back")


def test_a_required_certificate(server, keys):
    keys.secure(server, {"ssl.clientAuth": "want", "enforce.auth.enabled": "true", "enforce.auth.schemes": "x509"}).start()
    for port, context, error in ((server.port, None, -124), (server.secure_port, keys.context(), -124), (server.secure_port, keys.context(keys.app), 0)):
        with Wire(port, tls=context) as wire:
            wire.connect()
            assert wire.exists("/").error == error


def test_before_a_login_there_is_little_memory_and_time(server, users):
    with Wire(server.start().port) as large, Wire(server.port) as slow, Wire(server.port) as known:
        large.connect(40_000), slow.connect(40_000), known.connect(40_000)
        known.auth("user", b"app:with:colon")
        large.send((500_000).to_bytes(4, "big"))
        assert large.is_closed(5) and known.create("/a", bytes(500_000)).error == 0
        with pytest.raises((Closed, ConnectionError)):
            for _ in range(60):
                slow.auth("ip", b"")
                time.sleep(0.5)
        assert known.ping().error == 0
