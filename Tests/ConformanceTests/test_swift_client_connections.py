"""The Swift client's connections: pings, frozen and wiped servers, chroots and SASL."""

import concurrent.futures
import contextlib
import shutil
import socket
import struct
import threading

import pytest

from support.clients import fresh_path, kazoo
from support.control import aviaryctl
from support.jute import Writer
from support.realm import Realm
from support.server import Aviary, ZooKeeper
from support.wire import Op
from test_logins import DIGEST, JAAS, KERBEROS
from test_swift_client import start


@pytest.fixture(params=[Aviary, ZooKeeper], ids=lambda kind: kind.name)
def server(request, tmp_path):
    with request.param(tmp_path / "server") as own:
        yield own


@contextlib.contextmanager
def running(*arguments):
    """client-check, which is killed if it hangs or the test fails."""
    with start(*arguments) as program:
        watchdog = threading.Timer(120, program.kill)
        watchdog.start()
        try:
            yield program
        finally:
            watchdog.cancel()
            program.kill()


@contextlib.contextmanager
def paused(program):
    assert program.stdout.readline() == "ready\n"
    yield
    print(file=program.stdin, flush=True)


def output(*arguments) -> str:
    with running(*arguments) as program:
        return program.stdout.read()


@contextlib.contextmanager
def next_connection(listener):
    listener.settimeout(60)
    with listener.accept()[0] as connection, connection.makefile("rwb") as stream:
        connection.settimeout(60)
        yield stream


def read_frame(stream) -> bytes:
    return stream.read(int.from_bytes(stream.read(4)))


def test_pings_follow_the_granted_timeout(monkeypatch):
    monkeypatch.setenv("SESSION_TIMEOUT", "1000000000")
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        running(f"127.0.0.1:{listener.getsockname()[1]}", "calls"),
        next_connection(listener) as stream,
    ):
        read_frame(stream)
        stream.write(Writer().buffer(Writer().int32(0).int32(12_000).int64(1).buffer(bytes(16)).bytes).bytes)
        stream.flush()
        assert [struct.unpack_from(">ii", read_frame(stream))[1] for _ in range(2)] == [Op.EXISTS, Op.PING]


def test_frozen_servers_are_skipped(shared):
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(10) as pool:
        frozen = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(15)]
        hosts = ",".join([shared.hosts, *(f"127.0.0.1:{each.getsockname()[1]}" for each in frozen)])
        lists = pool.map(lambda _: aviaryctl("ls", "/zookeeper", "-s", hosts, "--timeout", 60), range(10))
        assert list(lists) == ["config\nquota\n"] * 10


@pytest.mark.parametrize("fate", ["wiped", "restored"])
def test_sessions_end_when_the_server_loses_writes(server, tmp_path, fate):
    with running(server.start().hosts, "history") as program:
        with paused(program):
            if fate == "restored":
                server.kill()
                shutil.copytree(server.data, tmp_path / "copy", ignore=shutil.ignore_patterns("control"))
                server.start()
        with paused(program):
            server.kill()
            shutil.rmtree(server.data)
            if fate == "restored":
                (tmp_path / "copy").rename(server.data)
            server.start()
        assert program.stdout.read() == "done\n"


def test_a_session_survives_an_outage_longer_than_its_timeout(server):
    with running(server.start().hosts, "outage") as program:
        with paused(program):
            server.kill()
            # The client omits its zxid once the session timeout has passed.
            with socket.create_server(("127.0.0.1", server.port)) as listener:
                zxid = None
                while zxid != 0:
                    with next_connection(listener) as stream:
                        zxid = struct.unpack_from(">iq", read_frame(stream))[1]
            server.start()
        assert program.stdout.read() == "done\n"


@pytest.mark.parametrize("kind", ["shared", "oracle"])
def test_every_call_stays_below_the_chroot(kind, request):
    server, root = request.getfixturevalue(kind), fresh_path("chroot")
    hosts = f"{server.hosts}{root}"
    assert aviaryctl("create", "/a/b", "--parents", "-s", hosts) == "/a/b\n"
    assert aviaryctl("create", "/", "--sequential", "-s", hosts) == "/0000000001\n"
    with kazoo(server) as outside:
        before = outside.exists(root).cversion
        assert sorted(output(hosts, "calls").splitlines()) == ["db: 10.0.0.7", "done"]
        assert sorted(outside.get_children(root)) == ["0000000001", "a"]
        assert outside.exists(root).cversion == before + 6, "three znodes were created and deleted"
        outside.delete(root, recursive=True)


def test_a_live_import_refuses_a_chroot(shared, tmp_path):
    said = aviaryctl("import-zookeeper", "--live", f"{shared.hosts}/zookeeper", tmp_path / "data", status=(1, 64, 69))
    assert "invalid server address" in said


def start_with_sasl(server, section, *properties):
    jaas = server.folder / "jaas.conf"
    jaas.write_text(f"Server {{ {section}; }};")
    server.settings["authProvider.1"] = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    flags = " ".join([f"-D{JAAS}={jaas}", *properties])
    return server.start(environment=dict.fromkeys(["JAVA_TOOL_OPTIONS", "JVMFLAGS"], flags))


def identity_after_restart(server, *sasl) -> str:
    server.settings["sessionRequireClientSASLAuth"] = "true"
    with running(start_with_sasl(server, *sasl).hosts, "identity") as program:
        with paused(program):
            server.kill()
            start_with_sasl(server, *sasl)
        return program.stdout.read()


def test_digest_md5(server, monkeypatch):
    monkeypatch.setenv("SASL_PASSWORD", "geheim-ü")
    assert identity_after_restart(server, f'{DIGEST} user_app="geheim-ü"') == "sasl:app\ndone\n"


@pytest.mark.parametrize("allows_failure", ["false", "true"])
def test_a_wrong_password_fails_the_connect(server, monkeypatch, allows_failure):
    monkeypatch.setenv("SASL_PASSWORD", "mistaken")
    server.settings["allowSaslFailedClients"] = allows_failure
    said = output(start_with_sasl(server, f'{DIGEST} user_app="secret"').hosts, "calls")
    assert "notAuthorized: SASL authentication failed" in said and "mistaken" not in said


@pytest.mark.parametrize("kind", ["shared", "oracle"])
def test_a_server_without_sasl_fails_the_connect(kind, request, monkeypatch):
    monkeypatch.setenv("SASL_PASSWORD", "secret")
    assert "notAuthorized: SASL authentication failed" in output(request.getfixturevalue(kind).hosts, "calls")


def test_kerberos(server, tmp_path, monkeypatch):
    with Realm(tmp_path / "realm") as realm:
        own, app = realm.keytab("zookeeper/127.0.0.1"), realm.keytab("app/worker")
        realm.start(environment=realm.environment)
        for key, value in (realm.environment | {"SASL_KERBEROS": "1", "KRB5_CLIENT_KTNAME": str(app)}).items():
            monkeypatch.setenv(key, value)
        section = f'{KERBEROS} keyTab="{own}" principal="zookeeper/127.0.0.1"'
        said = identity_after_restart(server, section, f"-Djava.security.krb5.conf={realm.configuration}")
        assert said == "sasl:app/worker@AVIARY.TEST\ndone\n"
        realm.run("kdestroy")
        app.unlink()
        assert "run kinit" in output(server.hosts, "calls")
