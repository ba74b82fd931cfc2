"""Machines that move from Apache ZooKeeper to Aviary on the same ports, with the commands of the manual."""

import concurrent.futures
import json
import pathlib
import re
import shutil
import struct
import subprocess
import zlib

from .cluster import Cluster, Replica
from .server import CHECKOUT, LOG_JAR, Aviary, Server, ZooKeeper, free_port, wait_until

MANUAL = (CHECKOUT / "docs/operating/migrating-from-zookeeper.md").read_text()
NEWER_JARS = CHECKOUT / ".build/peers/usr/share/java"
#: Quorum TLS needs it, but Debian's manifest omits it.
CODEC_JAR = "/usr/share/java/netty-codec.jar"
CLASSPATHS = {
    "3.8": ZooKeeper.classpath,
    "3.9": f"{NEWER_JARS}/zookeeper-jute.jar:{NEWER_JARS}/zookeeper.jar:{LOG_JAR}:{CODEC_JAR}",
}
#: Ends a test that hangs, even with millions of znodes.
SECONDS = 300


def java(version: str, znode_count: int = 0) -> list[str]:
    assert version == "3.8" or NEWER_JARS.exists(), "ZooKeeper 3.9 is missing: Tools/test extended downloads it"
    heap = 256 + znode_count // 1_600
    large = [f"-Xms{heap}m", "-Xmn128m", "-XX:+UseTransparentHugePages"]
    tuning = large if znode_count > 500_000 else ["-XX:TieredStopAtLevel=1"]
    return ["java", f"-Xmx{heap}m", "-XX:+UseSerialGC", "-Xlog:disable", *tuning, "-cp", CLASSPATHS[version]]


def in_parallel(action, items) -> list:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(action, items))


def write_snapshot(folder: pathlib.Path, count: int) -> pathlib.Path:
    """A ZooKeeper snapshot with `count` znodes of 100 bytes below /bulk, in groups of 1,000."""
    first, groups = 1 << 32, count // 1_000

    def node(path: bytes, number: int, children: int = 0, data: bytes = b"") -> bytes:
        zxid, time = (first + number, 1_700_000_000_000 + number) if number else (0, 0)
        stat = struct.pack(">qqqqqiiiqq", -1, zxid, zxid, time, time, 0, children, 0, 0, zxid)
        return b"".join([len(path).to_bytes(4), path, len(data).to_bytes(4), data, stat])

    def pieces():
        yield struct.pack(">4siqii", b"ZKSN", 2, -1, 0, 0) + node(b"", 0, 1)
        yield b"".join(node(b"/zookeeper" + name, 0) for name in (b"", b"/quota", b"/config"))
        yield node(b"/bulk", 1, groups)
        for group in range(groups):
            parent, start = b"/bulk/%d" % group, 2 + group * 1_000
            yield node(parent, start, 999)
            yield b"".join(node(b"%s/n%d" % (parent, n), n, 0, b"%100d" % n) for n in range(start + 1, start + 1_000))
        yield b"\0\0\0\1/"

    path, checksum = folder / f"snapshot.{first + count + 2:x}", 1
    with open(path, "wb") as file:
        for piece in pieces():
            checksum = zlib.adler32(piece, checksum)
            file.write(piece)
        file.write(checksum.to_bytes(8) + b"\0\0\0\1/")
    return path


class Member(Replica):
    """A server of a ZooKeeper ensemble."""

    def server_line(self, reader):
        return f"server.{self.number}=127.0.0.1:{self.peer_port}:{self.election_port}"

    def command(self):
        super().command()
        return [*self.java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", str(self.folder / "zoo.cfg")]


class Follower(Server):
    """`import-zookeeper --follow`, and the other commands on its machine."""

    name = "follower"

    def __init__(self, old: Server, new: Aviary):
        super().__init__(new.folder)
        self.old, self.new = old, new

    def manual(self, start: str) -> list[str]:
        """The first command of the manual that begins so, with this machine's paths."""
        line = re.search(rf"[ '\n]aviaryctl ({start} /[^'&|>\n]*)", MANUAL)[1]
        places = {
            "/etc/zookeeper/conf": self.old.folder,
            "/var/lib/aviary": self.new.data,
            "/backup": self.folder,
        }
        words = [re.sub("|".join(places), lambda name: str(places[name[0]]), word) for word in line.split()]
        return [str(Aviary.find().with_name("aviaryctl")), *words]

    def command(self):
        return [*self.manual("import-zookeeper --follow"), "--json"]

    def run(self, start: str, *options, input=b"", status=0) -> subprocess.CompletedProcess:
        ran = subprocess.run([*self.manual(start), *options], input=input, capture_output=True, timeout=SECONDS)
        assert ran.returncode == status, f"{ran.stdout[:3000]!r}\n{ran.stderr.decode()}\n{self.output[-2000:]}"
        return ran

    def tail(self, *options) -> bytes:
        return self.run("tail-zookeeper", *options).stdout

    def cut_over(self, *tails: bytes) -> dict:
        return json.loads(self.run("cutover", "--json", input=b"".join(tails)).stdout)

    def refusal(self, *tails: bytes, status=1) -> str:
        return self.run("cutover", input=b"".join(tails), status=status).stderr.decode()

    def wait_for(self, state="following", zxid=0) -> dict:
        def reached():
            assert self.is_running, self.output[-3000:]
            lines = re.findall(r"^{.*}$", self.output[self.earlier_output_length :], re.MULTILINE)
            status = json.loads(lines[-1]) if lines else None
            return status and status["state"] == state and status["zxid"] >= zxid and status

        return wait_until(reached, SECONDS, f"{self.output_path} reports {state} at zxid {zxid:#x}", pause=0.1)


class Move:
    """An ensemble, a follower for each of its servers, and the cluster that replaces it."""

    def __init__(self, folder: pathlib.Path, size: int, version="3.8", settings=None, znode_count=0):
        shared = {"maxSessionTimeout": 180_000, "initLimit": 90, "syncLimit": 30, "extendedTypesEnabled": "true"}
        self.new = Cluster(folder / "aviary", size, settings=shared | {"aviary.zookeeperSessionPasswords": "true"})
        self.old = Cluster(folder / "zookeeper", size)
        for new in self.new:
            old = Member(self.old.folder / str(new.number), self.old, new.number, new.port, new.peer_port, False)
            old.election_port, old.java = free_port(), java(version, znode_count)
            old.settings |= shared | {"standaloneEnabled": "false"} | (settings or {})
            self.old.replicas[new.number - 1] = old
        self.followers = [Follower(old, new) for old, new in zip(self.old, self.new, strict=True)]

    def start_zookeeper(self, *snapshots: pathlib.Path) -> Member:
        """Starts the servers that are not running, and returns the leader."""
        for member in self.old:
            (member.data / "version-2").mkdir(parents=True, exist_ok=True)
            for name, snapshot in {snapshot.name: snapshot for snapshot in snapshots}.items():
                # ZooKeeper may write a snapshot of the same name, so a hard link would not do.
                shutil.copy(snapshot, member.data / "version-2" / name)
        for member in self.old:
            if not member.is_running:
                member.launch()
        return self.leader()

    def leader(self) -> Member:
        wait_until(lambda: all(member.mode for member in self.old.running), SECONDS, "ZooKeeper serves", pause=0.2)
        return self.old.leader()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for each in (*self.followers, self.old, self.new):
            each.__exit__()
