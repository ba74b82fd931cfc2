"""TTLs follow elapsed time and timestamps never decrease, whatever a wall clock does. Servers report a wrong clock."""

import datetime
import time

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.expiry import Deletion, open_session, transfer_leadership
from support.server import wait_until
from support.wall_clock import HOUR, YEAR, WallClock


@pytest.fixture
def clock(tmp_path):
    return WallClock(tmp_path / "clock")


@pytest.fixture
def cluster(tmp_path, clock):
    """Server 1 leads, and only it has the adjustable clock."""
    with Cluster(tmp_path, 3) as three:
        for replica in three:
            replica.launch(environment=clock.environment if replica is three[1] else {})
        for replica in three:
            replica.wait_until_serving()
        wait_until(lambda: three.leader() is three[1] or transfer_leadership(three, three[1]), 20, "server 1 leads")
        yield three
        three.check_no_crash()


@pytest.fixture(params=["standalone", "cluster"])
def leader(request, clock):
    if request.param == "cluster":
        return request.getfixturevalue("cluster")[1]
    return request.getfixturevalue("server").start(environment=clock.environment)


def write_a_year_ahead(server, clock):
    """Runs the server for one write with a wrong clock, and restarts it with the true time."""
    with open_session(server.start()) as wire:
        assert wire.create("/config", b"old").error == 0
    assert server.stop() == 0
    clock.set_ahead(YEAR)
    with open_session(server.start(environment=clock.environment)) as wire:
        assert wire.create("/ahead").error == 0
    assert server.stop() == 0
    server.start()


def test_a_ttl_expires_after_a_run_with_a_clock_that_was_ahead(server, clock):
    write_a_year_ahead(server, clock)
    with open_session(server) as wire:
        created = time.monotonic()
        stat = wire.create_ttl("/lease", 2000).body[1]
        assert stat.ctime >= wire.exists("/ahead").body.ctime
        with Deletion(server, "/lease") as expiry:
            assert expiry.wait(15) - created >= 2
    assert abs(server.figure("clock_behind_ms") / 1000 - YEAR) < HOUR


def test_to_time_refuses_a_time_that_it_cannot_place(server, clock, tmp_path):
    write_a_year_ahead(server, clock)
    with open_session(server) as wire:
        assert wire.set("/config", b"new").error == 0
        time.sleep(0.05)
        moment = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3]
        time.sleep(0.05)
        mistake = wire.set("/config", b"mistake").body.mzxid
    assert server.stop() == 0
    get = ["store", "get", server.data, "/config", "--raw", "--scratch", tmp_path]
    assert "clock" in aviaryctl(*get, "--to-time", moment, status=tuple(range(1, 128)))
    assert aviaryctl(*get, "--to-zxid", mistake - 1).startswith("new")


@pytest.mark.parametrize("step", [HOUR, -HOUR], ids=["forward", "back"])
def test_a_clock_step_neither_hastens_nor_stops_a_ttl(leader, clock, step):
    with open_session(leader) as wire:
        created = time.monotonic()
        stat = wire.create_ttl("/lease", 4000).body[1]
        with Deletion(leader, "/lease") as expiry:
            clock.set_ahead(step)
            assert wire.create("/after").error == 0
            assert wire.exists("/after").body.ctime >= stat.ctime
            assert expiry.wait(15) - created >= 4


def test_a_transfer_to_a_leader_with_another_time_neither_hastens_nor_stops_a_ttl(cluster, clock):
    clock.set_ahead(HOUR)
    with open_session(cluster[3]) as wire:
        times = [wire.set("/", b"").body.mtime]
        for target in (cluster[2], cluster[1]):
            created = time.monotonic()
            assert wire.create_ttl("/lease", 4000).error == 0
            with Deletion(cluster[3], "/lease") as expiry:
                wait_until(lambda target=target: transfer_leadership(cluster, target), 20, f"{target.name} leads")
                times.append(wire.set("/", b"").body.mtime)
                assert expiry.wait(12) - created >= 4
            clock.set_ahead(2 * HOUR)
    assert times == sorted(times)


def test_a_restart_under_a_later_clock_does_not_hasten_a_ttl(server, clock):
    with open_session(server.start()) as wire:
        created = time.monotonic()
        assert wire.create_ttl("/lease", 6000).error == 0
    assert server.stop() == 0
    clock.set_ahead(HOUR)
    with open_session(server.start(environment=clock.environment)) as wire:
        wait_until(lambda: wire.exists("/lease").error, 20, "the TTL expires")
    assert time.monotonic() - created >= 6


def test_a_server_reports_each_step_of_its_clock(server, clock):
    with open_session(server.start(environment=clock.environment)) as wire:
        assert (server.figure("clock_steps"), server.figure("clock_behind_ms")) == (0, 0)
        clock.set_ahead(HOUR)
        server.wait_for_output("wall clock stepped")
        assert wire.create("/ahead").error == 0
        assert (server.figure("clock_steps"), server.figure("clock_behind_ms")) == (1, 0)
        clock.set_ahead(0)
        wait_until(lambda: server.figure("clock_steps") == 2, 10, "the second step is counted")
        assert abs(server.figure("clock_behind_ms") / 1000 - HOUR) < 60


def test_a_pause_is_not_reported_as_a_clock_step(server):
    server.start().pause()
    time.sleep(3)
    server.resume()
    time.sleep(1.5)
    assert server.figure("clock_steps") == 0 and "wall clock stepped" not in server.output


def test_servers_report_that_their_clocks_differ(cluster, clock):
    def skew():
        return max(abs(replica.figure("clock_skew_ms")) for replica in cluster) / 1000

    def is_logged():
        return any("wall clocks differ" in replica.output for replica in cluster)

    assert skew() < 5 and not is_logged()
    clock.set_ahead(HOUR)
    wait_until(lambda: abs(skew() - HOUR) < 60 and is_logged(), 20, "the difference is reported", pause=0.2)
    clock.set_ahead(0)
    wait_until(lambda: skew() < 5, 20, "the metric returns to normal", pause=0.2)
