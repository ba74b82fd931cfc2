"""Keys for the tests: those of `aviaryctl certificates`, and odd ones that its authority signs."""

import datetime
import pathlib
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from .cluster import free_ports
from .control import aviaryctl

PEM = serialization.Encoding.PEM
DAY = datetime.timedelta(days=1)


def now():
    return datetime.datetime.now(datetime.UTC)


def read(path: pathlib.Path):
    """The key and the certificate of a file."""
    return serialization.load_pem_private_key(path.read_bytes(), None), x509.load_pem_x509_certificate(path.read_bytes())


def replace(path: pathlib.Path, content: bytes):
    """In one step, as operators should."""
    path.with_suffix(".next").write_bytes(content)
    path.with_suffix(".next").rename(path)


class Keys:
    """An authority with the servers 1 to 3 on loopback, and the clients `app` and `other`."""

    def __init__(self, folder: pathlib.Path):
        self.folder, self.trust = folder, folder / "ca.pem"
        self.app, self.other = (folder / f"client-{name}" / "key.pem" for name in ("app", "other"))
        self.renew()

    def renew(self):
        servers = [f"--server={number}=localhost,127.0.0.1" for number in (1, 2, 3)]
        aviaryctl("certificates", self.folder, *servers, "--client=app", "--client=other")

    def server(self, number: int = 1) -> pathlib.Path:
        return self.folder / f"server-{number}"

    def secure(self, server, settings: dict = {}):
        """Gives a server a port for TLS."""
        (server.secure_port,) = free_ports(1)
        server.secure_hosts = f"127.0.0.1:{server.secure_port}"
        server.settings |= {"secureClientPort": server.secure_port, "aviary.tlsDirectory": self.server()} | settings
        return server

    def issue(self, subject, *extensions, begins=-2 * DAY, ends=30 * DAY, signer=None) -> pathlib.Path:
        """A file with a key, its certificate, and that of `signer` if one is named."""
        signing_key, issuer = read(signer or self.folder / "authority.pem")
        key, number = ec.generate_private_key(ec.SECP256R1()), x509.random_serial_number()
        name = x509.Name.from_rfc4514_string(subject) if isinstance(subject, str) else subject
        builder = x509.CertificateBuilder(issuer.subject, name, key.public_key(), number)
        builder = builder.not_valid_before(now() + begins).not_valid_after(now() + ends)
        for extension in extensions:
            builder = builder.add_extension(extension, critical=False)
        path = self.folder / f"{number:x}.pem"
        path.write_bytes(
            key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
            + builder.sign(signing_key, hashes.SHA256()).public_bytes(PEM)
            + (issuer.public_bytes(PEM) if signer else b"")
        )
        return path

    def revocation_list(self, revoked: pathlib.Path, encoding=PEM) -> bytes:
        key, issuer = read(self.folder / "authority.pem")
        entry = x509.RevokedCertificateBuilder().serial_number(read(revoked)[1].serial_number).revocation_date(now())
        builder = x509.CertificateRevocationListBuilder().issuer_name(issuer.subject).last_update(now()).next_update(now() + DAY)
        return builder.add_revoked_certificate(entry.build()).sign(key, hashes.SHA256()).public_bytes(encoding)

    def context(self, key: pathlib.Path | None = None) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.trust)
        if key:
            context.load_cert_chain(key)
        return context

    def for_kazoo(self, key: pathlib.Path | None = None) -> dict:
        return {"use_ssl": True, "ca": str(self.trust)} | ({"certfile": str(key), "keyfile": str(key)} if key else {})

    def for_java(self, key: pathlib.Path | None = None) -> dict:
        return {
            "zookeeper.client.secure": "true",
            "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
            "zookeeper.ssl.trustStore.location": self.trust,
        } | ({"zookeeper.ssl.keyStore.location": key} if key else {})
