"""One machine with ZooKeeper, Aviary or both."""

import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import socket
import subprocess

from ..ensemble import java
from ..server import CHECKOUT, ENDS_WITH_THE_TESTS, Aviary, wait_until

SSHD = CHECKOUT / ".build/sshd/usr/sbin/sshd"
AVIARY_USER = 1234
PASSWD = (
    f"root:*:0:0::/run:/bin/sh\nsshd:*:99:99::/run:/bin/false\naviary:*:{AVIARY_USER}:{AVIARY_USER}::/:/bin/false\n"
)
BOOT = """
mount --bind etc /etc; mount --bind lib /var/lib; mount -t tmpfs -o mode=755 run /run; mkdir /run/sshd /run/bin
for program; do touch "/run/bin/${program##*/}"; mount --bind "$program" "/run/bin/${program##*/}"; done
exec /run/bin/sshd -D -e -f /etc/sshd_config
"""


class Machine:
    def __init__(self, folder, name, address, wrapper):
        assert SSHD.exists(), "sshd is missing: Tools/test extended downloads it"
        self.name, self.address, self.wrapper, self.process = name, address, wrapper, None
        self.folder = folder / name
        self.etc, self.lib = self.folder / "etc", self.folder / "lib"
        self.lib.mkdir(parents=True)
        for source in [pathlib.Path("/etc/alternatives"), *pathlib.Path("/etc").glob("java*")]:
            shutil.copytree(source, self.etc / source.name, symlinks=True)
        shutil.copy("/etc/ld.so.cache", self.etc)
        self.write("etc/passwd", PASSWD)
        self.write("etc/nsswitch.conf", "hosts: files\n")
        self.write("etc/hosts", f"127.0.0.1 localhost {socket.gethostname()}\n")
        self.write(
            "etc/sshd_config",
            f"ListenAddress {address}\nHostKey {folder}/key\nAuthorizedKeysFile {folder}/key.pub\nStrictModes no\n"
            "AuthenticationMethods publickey\nPidFile none\nSetEnv PATH=/run/bin:/usr/bin:/bin\n",
        )

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def install_zookeeper(self, number, lines):
        self.write("lib/zookeeper/myid", f"{number}\n")
        self.write("etc/zookeeper/conf/zoo.cfg", "dataDir=/var/lib/zookeeper\ndataLogDir=/var/lib/txlog\n" + lines)
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/zookeeper/conf/zoo.cfg"
        flags = "-XX:-UsePerfData -Djute.maxbuffer=2000000"
        self.write("etc/zookeeper/command", f"exec {shlex.join(java('3.8'))} {flags} {main}\n")

    def install_aviary(self, number, lines):
        secret = self.write("etc/aviary/secret", "the secret of these machines\n")
        secret.chmod(0o600)
        for path in (secret, self.write("lib/aviary/myid", f"{number}\n").parent):
            os.chown(path, AVIARY_USER, AVIARY_USER)
        own = "dataDir=/var/lib/aviary\naviary.peerSecretFile=/etc/aviary/secret\njute.maxbuffer=2000000\n"
        self.write("etc/aviary/zoo.cfg", own + "clientPortAddress=0.0.0.0\n" + lines)
        user = f"setpriv --reuid={AVIARY_USER} --regid={AVIARY_USER} --clear-groups"
        self.write("etc/aviary/command", f"exec {user} aviaryd --config /etc/aviary/zoo.cfg\n")

    def boot(self):
        programs = [SSHD, Aviary.find(), Aviary.find().with_name("aviaryctl")]
        programs.append(pathlib.Path(__file__).with_name("systemctl"))
        command = [*ENDS_WITH_THE_TESTS, *self.wrapper, "unshare", "--pid", "--mount-proc", "--kill-child"]
        log = self.lib / "sshd.log"
        with open(log, "w") as output:
            self.process = subprocess.Popen(
                [*command, "sh", "-ec", BOOT, "sh", *programs], cwd=self.folder, stdout=output, stderr=output
            )
        wait_until(lambda: "listening" in log.read_text() or self.process.poll() is not None, 60, "sshd starts")
        assert self.process.poll() is None, log.read_text()

    def crash(self):
        """Kills the first process, whose end waits for that of all others."""
        if self.process and self.process.poll() is None:
            os.kill(int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)])), signal.SIGKILL)
            self.process.wait()

    def system_at(self, port):
        """ "aviary" or "zookeeper" if one serves there."""
        with contextlib.suppress(OSError), socket.create_connection((self.address, port), timeout=5) as connection:
            connection.sendall(b"srvr")
            answer = connection.makefile().read()
            if "Mode: " in answer:
                return "aviary" if "-aviary" in answer else "zookeeper"
        return None
