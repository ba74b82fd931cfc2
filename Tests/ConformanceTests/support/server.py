"""Servers as processes of their own: aviaryd, and Apache ZooKeeper as the oracle it is compared with.

Both listen on a free port of 127.0.0.1, keep their data in a folder of the test, and end by their process id.
"""

import itertools
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import time

CHECKOUT = pathlib.Path(__file__).resolve().parents[3]
ZOOKEEPER_JAR = pathlib.Path("/usr/share/java/zookeeper.jar")
LOG_JAR = pathlib.Path("/usr/share/java/slf4j-nop.jar")
#: For packed snapshots.
SNAPPY_JAR = pathlib.Path("/usr/share/java/snappy-java.jar")
START_SECONDS = 60.0
STOP_SECONDS = 30.0
#: Before a command: it is killed when the tests are, however they end.
ENDS_WITH_THE_TESTS = ["setpriv", "--pdeathsig", "KILL", "--"]
#: Below the range that the system takes ports of outgoing connections from: a client that looks for a dead replica
#: must not take its port, or even connect to itself.
#: Each parallel worker has its own share, so that none takes the port of another's stopped server.
PORTS = range(15_000, 32_000)[
    int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:]) :: int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
]
#: Ports are handed out in turn, so a port that is reserved for a server that has not started yet is not handed out again.
NEXT_PORTS = itertools.cycle(random.SystemRandom().sample(PORTS, len(PORTS)))
#: With --tls, the keys with which clients connect to each port.
TLS_PORTS: dict = {}


class ServerFailure(AssertionError):
    """A server that did not start, or did not stop, with what it printed."""


def free_ports(count: int) -> list[int]:
    """Ports of 127.0.0.1 that nobody listens on, none twice."""
    found: list[int] = []
    for port in itertools.islice(NEXT_PORTS, 40 + 10 * count):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(port)
        if len(found) == count:
            return found
    raise AssertionError("no free ports")


def free_port() -> int:
    """A port of 127.0.0.1 that nobody listens on."""
    return free_ports(1)[0]


def wait_until(condition, seconds: float, what: str, pause: float = 0.02):
    """Polls until `condition` gives something true, and gives that; fails after `seconds`."""
    deadline = time.monotonic() + seconds
    while True:
        result = condition()
        if result:
            return result
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {seconds:g} s: {what}")
        time.sleep(pause)


def four_letter_word(port: int, word: bytes, seconds: float = 5.0) -> bytes:
    """What the server answers to `word`, up to its close of the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=seconds) as connection:
        connection.sendall(word)
        answer = b""
        while piece := connection.recv(65536):
            answer += piece
        return answer


class Server:
    """A server process. `start` returns when clients are served."""

    name = "server"
    address = "127.0.0.1"
    #: Exit statuses of a graceful stop.
    good_exits = (0,)

    earlier_output_length = 0
    #: A wrapper for every start.
    confinement: list[str] = []

    def __init__(self, folder: pathlib.Path, port: int | None = None):
        self.folder = pathlib.Path(folder)
        self.is_stopped = False
        self.folder.mkdir(parents=True, exist_ok=True)
        self.port = port or free_port()
        self.output_path = self.folder / f"{self.name}.out"
        self.process: subprocess.Popen | None = None

    @property
    def hosts(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def output(self) -> str:
        """All that the process printed, of all its lives."""
        return self.output_path.read_text(errors="replace") if self.output_path.exists() else ""

    def wait_until_listening(self, seconds: float = START_SECONDS):
        """Waits for the client port to open. A server logs its start-up notices before that."""

        def is_listening():
            try:
                four_letter_word(self.port, b"ruok")
            except OSError:
                return False
            return True

        wait_until(is_listening, seconds, f"{self.name} listens on port {self.port}")

    def wait_for_output(self, *patterns: str, seconds: float = 10):
        """Until it has printed a match of each: a server that answers may not yet have said what it did before."""
        for pattern in patterns:
            try:
                wait_until(lambda: re.search(pattern, self.output, re.IGNORECASE), seconds, f"{self.name} says {pattern!r}")
            except AssertionError as failure:
                raise AssertionError(f"{failure}; it said:\n{self.output[-4000:]}") from None

    def command(self) -> list[str]:
        raise NotImplementedError

    def launch(self, extra: list[str] = [], wrapper: list[str] = [], environment: dict[str, str] = {}):
        """Starts the process and does not wait for it."""
        assert self.process is None or self.process.poll() is not None, f"{self.name} is still running"
        self.earlier_output_length = len(self.output)
        with open(self.output_path, "ab") as output:
            self.process = subprocess.Popen(
                ENDS_WITH_THE_TESTS + wrapper + self.confinement + self.command() + extra,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd=self.folder,
                env=os.environ | environment,
            )
        return self

    def start(self, extra: list[str] = [], wrapper: list[str] = [], environment: dict[str, str] = {}):
        self.launch(extra, wrapper, environment)
        self.wait_until_serving()
        return self

    def wait_until_serving(self, seconds: float = START_SECONDS):
        def ready():
            if self.process.poll() is not None:
                raise ServerFailure(f"{self.name} ended with {self.process.returncode}:\n{self.output[-4000:]}")
            try:
                return b"Mode:" in four_letter_word(self.port, b"srvr")
            except OSError:
                return False

        try:
            wait_until(ready, seconds, f"{self.name} serves on port {self.port}", pause=0.01)
        except AssertionError as failure:
            raise ServerFailure(f"{failure}\n{self.output[-4000:]}") from None

    def refuse(self, extra: list[str] = [], wrapper: list[str] = [], status: int | None = None) -> str:
        """Starts it in the expectation that it ends by itself with an error; gives what it printed in this life."""
        before = len(self.output)
        self.launch(extra, wrapper)
        try:
            ended = self.process.wait(START_SECONDS)
        except subprocess.TimeoutExpired:
            self.kill()
            raise AssertionError(f"{self.name} was to refuse to start:\n{self.output[before:]}") from None
        text = self.output[before:]
        assert ended > 0, f"{self.name} ended with {ended}, not with an error of its own:\n{text}"
        assert status is None or ended == status, f"{self.name} ended with {ended}, not {status}:\n{text}"
        return text

    def figure(self, name: str) -> int:
        """One of `mntr`."""
        return int(re.search(rf"^zk_{name}\t(.*)$", four_letter_word(self.port, b"mntr").decode(), re.M)[1])

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def pause(self):
        """SIGSTOP: it stands still when this returns, and its connections stay."""
        self.process.send_signal(signal.SIGSTOP)
        self.is_stopped = True
        # Its threads stop one by one: until the last has, it may still read a request and ask the others.
        wait_until(self.stands_still, 5, f"{self.name} stands still", pause=0.001)

    def stands_still(self) -> bool:
        """Whether every thread of it is stopped."""
        threads = pathlib.Path(f"/proc/{self.process.pid}/task").iterdir()
        try:
            return all((thread / "stat").read_text().rpartition(")")[2].split()[0] == "T" for thread in threads)
        except OSError:
            return False  # One ended meanwhile.

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.is_stopped = False

    def stop(self) -> int:
        """Ends it with SIGTERM and gives its exit status."""
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.kill()
            raise ServerFailure(f"{self.name} did not stop on SIGTERM:\n{self.output[-4000:]}") from None

    def kill(self):
        """Ends it as a power cut would, as far as a process can tell: SIGKILL."""
        self.process.kill()
        self.process.wait(STOP_SECONDS)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.is_running:
            self.kill()


class Aviary(Server):
    """aviaryd, with its data in `folder/data`."""

    name = "aviaryd"
    executable: pathlib.Path | None = None
    client_loops: int | None = None
    client_keys = None

    def __init__(self, folder: pathlib.Path, port: int | None = None):
        super().__init__(folder, port)
        self.data = self.folder / "data"
        #: Lines of a zoo.cfg; none: no such file, and every default.
        self.settings = {
            "tickTime": 2000, "maxClientCnxns": 0, "4lw.commands.whitelist": "*", "admin.enableServer": "false",
            "enforceQuota": "true",
        }
        if self.client_loops is not None:
            self.settings["aviary.clientLoops"] = self.client_loops

    #: Started in place of the program under test.
    program: pathlib.Path | None = None

    @classmethod
    def find(cls) -> pathlib.Path:
        """The program under test: the one that was named, or the one that was built."""
        named = cls.executable or os.environ.get("AVIARYD")
        places = [named] if named else [CHECKOUT / ".build" / kind / "aviaryd" for kind in ("release", "debug")]
        for place in places:
            if pathlib.Path(place).exists():
                return pathlib.Path(place).resolve()
        raise ServerFailure(f"no aviaryd at {', '.join(map(str, places))}; build it with Tools/test or swift build")

    def wait_until_serving(self, seconds: float = START_SECONDS):
        super().wait_until_serving(seconds)
        self.wait_for_announcement()

    def wait_for_announcement(self):
        """The first port answers before the others are open and the start-up notices are logged.

        Some log levels hide the announcement, so the wait is bounded and does not fail."""
        deadline = time.monotonic() + 3
        while "serving " not in self.output[self.earlier_output_length :] and time.monotonic() < deadline:
            time.sleep(0.005)

    def command(self) -> list[str]:
        options = ["--data-dir", str(self.data), "--client-address", "127.0.0.1", "--client-port", str(self.port)]
        if self.client_keys:
            TLS_PORTS[self.port] = self.client_keys
            self.settings |= {
                "client.portUnification": "true", "aviary.tlsDirectory": self.client_keys.server(), "ssl.clientAuth": "none",
            }
        if self.settings:
            configuration = self.folder / "aviary.cfg"
            settings = dict(self.settings)
            if not self.program:
                # Earlier releases create the directory by default.
                settings.setdefault("datadir.autocreate", "true")
            configuration.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
            options += ["--config", str(configuration)]
        return [str(self.program or self.find()), *options]


class ZooKeeper(Server):
    """Debian's Apache ZooKeeper, or that of other jars, standalone, with the settings that the comparison needs."""

    classpath = f"{ZOOKEEPER_JAR}:{LOG_JAR}:{SNAPPY_JAR}"

    name = "zookeeper"
    good_exits = (143,)
    superuser_digest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="

    def __init__(self, folder: pathlib.Path, port: int | None = None):
        super().__init__(folder, port)
        self.data = self.folder / "data"
        #: Further lines of its zoo.cfg.
        self.settings = {}

    def command(self) -> list[str]:
        java = shutil.which("java")
        assert java, "java is missing: install default-jre-headless (Tools/test extended does)"
        assert ZOOKEEPER_JAR.exists(), f"{ZOOKEEPER_JAR} is missing: install Debian's zookeeper (Tools/test extended does)"
        configuration = self.folder / "zoo.cfg"
        configuration.write_text(
            f"tickTime=2000\ndataDir={self.data}\nclientPort={self.port}\nclientPortAddress=127.0.0.1\n"
            "admin.enableServer=false\n4lw.commands.whitelist=*\nextendedTypesEnabled=true\nmaxClientCnxns=0\nenforceQuota=true\n"
            f"DigestAuthenticationProvider.superDigest={self.superuser_digest}\n"
            + "".join(f"{key}={value}\n" for key, value in self.settings.items())
        )
        return [
            *(java, "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"),
            *("-cp", self.classpath),
            *("org.apache.zookeeper.server.quorum.QuorumPeerMain", str(configuration)),
        ]
