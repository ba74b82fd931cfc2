"""Ordinary set-ups, each run on Apache ZooKeeper and on Aviary with the same configuration."""

import pytest

from support import java
from support.clients import kazoo
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import Wire
from test_read_only_mode import NOT_READ_ONLY, is_turned_away, isro, reader
from test_reconfig import SETTINGS, SUPER
from test_reconfig_like_zookeeper import Ours, Side, Theirs, entry
from test_server_lists import outcome
from test_tls_algorithms import make_key
from test_trust_stores import KEYTOOL, is_admitted, run

LIMITS = {"initLimit": 20, "syncLimit": 10}


@pytest.fixture(params=[Theirs, Ours], ids=["zookeeper", "aviaryd"])
def side(request, tmp_path):
    with Side(tmp_path, request.param, LIMITS) as cluster:
        yield cluster


@pytest.fixture(params=[ZooKeeper, Aviary], ids=lambda kind: kind.name)
def server(request, tmp_path):
    with request.param(tmp_path / "server") as own:
        own.classpath = java.CLASSPATH
        own.settings["serverCnxnFactory"] = "org.apache.zookeeper.server.NettyServerCnxnFactory"
        own.settings["secureClientPortAddress"] = "127.0.0.1"
        yield own


def begin(side, count, settings):
    members = side.replicas[:count]
    for member in members:
        member.named = members
        member.settings |= settings
        member.launch()
    side.leader(seconds=90)
    return members


def server_lines(member) -> list[str]:
    with kazoo(member) as client:
        return sorted(client.get("/zookeeper/config")[0].decode().splitlines()[:-1])


def test_read_only_mode(side, monkeypatch):
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", "-Dreadonlymode.enabled=true")
    survivor, other = begin(side, 2, {"readonlymode.enabled": "true", "localSessionsEnabled": "true"})
    with Wire(survivor.port) as wire:
        wire.connect()
        assert wire.create("/conf", b"1").error == 0 and isro(survivor) == "rw"
    other.kill()
    wait_until(lambda: isro(survivor) == "ro" and survivor.mode == "read-only", 60, "read-only mode starts")
    assert is_turned_away(survivor, read_only=False)
    with reader(survivor) as wire:
        assert wire.get("/conf").body[0] == b"1"
        assert wire.set("/conf", b"2").error == wire.sync("/").error == NOT_READ_ONLY


def test_server_ids(side):
    for member, number in zip(side, (0, 255, 1001), strict=False):
        line = f"server.{number}=127.0.0.1:{member.peer_port}:{member.election_port}"
        member.number, member.server_line = number, lambda _, line=line: line
    for member in begin(side, 3, {}):
        assert f"serverId={member.number}\n" in member.word(b"conf")
        assert [line.partition("=")[0] for line in server_lines(member)] == ["server.0", "server.1001", "server.255"]


def test_one_static_line_grows(side):
    (one,) = begin(side, 1, SETTINGS)
    two = side[2]
    two.named, two.settings = [one, two], one.settings
    two.launch()
    line = side.with_numbers(entry(2, "participant"))
    with kazoo(one, timeout=30, auth_data=[SUPER]) as admin:
        wait_until(lambda: line in outcome(admin.reconfig, line, None, None), 60, "the server is added", pause=0.5)
    side.leader(seconds=90)
    assert line in server_lines(one)


def test_forms_of_server_lines(side):
    forms = {
        "127.0.0.1:peer2:election2:OBSERVER;client2": "127.0.0.1:peer2:election2:observer;0.0.0.0:client2",
        "127.0.0.1:peer3:election3:observer;": "127.0.0.1:peer3:election3:observer",
        ":peer4:election4:observer;:client4": "localhost:peer4:election4:observer;localhost:client4",
        "0.0.0.0:peer5:election5:observer;0.0.0.0:client5": "0.0.0.0:peer5:election5:observer;0.0.0.0:client5",
    }
    observers = {f"server.{number}": side.with_numbers(form) for number, form in enumerate(forms, 2)}
    (one,) = begin(side, 1, SETTINGS | observers)
    assert [side.with_names(line).partition("=")[2] for line in server_lines(one)[1:]] == list(forms.values())


@pytest.mark.parametrize("algorithm", ["ed25519", "ec -pkeyopt ec_paramgen_curve:P-521"])
def test_key_types_and_a_trust_store_without_a_mac(server, keys, tmp_path, algorithm):
    key, own, trust = make_key(tmp_path / "own.pem", keys, algorithm), tmp_path / "own.p12", tmp_path / "trust.p12"
    run("openssl", "pkcs12", "-export", "-passout", "pass:changeit", "-in", key, "-out", own)
    plain = [f"-J-Dkeystore.pkcs12.{name}=NONE" for name in ("macAlgorithm", "certProtectionAlgorithm")]
    run(*KEYTOOL, *plain, "-importcert", "-file", keys.trust, "-keystore", trust)
    stores = {"ssl.keyStore.location": own, "ssl.keyStore.password": "changeit", "ssl.trustStore.location": trust}
    keys.secure(server, stores).start()
    context = keys.context(key)
    wait_until(lambda: is_admitted(server, context), 30, f"{server.name} admits the client", pause=0.2)
