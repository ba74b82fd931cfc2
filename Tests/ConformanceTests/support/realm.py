"""A realm of Kerberos on loopback, from Debian's krb5-kdc."""

import os
import pathlib
import socket
import subprocess

from .cluster import free_ports
from .server import Server, wait_until


class Realm(Server):
    name = "kdc"

    def __init__(self, folder: pathlib.Path):
        super().__init__(folder, free_ports(1)[0])
        self.configuration = self.folder / "krb5.conf"
        self.configuration.write_text(
            "[libdefaults]\ndefault_realm = AVIARY.TEST\ndns_lookup_kdc = false\ndns_lookup_realm = false\nrdns = false\n"
            'dns_canonicalize_hostname = false\nqualify_shortname = ""\nudp_preference_limit = 1\n'
            f"[realms]\nAVIARY.TEST = {{\nkdc = {self.hosts}\nkdc_listen = {self.hosts}\nkdc_tcp_listen = {self.hosts}\n"
            f"database_name = {self.folder}/database\nkey_stash_file = {self.folder}/stash\n}}\n"
        )
        self.environment = {
            "KRB5_CONFIG": str(self.configuration), "KRB5_KDC_PROFILE": str(self.configuration),
            "KRB5CCNAME": f"FILE:{self.folder}/tickets", "KRB5RCACHEDIR": str(self.folder),
        }
        self.run("/usr/sbin/kdb5_util", "create", "-s", "-P", "of the realm")

    def run(self, *command):
        subprocess.run(list(map(str, command)), env=os.environ | self.environment, check=True, capture_output=True, timeout=60)

    def keytab(self, principal: str) -> pathlib.Path:
        """Of a new principal."""
        path = self.folder / f"{principal.replace('/', '-')}.keytab"
        self.run("/usr/sbin/kadmin.local", "addprinc", "-randkey", principal)
        self.run("/usr/sbin/kadmin.local", "ktadd", "-k", path, principal)
        return path

    def command(self) -> list[str]:
        return ["/usr/sbin/krb5kdc", "-n"]

    def wait_until_serving(self, seconds: float = 20):
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        wait_until(listens, seconds, "the KDC listens")
