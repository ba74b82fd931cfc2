"""The Swift client against aviaryd and against Apache ZooKeeper, with servers that are killed."""

import signal
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.server import Aviary, ZooKeeper, free_port, wait_until


def start(*arguments) -> subprocess.Popen:
    program = Aviary.executable.parent / "client-check"
    assert program.exists(), f"{program} is not built: swift build --product client-check"
    return subprocess.Popen(
        [program, *map(str, arguments)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


@pytest.mark.parametrize("kind", [pytest.param("aviaryd", marks=pytest.mark.smoke), "zookeeper"])
def test_calls(kind, request):
    server = request.getfixturevalue("shared" if kind == "aviaryd" else "oracle")
    output = start(f"127.0.0.1:{server.port}", "calls").communicate(timeout=60)[0]
    assert "done\n" in output and "db: 10.0.0.7\n" in output, output


def test_nobody_there():
    output = start(f"127.0.0.1:{free_port()}", "nobody").communicate(timeout=10)[0]
    assert output == "done\n"


@pytest.fixture(params=[Aviary, ZooKeeper], ids=lambda kind: kind.name)
def either(request, tmp_path):
    with request.param(tmp_path / "server") as own:
        yield own.start()


def test_watches_survive_a_restart(either):
    program = start(either.hosts, "watches")
    assert program.stdout.readline() == "watching\n"
    either.kill()
    either.start()
    with kazoo(either) as other:
        other.set("/watched", b"1")
    assert program.communicate(timeout=30)[0] == "done\n"


def test_sessions_end_under_a_program_that_stood_still(either):
    program = start(either.hosts, "sessions")
    assert program.stdout.readline() == "open\n"
    program.send_signal(signal.SIGSTOP)
    with kazoo(either) as other:
        wait_until(lambda: other.exists("/held") is None, 30, "its session is over")
    program.send_signal(signal.SIGCONT)
    assert program.communicate(timeout=30)[0] == "done\n"


def test_goes_on_through_kills(server, report):
    server.start()
    program = start(f"127.0.0.1:{server.port}", "through", 3_000)
    lines = []
    for kill in range(4):
        while program.poll() is None and len(lines) < 3 * (kill + 1):
            lines.append(program.stdout.readline())
        assert program.poll() is None, lines
        server.kill()
        server.start()
    output = "".join(lines) + program.communicate(timeout=60)[0]
    assert output.endswith("done\n"), output
    report(f"swift client: 4 kills, {output.splitlines()[-2]}")
    assert server.stop() in server.good_exits


def test_goes_on_at_the_next_server(tmp_path, report):
    """Each server of three is killed in turn, and the leader among them: no write is lost, and the session lives on."""
    with Cluster(tmp_path, 3) as cluster:
        cluster.start()
        program = start(cluster.hosts(), "through", 2_000)
        lines = []
        for number, replica in enumerate(cluster):
            while program.poll() is None and len(lines) < 3 * (number + 1):
                lines.append(program.stdout.readline())
            assert program.poll() is None, lines
            replica.kill()
            cluster.start(replica)
        output = "".join(lines) + program.communicate(timeout=120)[0]
        assert output.endswith("done\n"), output
        report(f"swift client: three servers killed in turn, {output.splitlines()[-2]}")
        cluster.check_no_crash()
