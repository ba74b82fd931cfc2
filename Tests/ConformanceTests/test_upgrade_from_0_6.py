"""Releases up to 0.6 neither read nor update the durable position, so it is outdated after a rollback."""

import pathlib
import subprocess

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from test_lost_log_end import DAMAGED, KEPT, LOST, create, has_all, zero_from


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


def corrupt(server, path: str):
    segment = min(server.data.glob("log/log-*"))
    segment.write_bytes(segment.read_bytes().replace(path.encode(), path.upper().encode()))


@pytest.mark.parametrize("starts_former", [False, True])
@pytest.mark.parametrize("damaged", [LOST[0], LOST[-1]])
def test_a_second_upgrade_accepts_what_the_former_repair_has_left(former, server, damaged, starts_former):
    create(server.start(), KEPT + LOST)
    server.kill()
    corrupt(server, damaged)
    subprocess.run([former.with_name("aviaryctl"), "repair", server.data, "--lossy"], check=True)
    if starts_former:
        server.program = former
        create(server.start(), ["/former"])
        server.kill()
        server.program = None
    assert has_all(server.start(), KEPT + ["/former"] * starts_former)
    create(server, ["/newest"])
    server.kill()
    zero_from(server.data / "log", "/newest")
    server.refuse(status=DAMAGED)


def test_a_second_upgrade_accepts_a_log_that_the_former_release_has_shortened(former, server):
    create(server.start(), KEPT + LOST)
    server.kill()
    zero_from(server.data / "log", LOST[0])
    server.program = former
    create(server.start(), ["/former"])
    server.kill()
    server.program = None
    aviaryctl("verify", server.data)
    assert has_all(server.start(), KEPT + ["/former"])


def test_the_former_release_recovers_a_lost_end_that_this_one_has_found(former, tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        create(cluster.start().leader(), KEPT + LOST)
        cluster.wait_until_equal()
        for server in cluster:
            server.kill()
        damaged = cluster[1]
        zero_from(damaged.data / "log", LOST[0])
        damaged.launch()
        damaged.wait_for_output("the end of the log is missing")
        damaged.kill()
        damaged.program = former
        cluster.start()
        assert has_all(damaged, KEPT + LOST)
