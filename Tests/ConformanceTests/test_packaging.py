"""The container's entry script and the Debian package: run here without a container engine, and without installing."""

import contextlib
import http.client
import os
import pathlib
import shutil
import stat
import subprocess

import pytest

from support import unit
from support.clients import kazoo
from support.cluster import Cluster, free_ports
from support.control import aviaryctl
from support.network import Network
from support.server import CHECKOUT, Aviary, wait_until

PACKAGE = CHECKOUT / "Tools" / "package"
CONFIGURATION_IS_WRONG = 78
#: What every zoo.cfg or ZOO_CFG_EXTRA of these tests has, so that nobody outside this machine is served.
ON_LOOPBACK = "clientPortAddress=127.0.0.1"


def programs() -> str:
    """A PATH that begins where the aviaryd and the aviaryctl under test are."""
    return f"{Aviary.find().parent}:{os.environ['PATH']}"


class Container(Aviary):
    """The entry script as a container starts it, with folders of its own."""

    name = "container"

    def __init__(self, folder: pathlib.Path, **variables: str):
        super().__init__(folder)
        self.configuration = self.folder / "conf" / "zoo.cfg"
        self.variables = {
            "PATH": programs(),
            "ZOO_CONF_DIR": str(self.configuration.parent),
            "ZOO_DATA_DIR": str(self.data),
            "ZOO_ADMINSERVER_ENABLED": "false",
            "ZOO_CFG_EXTRA": f"{ON_LOOPBACK} clientPort={self.port}",
        } | variables

    def command(self) -> list[str]:
        return [str(PACKAGE / "entrypoint")]

    def launch(self, extra: list[str] = [], wrapper: list[str] = [], environment: dict[str, str] = {}):
        return super().launch(extra, wrapper, self.variables | environment)

    def run(self, program: str, *arguments: str) -> subprocess.CompletedProcess:
        """Runs a script of the image in the environment of this container, to its end."""
        command = [str(PACKAGE / program), *arguments]
        environment = os.environ | self.variables
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=30)


@pytest.fixture
def container(tmp_path):
    with Container(tmp_path / "container") as own:
        yield own


# MARK: The entry script


def test_alone(container):
    """It serves, is well, stops on SIGTERM, and has its data the next time."""
    container.variables |= {"ZOO_TICK_TIME": "1000", "ZOO_MAX_CLIENT_CNXNS": "7", "ZOO_MY_ID": "3"}
    assert container.run("healthcheck", str(container.port)).returncode != 0
    container.start()
    with kazoo(container) as client:
        client.create("/a", b"x")
    assert container.run("healthcheck", "1").returncode == 0, "it needs no port"
    assert container.stop() == 0, "the signal reaches aviaryd itself"
    assert (container.data / "log").is_dir(), "no volume is mounted for it"
    written = container.configuration.read_text()
    assert {"tickTime=1000", "maxClientCnxns=7", ON_LOOPBACK} < set(written.splitlines()), written
    container.start(environment={"ZOO_TICK_TIME": "5000", "ZOO_MY_ID": "4"})
    with kazoo(container) as client:
        assert client.get("/a")[0] == b"x"
    assert container.configuration.read_text() == written, "what is there stays as it is"
    assert (container.data / "myid").read_text() == "3\n"
    container.wait_for_output("the environment variables do not change it")


def test_three_servers(tmp_path):
    """As docker-compose has them, with a secret that all may read, as engines hand it in."""
    secret = tmp_path / "secret"
    secret.write_text("0123456789abcdef" * 2)
    secret.chmod(0o444)
    peers, clients = free_ports(6)[:3], free_ports(6)[3:]
    servers = "\n".join(
        f"server.{number}=127.0.0.1:{peer}:{peer};127.0.0.1:{client}"
        for number, peer, client in zip((1, 2, 3), peers, clients)
    )
    containers = [
        Container(
            tmp_path / f"zoo{number}", ZOO_MY_ID=str(number), ZOO_SERVERS=servers, ZOO_CFG_EXTRA="",
            AVIARY_PEER_SECRET_FILE=str(secret), ZOO_DATA_LOG_DIR=str(tmp_path / f"log{number}"),
        )
        for number in (1, 2, 3)
    ]  # fmt: skip
    for container, port in zip(containers, clients):
        container.port = port
    first, second, third = containers
    with first, second, third:
        first.launch()
        first.wait_for_output("waiting for the other servers")
        wait_until(lambda: first.run("healthcheck", str(first.port)).returncode == 0, 10, "who waits for others is well")
        second.launch()
        third.start()
        second.wait_until_serving()
        with kazoo(second) as client:
            client.create("/a", b"x")
        with kazoo(third) as client:
            client.sync("/a")
            assert client.get("/a")[0] == b"x"
        assert (tmp_path / "log1").is_dir()
        assert stat.S_IMODE((first.data / "peer-secret").stat().st_mode) == 0o600


@pytest.mark.parametrize(
    ("variables", "said"),
    [
        ({"ZOO_TICK_TIME": "soon"}, "ZOO_TICK_TIME='soon' is not a number of milliseconds"),
        ({"ZOO_TICK_TIME": "2000\ndataDir=/etc"}, r"ZOO_TICK_TIME=$'2000\ndataDir=/etc' is not"),
        ({"ZOO_4LW_COMMANDS_WHITELIST": "*\nclientPort=1"}, "ZOO_4LW_COMMANDS_WHITELIST"),
        ({"ZOO_MAX_CLIENT_CNXNS": "-1"}, "ZOO_MAX_CLIENT_CNXNS='-1'"),
        ({"ZOO_AUTOPURGE_SNAPRETAINCOUNT": "0"}, "ZOO_AUTOPURGE_SNAPRETAINCOUNT='0'"),
        ({"ZOO_DATA_DIR": "data"}, "ZOO_DATA_DIR='data' is not the absolute path"),
        ({"ZOO_DATA_DIR": "/proc/none"}, "'/proc/none' cannot be written"),
        ({"ZOO_DATA_LOG_DIR": "/proc/none"}, "'/proc/none' cannot be written"),
        ({"ZOO_MY_ID": "first"}, "ZOO_MY_ID='first'"),
        ({"ZOO_MY_ID": "-1"}, "non-negative number"),
        ({"ZOO_SERVERS": "zoo1:2888:3888"}, "'zoo1:2888:3888' is not server.N=host:port:port"),
        ({"ZOO_SERVERS": "server.1=a:1:1\ndataDir=/etc"}, "'dataDir=/etc' is not server.N"),
        ({"ZOO_SERVERS": "server.1=a:1 server.2=b:1"}, "ZOO_MY_ID=: set it to the N"),
        ({"ZOO_SERVERS": "server.1=a:1 server.2=b:1", "ZOO_MY_ID": "3"}, "ZOO_MY_ID=3: set it to the N"),
        ({"ZOO_SERVERS": "server.1=a:1 server.2=b:1", "ZOO_MY_ID": "1"}, "AVIARY_PEER_SECRET_FILE is missing"),
        ({"AVIARY_PEER_SECRET_FILE": "/none"}, "AVIARY_PEER_SECRET_FILE='/none' is not a file"),
        ({"AVIARY_PEER_SECRET_FILE": "/etc/hostname/"}, "AVIARY_PEER_SECRET_FILE"),
        ({"ZOO_CFG_EXTRA": "a=1 *"}, "'*' is not key=value"),
    ],
)
def test_what_is_wrong_is_one_line(container, variables, said):
    """With the variable's name; and no file stays behind that the next start would take."""
    container.variables |= variables
    text = container.refuse(status=CONFIGURATION_IS_WRONG)
    assert said in text and text.count("\n") == 1, text
    if "AVIARY_PEER_SECRET_FILE" not in variables:
        assert not container.configuration.exists() and not (container.data / "myid").exists()


def test_text_stays_text(container):
    """Blanks, quotes and what a shell or zoo.cfg would take for more than a character."""
    container.data = container.folder / "my \"data\" 'é' $(touch made) `touch made` * \\t #;"
    log = container.folder / "two words"
    container.variables |= {
        "ZOO_DATA_DIR": str(container.data),
        "ZOO_CFG_EXTRA": f"\n  {ON_LOOPBACK}\n  clientPort={container.port}\n"
        + f"  dataLogDir={log}\n".replace("two words", r"two\u0020words"),
        "LC_ALL": "C",
    }
    container.start()
    assert (container.data / "identity").exists(), container.configuration.read_text()
    assert log.is_dir()
    assert not list(container.folder.rglob("made"))


@pytest.mark.parametrize(
    ("lines", "is_open"),
    [
        ("clientPort=2181", True),
        ("# clientPortAddress=127.0.0.1", True),
        ("server.1=zoo1:2888:3888;2181", True),
        ("clientPortAddress=127.0.0.1", False),
        ("server.1=zoo1:2888:3888;127.0.0.1:2181", False),
    ],
)
def test_clients_outside_are_served_unless_an_address_is_named(container, lines, is_open):
    """Also with a zoo.cfg that was mounted. A stand-in for aviaryd prints what it is given, and listens nowhere."""
    stand_in = container.folder / "bin" / "aviaryd"
    stand_in.parent.mkdir()
    stand_in.write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    stand_in.chmod(0o755)
    container.configuration.parent.mkdir()
    container.configuration.write_text(f"{lines}\n")
    container.variables["PATH"] = f"{stand_in.parent}:{os.environ['PATH']}"
    given = container.run("entrypoint", "--log-format", "json").stdout.splitlines()
    address = ["--client-address", "0.0.0.0"] if is_open else []
    assert given == ["--config", str(container.configuration), *address, "--remote-probes", "--log-format", "json"]
    assert container.configuration.read_text() == f"{lines}\n"


def http_get(address, path, source=None, headers={}):
    connection = http.client.HTTPConnection(address, 8080, timeout=10, source_address=source and (source, 0))
    with contextlib.closing(connection):
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


@pytest.mark.parametrize("client_address", ["127.0.0.1", "10.0.0.1", "0.0.0.0"])
def test_only_probes_are_answered_outside_loopback(container, client_address):
    """10.0.0.1 is the test's own address in a private network namespace."""
    container.variables |= {"ZOO_ADMINSERVER_ENABLED": "true", "ZOO_CFG_EXTRA": f"clientPortAddress={client_address}"}
    with Network(0):
        container.launch().wait_for_output("serving ")
        for path in ("/livez", "/readyz", "/commands/ruok"):
            assert http_get("10.0.0.1", path)[0] == 200
        for path in ("/", "/metrics", "/commands", "/commands/conf"):
            assert http_get("127.0.0.1", path)[0] == 200
            # A sidecar proxy forwards from a loopback address.
            for source in (None, "127.0.0.6"):
                status, body = http_get("10.0.0.1", path, source)
                assert status == 403 and "admin.serverAddress" in body, (path, source)
        assert http_get("10.0.0.1", "/commands/snapshot")[0] == 403
        assert http_get("127.0.0.1", "/tree", headers={"Host": "other.example"})[0] == 403


def test_a_named_admin_address_serves_every_page(container):
    container.variables |= {"ZOO_ADMINSERVER_ENABLED": "true", "ZOO_CFG_EXTRA": "admin.serverAddress=10.0.0.1"}
    with Network(0):
        container.launch().wait_for_output("serving ")
        assert http_get("10.0.0.1", "/metrics")[0] == 200
        with pytest.raises(ConnectionRefusedError):
            http_get("127.0.0.1", "/livez")


def test_another_command(container):
    assert container.run("entrypoint", "aviaryctl", "--version").stdout.startswith("aviaryctl ")
    assert not container.configuration.exists()


# MARK: The Debian package


def need(*tools: str):
    """Skips a test whose tools are not on this machine."""
    missing = [tool for tool in tools if not shutil.which(tool)]
    if missing:
        pytest.skip(f"missing: {', '.join(missing)}")


def output_of(*command) -> str:
    return subprocess.run([*map(str, command)], check=True, capture_output=True, text=True, timeout=120).stdout


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    """Made of the programs under test, and packed as fast as can be."""
    need("dpkg-deb", "dpkg-shlibdeps", "objdump", "strip")
    folder = tmp_path_factory.mktemp("package")
    command = [PACKAGE / "debian", "--binaries", Aviary.find().parent, "--output", folder]
    environment = os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "gzip", "DPKG_DEB_COMPRESSOR_LEVEL": "1"}
    run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)
    assert run.returncode == 0, run.stderr
    yield pathlib.Path(run.stdout.splitlines()[-1])
    shutil.rmtree(folder)


def test_package_contents(package):
    fields = dict(
        line.split(": ", 1) for line in output_of("dpkg-deb", "--field", package).splitlines() if line[0] != " "
    )
    assert package.name == f"aviary_{fields['Version']}_{fields['Architecture']}.deb"
    assert fields["Architecture"] == output_of("dpkg", "--print-architecture").strip()
    assert {"libc6", "liblmdb0", "liblz4-1", "passwd"} < {name.split()[0] for name in fields["Depends"].split(", ")}

    # Mode, owner, size, date, time and name.
    files = [line.split(None, 5) for line in output_of("dpkg-deb", "--contents", package).splitlines()]
    assert {name for *_, name in files if not name.endswith("/")} == {
        "./etc/aviary/zoo.cfg", "./usr/bin/aviaryctl", "./usr/bin/aviaryd", "./usr/lib/systemd/system/aviary.service",
        "./etc/needrestart/conf.d/aviary.conf",
    }  # fmt: skip
    assert all(owner == "root/root" and mode[5] + mode[8] == "--" for mode, owner, *_ in files), "only root may write"
    assert output_of("dpkg-deb", "--info", package, "conffiles") == "/etc/aviary/zoo.cfg\n/etc/needrestart/conf.d/aviary.conf\n"


def test_service(tmp_path):
    """systemd has nothing to say of the unit, its program being there."""
    need("systemd-analyze")
    service = tmp_path / "aviary.service"
    service.write_text((PACKAGE / "aviary.service").read_text().replace("/usr/bin/aviary", f"{Aviary.find().parent}/aviary"))
    run = subprocess.run(["systemd-analyze", "verify", service], capture_output=True, text=True, timeout=60)
    assert run.returncode == 0 and "aviary.service" not in run.stderr, run.stderr


@pytest.mark.parametrize("has_spare_voter", [True, False])
def test_a_package_upgrade_restarts_only_with_permission(tmp_path, has_spare_voter):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        aviaryctl("cluster", "health", cluster.start()[1].data, "--wait", 60)
        if not has_spare_voter:
            cluster[3].stop()
            wait_until(lambda: "away" in aviaryctl("cluster", "status", cluster[1].data, status=(0, 1)), 30, "a voter is away")
        script = (PACKAGE / "postinst").read_text().replace("--wait 60", "--wait 3").replace("/run/systemd/system", "/")
        script = script.replace("/etc/aviary/zoo.cfg", str(cluster[1].folder / "zoo.cfg")).replace("/var/lib/aviary", "/")
        stand_ins = 'getent() { :; }; systemctl() { echo "systemctl $*"; }\n'
        command = ["sh", "-c", stand_ins + script, "postinst", "configure", "0.5"]
        run = subprocess.run(command, env=os.environ | {"PATH": programs()}, capture_output=True, text=True, timeout=60)
        assert run.returncode == 0 and ("try-restart" in run.stdout) == has_spare_voter, run.stdout + run.stderr
        assert ("restart it later" in run.stdout) != has_spare_voter


class Machine(Aviary):
    """A root directory with no more than the package and its maintainer scripts need; its server runs in there."""

    name = "installed"

    def __init__(self, folder: pathlib.Path):
        super().__init__(folder)
        self.root = folder / "root"
        self.data = self.root / "var/lib/aviary"
        for place in ("etc", "dev", "proc", "tmp", "usr/bin", "usr/sbin", "var/lib/dpkg/info", "var/lib/dpkg/updates"):
            (self.root / place).mkdir(parents=True)
        for name in ("var/lib/dpkg/status", "dev/null"):
            (self.root / name).touch()
        (self.root / "dev/null").chmod(0o666)
        (self.root / "bin").symlink_to("usr/bin")
        (self.root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
        (self.root / "etc/group").write_text("root:x:0:\n")
        for tool in ("sh", "getent", "useradd", "install", "setpriv", "false"):
            self.copy(shutil.which(tool), f"usr/bin/{tool}")
        self.copy(shutil.which("false"), "usr/sbin/nologin")
        self.copy_libraries(Aviary.find())

    def copy(self, source, place: str):
        shutil.copy(source, self.root / place)
        self.copy_libraries(source)

    def copy_libraries(self, program):
        for word in output_of("ldd", program).split():
            target = self.root / word[1:]
            if word.startswith("/") and not target.exists():
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(word, target)

    def dpkg(self, *arguments) -> str:
        # The libraries are there, but not as packages.
        return output_of("dpkg", f"--root={self.root}", "--force-depends", *arguments)

    def command(self) -> list[str]:
        user = ["--reuid=aviary", "--regid=aviary", "--clear-groups", "--no-new-privs", "--pdeathsig=KILL"]
        server = ["/usr/bin/aviaryd", "--config", "/etc/aviary/zoo.cfg", "--client-port", str(self.port), "--admin-port", "0"]
        # A program in Swift finds its arguments in /proc; the mount is seen by this process alone, and ends with it.
        enter = 'mount --rbind /proc "$1/proc" && exec chroot "$@"'
        mount = ["unshare", "--mount", "--propagation", "private", "sh", "-c", enter, "sh"]
        return [*mount, str(self.root), "/usr/bin/setpriv", *user, "--", *server]

    def __exit__(self, *_):
        super().__exit__()
        shutil.rmtree(self.root)


def test_installed_and_removed(package, tmp_path):
    """The server runs as its own user with the packaged zoo.cfg, and its data outlives the package."""
    need("dpkg", "chroot", "useradd", "getent", "setpriv", "ldd", "unshare", "mount")
    if os.geteuid() != 0:
        pytest.skip("dpkg runs the package's scripts in a root directory of their own: run the tests as root")
    with Machine(tmp_path) as machine:
        assert "/etc/aviary/zoo.cfg" in machine.dpkg("--install", package)
        status = machine.data.stat()
        assert stat.S_IMODE(status.st_mode) == 0o700 and status.st_uid != 0
        machine.start()
        with kazoo(machine) as client:
            client.create("/a", b"x")
        assert machine.stop() == 0

        (machine.root / "etc/aviary/zoo.cfg").write_text(f"# changed\ndataDir=/var/lib/aviary\n{ON_LOOPBACK}\n")
        assert "data stays in /var/lib/aviary" in machine.dpkg("--remove", "aviary")
        assert not (machine.root / "usr/bin/aviaryd").exists()
        machine.dpkg("--install", package)
        assert "# changed" in (machine.root / "etc/aviary/zoo.cfg").read_text()
        machine.start()
        with kazoo(machine) as client:
            assert client.get("/a")[0] == b"x"
        assert machine.stop() == 0

        assert "data stays in /var/lib/aviary" in machine.dpkg("--purge", "aviary")
        assert (machine.data / "identity").exists() and not (machine.root / "etc/aviary").exists()

        # Only the first installation allowed an empty tree.
        machine.dpkg("--install", package)
        assert not (machine.data / "initialize").exists()
        machine.data.rename(machine.root / "unmounted")
        machine.dpkg("--install", package)
        assert "db.autocreate is false" in machine.refuse(status=73)


def test_the_unit_protects_a_configuration_without_the_key(tmp_path):
    _, _, _, *options = unit.SERVICE["ExecStart"].split()
    with Aviary(tmp_path) as server:
        assert "db.autocreate is false" in server.refuse(options, status=73)
        server.settings["db.autocreate"] = "true"
        server.start(options)
