"""Fixtures of the black-box tests. Every test runs aviaryd as its users do: as a process, over its port."""

import contextlib
import pathlib
import shutil
import tempfile

import pytest

from support import unit
from support.certificates import Keys
from support.server import Aviary, ZooKeeper


def pytest_addoption(parser):
    parser.addoption("--aviaryd", help="the aviaryd to test; the one built in this checkout otherwise")
    parser.addoption("--kills", type=int, default=None, help="how often servers are killed under load")
    parser.addoption("--feed-kills", type=int, default=30, help="how often a consumer of the change feed is killed")
    parser.addoption("--writes", type=int, default=None, help="how many writes a replica misses that was away")
    parser.addoption("--damages", type=int, default=120, help="how many damaged directories the offline tools are tried on")
    parser.addoption("--znodes", type=int, default=5_000, help="the size of the tree on which recovery is timed")
    parser.addoption("--drill-znodes", type=int, default=100_000, help="the size of the tree that moves from ZooKeeper")
    parser.addoption("--moments", type=int, default=10, help="how many moments of the past are brought back")
    parser.addoption("--sequences", type=int, default=4, help="how many random sequences are played to each server")
    parser.addoption("--seed", type=int, default=None, help="the seed of a workload, to play it again")
    parser.addoption("--client-loops", type=int, help="aviary.clientLoops of every server that has settings")
    parser.addoption("--memory-folder", help="a folder on a tmpfs for the files of tests without the marker disk")
    parser.addoption("--tls", action="store_true", help="clients reach standalone servers over TLS")
    parser.addoption("--unit", action="store_true", help="servers run under the restrictions of the systemd unit")
    parser.addoption("--applications", help="the folder into which Tools/test applications has installed them")
    parser.addoption("--kubernetes", help="the folder into which Tools/test chart has installed Helm and Kubernetes")
    parser.addoption("--former", help="the aviaryd of the previous release, for the test of an upgrade")
    parser.addoption("--lmdb-1", help="a folder with LMDB 1.0 as liblmdb.so.0, for the test of a change of version")
    parser.addoption("--zookeeper-jars", help="a folder with the jars of another version of ZooKeeper")
    parser.addoption(
        "--server", choices=["aviaryd", "zookeeper"], default="aviaryd",
        help="whom the client tests talk to; zookeeper shows that a test itself is right",
    )


def pytest_configure(config):
    if config.getoption("--aviaryd"):
        Aviary.executable = pathlib.Path(config.getoption("--aviaryd")).resolve()
    Aviary.client_loops = config.getoption("--client-loops")
    if config.getoption("--zookeeper-jars"):
        ZooKeeper.classpath = f'{config.getoption("--zookeeper-jars")}/*'


def pytest_ignore_collect(collection_path, config):
    """These files need something that only a part of `Tools/test full` builds or installs."""
    needs = {"test_upgrade.py": "--former", "test_lmdb_change.py": "--lmdb-1"}
    needs |= {"test_clickhouse.py": "--applications", "test_applications.py": "--applications"}
    needs["test_chart.py"] = "--kubernetes"
    option = needs.get(collection_path.name)
    return True if option and not config.getoption(option) else None


def pytest_terminal_summary(terminalreporter):
    """The lines travel with the results, because the tests may have run in other processes."""
    for outcome in ("passed", "failed"):
        for result in terminalreporter.stats.get(outcome, []):
            for _, line in result.user_properties:
                terminalreporter.write_line(line)


@pytest.fixture(scope="session", autouse=True)
def _variant(request, tmp_path_factory):
    if request.config.getoption("--tls"):
        Aviary.client_keys = Keys(tmp_path_factory.mktemp("variant") / "tls")
    if request.config.getoption("--unit"):
        Aviary.confinement = unit.wrapper(tmp_path_factory.getbasetemp())


@pytest.fixture
def tmp_path(tmp_path, request):
    """A new server fills 96 MiB of log segments, which on a disk delays the syncs of all other tests."""
    memory = request.config.getoption("--memory-folder")
    if not memory or request.node.get_closest_marker("disk"):
        yield tmp_path
        return
    failed_before = request.session.testsfailed
    with tempfile.TemporaryDirectory(dir=memory, ignore_cleanup_errors=True) as folder:
        yield pathlib.Path(folder)
        if request.session.testsfailed > failed_before:
            # Sockets and pipes cannot be copied.
            with contextlib.suppress(shutil.Error):
                shutil.copytree(folder, tmp_path, symlinks=True, dirs_exist_ok=True)


@pytest.fixture
def report(record_property):
    """Takes a line that the run prints at its end: a seed, a figure."""
    return lambda line: record_property("report", line)


@pytest.fixture(scope="session")
def server_kind(request):
    return ZooKeeper if request.config.getoption("--server") == "zookeeper" else Aviary


@pytest.fixture(scope="module")
def oracle(tmp_path_factory):
    """A ZooKeeper for one file's comparisons: a session that another file has left would take a zxid when it expires.

    It keeps empty containers, because the time of their deletion cannot be compared."""
    with ZooKeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        yield server.start(environment={"JAVA_TOOL_OPTIONS": f"-Dznode.container.checkIntervalMs={10**9}"})


@pytest.fixture(scope="session")
def _shared(tmp_path_factory, server_kind):
    servers = []

    def running():
        if not servers or not servers[-1].is_running:
            servers.append(server_kind(tmp_path_factory.mktemp("shared")).start())
        return servers[-1]

    yield running
    for server in servers:
        server.__exit__()


@pytest.fixture
def shared(_shared):
    """A server that tests share, each in a part of the tree of its own; a new one when the last has died."""
    server = _shared()
    yield server
    assert server.is_running, f"{server.name} ended during the test:\n{server.output[-4000:]}"


@pytest.fixture
def server(tmp_path, server_kind):
    """A server of the test's own, not started yet."""
    with server_kind(tmp_path) as own:
        yield own


@pytest.fixture
def keys(tmp_path):
    return Keys(tmp_path / "tls")
