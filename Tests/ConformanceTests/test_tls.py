"""Clients over TLS: the real ones get in, and of those who do not the server says why."""

import contextlib
import datetime
import ipaddress
import queue
import subprocess
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl

from support import java
from support.certificates import DAY, Keys, read, replace
from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.jute import Writer
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import Closed, Op, Wire, multi_get, multi_set

CONFIGURATION_IS_WRONG = 78


def run(*command):
    subprocess.run(list(map(str, command)), check=True, capture_output=True, timeout=60)


def who(server, context) -> dict | None:
    """The identities of a client; None if it does not get in."""
    with contextlib.suppress(OSError, Closed), Wire(server.secure_port, tls=context) as wire:
        wire.connect()
        return dict(wire.call(Op.WHO_AM_I).body)


def openssl(server, keys, key, *options) -> bool:
    """Whether openssl's client is answered a four-letter word."""
    command = ["openssl", "s_client", "-quiet", "-connect", server.secure_hosts, "-CAfile", keys.trust, "-verify_return_error"]
    command += [*(["-cert", key, "-cert_chain", key] if key else []), *options]
    return b"imok" in subprocess.run(list(map(str, command)), input=b"ruok\n", capture_output=True, timeout=30).stdout


@pytest.mark.smoke
def test_kazoo_with_and_without_a_certificate(server, keys):
    keys.secure(server, {"ssl.clientAuth": "want", "X509AuthenticationProvider.superUser": "CN=other"}).start()
    hosts, value, events = server.secure_hosts, bytes(range(256)) * 4000, queue.Queue()
    with kazoo(server, hosts=hosts, **keys.for_kazoo(keys.app)) as app, kazoo(server, hosts=hosts, **keys.for_kazoo()) as nobody:
        app.create("/own", value, acl=[make_acl("x509", "CN=app", all=True)])
        assert app.get("/own")[0] == value
        with pytest.raises(NoAuthError):
            nobody.get("/own")
        nobody.exists("/open", watch=events.put)
        app.create("/open")
        assert events.get(timeout=10).path == "/open"
    server.kill()
    server.start()
    with kazoo(server, hosts=hosts, **keys.for_kazoo(keys.other)) as root:
        assert root.get("/own")[0] == value


@pytest.mark.parametrize("wish", ["need", "none"])
def test_zkcli_and_curator(server, keys, wish):
    keys.secure(server, {"ssl.clientAuth": wish}).start()
    properties = keys.for_java(keys.app if wish == "need" else None)
    said = java.zkcli(server.secure_hosts, properties, "create /a hello", "get /a", "whoami")
    assert "\nhello\n" in said and ("x509: CN=app" in said) == (wish == "need"), said
    said = java.curator(server.secure_hosts, properties)
    assert "read 500000" in said and ("x509: CN=app" in said) == (wish == "need"), said


def test_the_server_says_why_it_refuses(server, keys, tmp_path):
    (tmp_path / "list.crl").write_bytes(keys.revocation_list(keys.other, Encoding.DER))
    keys.secure(server, {"ssl.crl": "true", "ssl.crl.location": tmp_path / "list.crl"}).start()
    assert openssl(server, keys, keys.app, "-tls1_2") and openssl(server, keys, keys.app, "-tls1_3")
    for_servers = x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.SERVER_AUTH])
    cases = [
        (keys.app, ["-tls1", "-cipher", "ALL:@SECLEVEL=0"], "no enabled TLS version"),
        (keys.app, ["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"], "no enabled TLS version"),
        (keys.app, ["-tls1_2", "-cipher", "ECDHE-ECDSA-AES128-SHA"], "no enabled cipher suite"),
        (keys.app, ["-tls1_2", "-verify_hostname", "elsewhere.invalid"], "the peer sent an alert: bad certificate"),
        (keys.app, ["-tls1_3", "-verify_hostname", "elsewhere.invalid"], "the peer sent an alert: bad certificate"),
        (None, [], "presented no certificate"),
        (keys.issue("CN=old", ends=-DAY), [], "CN=old.*certificate has expired"),
        (keys.issue("CN=young", begins=DAY), [], "CN=young.*certificate is not yet valid"),
        (keys.other, [], "CN=other.*certificate revoked"),
        (Keys(tmp_path / "foreign").app, [], "not signed by a trusted CA"),
        (keys.issue("CN=web", for_servers), [], "CN=web.*not for a client"),
    ]
    for key, options, reason in cases:
        assert not openssl(server, keys, key, *options), reason
        server.wait_for_output(f"warning client refused .*{reason}")
    assert who(server, None) is None
    server.wait_for_output("does not speak TLS")
    assert server.figure("unsuccessful_handshake") == len(cases) + 1
    assert server.output.count("no enabled TLS version") == 1


def test_chains(server, keys):
    """An authority below the trusted one may sign until it is revoked; a client may not."""
    authority = x509.BasicConstraints(ca=True, path_length=None)
    top = keys.issue("CN=top", authority)
    middle = keys.issue("CN=middle", authority, signer=top)
    keys.secure(server, {"ssl.trustStore.location": top}).start()
    below = keys.context(keys.issue("CN=below", signer=middle))
    assert who(server, below)["x509"] == "CN=below"
    assert who(server, keys.context(keys.issue("CN=forged", signer=keys.issue("CN=client", signer=top)))) is None
    replace(keys.server() / "revoked.pem", read(middle)[1].public_bytes(Encoding.PEM))
    wait_until(lambda: who(server, below) is None, 10, "it is refused", pause=0.2)


def test_only_the_address_in_a_certificate_counts(server, keys):
    """The class of CVE-2026-24281: 127.0.0.1 is called localhost, and nobody asks."""
    keys.secure(server, {"ssl.clientHostnameVerification": "true"}).start()
    assert openssl(server, keys, keys.issue("CN=a", x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])))
    assert not openssl(server, keys, keys.issue("CN=127.0.0.1", x509.SubjectAlternativeName([x509.DNSName("localhost")])))
    server.wait_for_output("certificate is not for the client's address")


@pytest.mark.parametrize(
    "key, value, served",
    [
        ("ssl.enabledProtocols", "TLSv1.1,TLSv1.2", [True, False]),
        ("ssl.protocol", "TLSv1.3", [False, True]),
        ("ssl.ciphersuites", "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", [True, False]),
    ],
)
def test_protocols(server, keys, key, value, served):
    keys.secure(server, {key: value}).start()
    assert [openssl(server, keys, keys.app, version) for version in ("-tls1_2", "-tls1_3")] == served


def test_subjects_are_written_as_zookeeper_writes_them(server, keys, tmp_path):
    subjects = [r"CN=a\,b\+c=d#e,OU=x+UID=7,O=Bücher,DC=example,C=DE", r"1.2.840.113549.1.9.1=app@example.com,CN=\ a\ ,2.5.4.5=12"]
    settings = {
        "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory", "secureClientPortAddress": "127.0.0.1",
        "ssl.keyStore.location": keys.server() / "key.pem", "ssl.trustStore.location": keys.trust,
    }
    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        theirs.classpath = java.CLASSPATH
        keys.secure(theirs, settings).start()
        keys.secure(server, settings).start()
        for subject in subjects:
            context = keys.context(keys.issue(subject))
            assert who(server, context) == wait_until(lambda: who(theirs, context), 30, "ZooKeeper serves TLS")


@pytest.mark.parametrize("field, name", [("cn", "a"), ("uri", "spiffe://example/a"), ("dns", "a.example"), ("email", None)])
def test_a_chosen_field(server, keys, field, name):
    keys.secure(server, {"aviary.x509Identity": field}).start()
    names = x509.SubjectAlternativeName([x509.DNSName("a.example"), x509.UniformResourceIdentifier("spiffe://example/a")])
    assert who(server, keys.context(keys.issue("CN=a,O=b", names))) == (name and {"ip": "127.0.0.1", "x509": name})


@pytest.mark.parametrize("kind", ["JKS", "PKCS12", "legacy PKCS12", "encrypted PEM"])
def test_stores(server, keys, tmp_path, kind):
    own, store, trust = keys.server() / "key.pem", tmp_path / "own.store", tmp_path / "trust.store"
    if kind == "encrypted PEM":
        run("openssl", "pkcs8", "-topk8", "-in", own, "-passout", "pass:changeit", "-out", store)
        # As an editor on Windows leaves it.
        store.write_bytes(b"\xef\xbb\xbf" + (read(own)[1].public_bytes(Encoding.PEM) + store.read_bytes()).replace(b"\n", b"\r\n"))
        trust.write_bytes(read(keys.folder / "authority.pem")[1].public_bytes(Encoding.DER))
    else:
        keytool = ["keytool", "-noprompt", *(["-J-Dkeystore.pkcs12.legacy"] if "legacy" in kind else [])]
        target = ["-storetype", kind.split()[-1], "-storepass", "changeit", "-keystore"]
        run("openssl", "pkcs12", "-export", "-in", own, "-certfile", keys.trust, "-passout", "pass:changeit", "-out", tmp_path / "p12")
        run(*keytool, "-importkeystore", "-srckeystore", tmp_path / "p12", "-srcstorepass", "changeit", *target, store)
        run(*keytool, "-importcert", "-file", keys.trust, *target, trust)
    keys.secure(server, {"ssl.keyStore.location": store, "ssl.keyStore.passwordPath": tmp_path / "password"})
    server.settings |= {"ssl.trustStore.location": trust, "ssl.trustStore.password": "changeit"}
    (tmp_path / "password").write_text("mistaken\n")
    said = server.refuse(status=CONFIGURATION_IS_WRONG)
    assert "own.store" in said and "password" in said and "mistaken" not in said
    (tmp_path / "password").write_text("changeit\n", encoding="utf-16")
    assert "password: the text is not UTF-8" in server.refuse(status=CONFIGURATION_IS_WRONG)
    (tmp_path / "password").write_text("changeit\r\n", encoding="utf-8-sig")
    assert who(server.start(), keys.context(keys.app))["x509"] == "CN=app"
    server.stop()
    server.settings["ssl.keyStore.location"] = trust
    assert "contains no private key" in server.refuse(status=CONFIGURATION_IS_WRONG)


def test_one_port_for_both(server, keys):
    server.settings |= {"client.portUnification": "true", "aviary.tlsDirectory": keys.server()}
    server.start().secure_port = server.port
    assert "x509" in who(server, keys.context(keys.app)) and "x509" not in who(server, None)


def test_the_secure_port_alone_and_the_swift_client(server, keys, tmp_path):
    keys.secure(server, {"dataDir": server.data}).command()
    server.command = lambda: [str(Aviary.find()), "--config", str(server.folder / "aviary.cfg")]
    server.launch().wait_for_output(rf"serving .* on {server.secure_hosts} \(TLS\)")
    there = ["--server", server.secure_hosts, "--tls"]
    aviaryctl("create", "/a", "hello", *there, keys.app.parent)
    assert aviaryctl("get", "/a", *there, keys.app.parent) == "hello"
    assert "not signed by a trusted CA" in aviaryctl("ls", "--timeout=1", *there, Keys(tmp_path / "foreign").trust, status=69)
    aviaryctl("certificates", keys.folder, "--server=1=localhost")
    server.wait_for_output("reloaded")
    assert "not for 127.0.0.1" in aviaryctl("ls", "--timeout=1", *there, keys.app.parent, status=69)
    assert server.stop() == 0


@pytest.mark.parametrize("is_secure", [True, False])
def test_the_port_in_a_servers_line(server, keys, is_secure):
    keys.secure(server, {"dataDir": server.data})
    server.settings["server.1"] = f"127.0.0.1:1:2;{server.secure_hosts if is_secure else server.hosts}"
    server.command()
    server.command = lambda: [str(Aviary.find()), "--config", str(server.folder / "aviary.cfg")]
    server.launch().wait_for_output(rf" {'on' if is_secure else 'and'} {server.secure_hosts} \(TLS\)")
    assert ("WITHOUT TLS" in server.output) != is_secure


def test_files_change_and_connections_stay(server, keys):
    keys.secure(server).start()
    file = keys.server() / "key.pem"

    def shown():
        with Wire(server.secure_port, tls=keys.context(keys.app)) as wire:
            return x509.load_der_x509_certificate(wire.socket.getpeercert(binary_form=True))

    with Wire(server.secure_port, tls=keys.context(keys.app)) as app, Wire(server.secure_port, tls=keys.context(keys.other)) as other:
        app.connect(40_000), other.connect(40_000)
        first = shown()
        # The key of somebody else, and the old certificate.
        replace(file, first.public_bytes(Encoding.PEM) + keys.app.read_bytes())
        server.wait_for_output("reload failed.*key.pem")
        assert shown() == first
        keys.renew()
        wait_until(lambda: shown() == read(file)[1], 10, "the new certificate is shown", pause=0.1)
        assert app.ping().error == other.ping().error == 0
        aviaryctl("certificates", keys.folder, "--revoke=client-other", "--server=1=127.0.0.1", "--days=3")
        assert other.is_closed() and app.ping().error == 0
    server.wait_for_output("expires in 7[12] hours")
    assert 2 * 86_400 < server.figure("certificate_seconds_left") <= 3 * 86_400


@pytest.mark.parametrize("end", ["revoked", "has expired"])
def test_a_resumed_session_outlives_no_certificate(server, keys, end):
    keys.secure(server).start()
    key = keys.issue("CN=brief", ends=datetime.timedelta(seconds=60 if end == "revoked" else 4))
    context = keys.context(key)

    def visit(session):
        with contextlib.suppress(OSError, Closed), Wire(server.secure_port) as wire:
            wire.socket = context.wrap_socket(wire.socket, server_hostname="127.0.0.1", session=session)
            wire.connect()
            assert ("x509", "CN=brief") in wire.call(Op.WHO_AM_I).body
            return wire.socket.session, wire.socket.session_reused

    session, _ = visit(None)
    assert visit(session)[1]
    if end == "revoked":
        replace(keys.server() / "revoked.pem", keys.revocation_list(key))
    wait_until(lambda: visit(session) is None, 15, "it is refused", pause=0.2)
    server.wait_for_output(f"certificate {end}")


def test_many_watchers_and_a_slow_reader(server, keys):
    """Both make the server write otherwise than usual; nothing may go past TLS."""
    keys.secure(server).start()
    context = keys.context(keys.app)
    with contextlib.ExitStack() as stack:
        wires = []
        for _ in range(600):
            wires.append(stack.enter_context(Wire(server.secure_port, tls=context)))
            wires[-1].connect(40_000)
            wires[-1].exists("/a", watch=True)
            # On a busy machine, the handshakes together outlast a session.
            if len(wires) % 200 == 0:
                assert all(wire.ping().error == 0 for wire in wires)
        writer = stack.enter_context(Wire(server.secure_port, tls=context))
        writer.connect(40_000)
        assert all(wire.ping().error == 0 for wire in wires)
        writer.create("/a", b"x" * 1_000_000)
        assert [wire.receive().path for wire in wires] == ["/a"] * 600
        writer.submit_together(*[(Op.GET_DATA, Writer().string("/a").boolean(False).bytes)] * 50)
        time.sleep(0.5)
        assert all(len(writer.receive().body[0]) == 1_000_000 for _ in range(50))
        assert server.stop() == 0


def test_handshakes_that_never_end_keep_nobody_out(server, keys):
    keys.secure(server, {"aviary.maxUnauthenticated": 12, "aviary.maxUnauthenticatedPerAddress": 8}).start()
    with contextlib.ExitStack() as stack:

        def crowd(source):
            wires = [stack.enter_context(Wire(server.secure_port, source=source)) for _ in range(30)]
            for wire in wires:
                wire.send(b"\x16\x03")
            return wires

        crowd("127.0.0.2")
        wait_until(lambda: server.figure("connection_rejected") == 22, 10, "all but eight are refused")
        assert server.figure("unauthenticated_connections") == 8 and who(server, keys.context(keys.app))
        crowd("127.0.0.3")
        wait_until(lambda: server.figure("unauthenticated_connections") == 12, 10, "there is no more room")
        wait_until(lambda: who(server, keys.context(keys.app)), 8, "one of them gives way", pause=0.2)
        wait_until(lambda: server.figure("unauthenticated_connections") == 0, 20, "their time is over", pause=0.2)
    assert server.output.count("too many unauthenticated connections") == 1


def test_an_address_that_fails_all_the_time_is_paced(server, keys):
    keys.secure(server).start()
    begun = time.monotonic()
    for _ in range(600):
        with contextlib.suppress(OSError), Wire(server.secure_port, source="127.0.0.2") as wire:
            wire.send(b"\x16\x03\x01\x00\x04\x63\x00\x00\x00")
            wire.socket.recv(100)
    assert 600 <= 120 + 230 * (time.monotonic() - begun)
    assert who(server, keys.context(keys.app))


def test_each_message_ends_a_record(server, keys):
    """kazoo reads one message each time its socket is readable."""
    keys.secure(server).start()
    with Wire(server.secure_port, tls=keys.context(keys.app)) as wire:
        wire.connect()
        wire.create("/a")
        for size in (0, 100, 16_292, 100_000):
            wire.submit_together(multi_get("/a", watch=True), multi_set("/a", bytes(size)), *[multi_get("/a")] * 20)
            for _ in range(23):
                wire.receive()
                assert wire.socket.pending() == 0


def test_every_list_of_a_revocation_file_counts(server, keys, tmp_path):
    file, third = tmp_path / "revoked", keys.issue("CN=third")
    der, pem = ([keys.revocation_list(key, form) for key in (keys.app, keys.other)] for form in (Encoding.DER, Encoding.PEM))
    keys.secure(server, {"ssl.crl.location": file})
    for contents in (der[0] + der[1][:-1], der[0] + pem[1], pem[0] + der[1], pem[0] + b" " + pem[1], pem[0] + b"-----BEG"):
        file.write_bytes(contents)
        assert "invalid revocation file" in server.refuse(status=CONFIGURATION_IS_WRONG)
    file.write_bytes(der[0] + der[1])
    server.start()
    assert [bool(who(server, keys.context(key))) for key in (keys.app, keys.other, third)] == [False, False, True]


def test_a_common_name_is_refused_with_the_remedy(tmp_path, keys):
    settings = {"ssl.quorum.keyStore.location": keys.issue("CN=127.0.0.1"), "ssl.quorum.trustStore.location": keys.trust}
    with Cluster(tmp_path, 2, settings=settings | {"sslQuorum": "true"}) as cluster:
        for replica in cluster:
            replica.launch()
        remedy = "(its common name does not count); reissue it with the subject alternative name 127.0.0.1"
        wait_until(lambda: remedy in cluster.outputs(), 20, "the log gives the remedy")


@pytest.mark.parametrize("option", ["--server=zk1", "--server=-1=a", "--server=1=a:2888", "--client=../x", "--revoke=nobody", "--days=0"])
def test_wrong_arguments_make_nothing(tmp_path, option):
    aviaryctl("certificates", tmp_path / "tls", option, status=64)
    assert not (tmp_path / "tls").exists()


def test_keys_are_private_and_the_authority_stays(keys):
    assert {path.stat().st_mode & 0o077 for path in keys.folder.rglob("*")} == {0}
    (keys.folder / "authority.pem").unlink()
    assert "the CA key is missing" in aviaryctl("certificates", keys.folder, "--client=new", status=73)
