"""Keys, signatures and protocol features that the server accepts, whatever the system's OpenSSL would allow."""

import ssl
import subprocess

import pytest

from support.wire import Closed, Wire

CONFIGURATION_IS_WRONG = 78
POLICY = "openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\n"


def make_key(path, keys, algorithm, *options):
    """A key and its certificate for 127.0.0.1 in one file, signed by the test's CA."""
    authority, key = keys.folder / "authority.pem", path.with_suffix(".key")
    command = ["openssl", "req", "-new", "-newkey", *algorithm.split(), "-nodes", "-keyout", key, "-out", path]
    command += ["-subj", "/CN=own", "-CA", authority, "-CAkey", authority, "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run(list(map(str, [*command, *options])), check=True, capture_output=True, timeout=60)
    path.write_bytes(key.read_bytes() + path.read_bytes())
    return path


def is_served(server, context):
    try:
        with Wire(server.secure_port, tls=context) as wire:
            return wire.connect().session_id != 0
    except (OSError, Closed):
        return False


@pytest.mark.parametrize("algorithm", ["rsa:2048", "ed25519", "ec -pkeyopt ec_paramgen_curve:P-521"])
def test_supported_keys_complete_a_handshake(server, keys, tmp_path, algorithm):
    key = make_key(tmp_path / "own.pem", keys, algorithm)
    keys.secure(server, {"ssl.keyStore.location": key}).start()
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context = keys.context(key)
        context.maximum_version = version
        assert is_served(server, context), version


@pytest.mark.parametrize("algorithm", ["ed448", "ec -pkeyopt ec_paramgen_curve:secp256k1"])
def test_a_key_that_cannot_sign_a_handshake_is_refused_at_start(server, keys, tmp_path, algorithm):
    keys.secure(server, {"ssl.keyStore.location": make_key(tmp_path / "own.pem", keys, algorithm)})
    assert "own.pem: unsupported private key" in server.refuse(status=CONFIGURATION_IS_WRONG)


@pytest.mark.parametrize("digest, is_accepted", [("sha1", True), ("md5", False)])
def test_certificates_signed_with_old_digests(server, keys, tmp_path, digest, is_accepted):
    authority = make_key(tmp_path / "rsa.pem", keys, "rsa:2048")
    keys.secure(server, {"ssl.trustStore.location": authority}).start()
    key = make_key(tmp_path / "own.pem", keys, "rsa:2048", f"-{digest}", "-CA", authority, "-CAkey", authority)
    context = keys.context()
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.load_cert_chain(key)
    assert is_served(server, context) == is_accepted
    if not is_accepted:
        server.wait_for_output("digest algorithm too weak")


def test_renegotiation_ends_the_connection(server, keys):
    keys.secure(server).start(["--log-level", "debug"])
    command = ["openssl", "s_client", "-tls1_2", "-connect", server.secure_hosts, "-cert", str(keys.app)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as client:
        client.stdin.write(b"R\n")
        client.stdin.flush()
        server.wait_for_output("tried to renegotiate")


@pytest.mark.parametrize("bits", [512, 1023, 1024])
@pytest.mark.parametrize("weak", ["client", "intermediate", "anchor"])
def test_small_keys_are_refused_or_reported(server, keys, tmp_path, bits, weak):
    ca = make_key(tmp_path / "ca.pem", keys, "rsa:2048", "-subj", "/CN=ca")
    small = key = make_key(tmp_path / "small.pem", keys, f"rsa:{bits}", "-subj", "/CN=small", "-CA", ca, "-CAkey", ca)
    if weak != "client":
        key = make_key(tmp_path / "own.pem", keys, "ed25519", "-CA", small, "-CAkey", small)
        key.write_bytes(key.read_bytes() + small.read_bytes())
    policy = tmp_path / "openssl.cnf"
    policy.write_text(POLICY + "CipherString=DEFAULT:@SECLEVEL=2\n")
    keys.secure(server, {"ssl.trustStore.location": small if weak == "anchor" else ca})
    server.start(environment={"OPENSSL_CONF": str(policy)})
    context = keys.context()
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.load_cert_chain(key)
    assert is_served(server, context) == (bits == 1024)
    server.wait_for_output("below the system's OpenSSL security level" if bits == 1024 else "too small; reissue")
    assert "openssl.cnf excludes" not in server.output


def test_algorithms_that_the_system_excludes_are_reported(server, keys, tmp_path):
    policy = ["MinProtocol=TLSv1.3", "CipherString=DEFAULT:!CHACHA20", "Groups=secp256r1:P-384:secp521r1"]
    (tmp_path / "openssl.cnf").write_text(POLICY + "\n".join(policy))
    keys.secure(server).start(environment={"OPENSSL_CONF": str(tmp_path / "openssl.cnf")})
    server.wait_for_output(r"openssl.cnf excludes.*algorithms=TLSv1.2,(\w+CHACHA20\w+,){2}x25519\n")


def test_a_small_key_of_the_server_is_refused_at_start(server, keys, tmp_path):
    keys.secure(server, {"ssl.keyStore.location": make_key(tmp_path / "own.pem", keys, "rsa:512")})
    assert "own.pem: the key of CN=own is too small" in server.refuse(status=CONFIGURATION_IS_WRONG)
