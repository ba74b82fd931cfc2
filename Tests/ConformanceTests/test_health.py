"""Health conditions appear in every interface, hide no other condition, and give advice that works."""

import html
import re
import time

import pytest

from support.cluster import Cluster
from support.contents import Contents
from support.control import aviaryctl, aviaryctl_json
from support.disk import SmallDisk
from support.server import Aviary, four_letter_word, free_port, wait_until
from support.store import corrupt_values
from support.wire import Wire
from test_alerts import alert, evaluate, scenario, scrape
from test_full_disk import DISK_BYTES, LARGER, LEAVING_BYTES, write_until_refused
from test_outages import http

VALUE = "a value that the test corrupts " * 3


def with_admin_port(server):
    server.admin_port = free_port()
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": server.admin_port}
    return server


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield with_admin_port(own)


def client(server, *arguments, status=0) -> str:
    return aviaryctl(*arguments, "--server", f"127.0.0.1:{server.port}", status=status)


def metrics(server) -> dict[str, str]:
    return dict(re.findall(r"^zk_(\w+)\t(.*)$", four_letter_word(server.port, b"mntr").decode(), re.MULTILINE))


def wait_for_condition(server, name: str) -> str:
    return wait_until(lambda: metrics(server).get(f"condition_{name}"), 60, f"the server reports {name}")


def corrupt(path):
    with open(path, "r+b") as file:
        for found in re.finditer(VALUE.encode(), file.read()):
            file.seek(found.start())
            file.write(b"!")


def corrupt_the_store(server):
    client(server, "create", "/corrupt", VALUE)
    aviaryctl("snapshot", server.data)
    corrupt_values(server, VALUE.encode())
    assert "aviaryctl status" in client(server, "get", "/corrupt", status=69)
    wait_for_condition(server, "store_corrupt")


def test_a_corrupt_store_is_not_ready_and_fires_an_alert_until_a_restart(server, tmp_path):
    corrupt_the_store(server.start())
    status, text = http(server.admin_port, "/readyz")
    assert status == 503 and text.split("; ")[1:] == ["restart this server to rebuild the store\n"]
    found = metrics(server)
    assert (found["ready"], found["not_ready_reason"], found["server_state"]) == ("0", "store_corrupt", "standalone")
    evaluate(tmp_path, scenario(scrape(server), alert("DamageFound", "critical")))
    assert server.stop() == 0
    assert client(server.start(), "get", "/corrupt") == VALUE
    assert metrics(server)["health_conditions"] == "none" and http(server.admin_port, "/readyz")[0] == 200


def test_conditions_begin_and_end_independently_in_every_interface(tmp_path):
    archive = tmp_path / "archive"
    archive.touch()
    settings = {"skipACL": "yes", "aviary.archiveDir": archive, "aviary.archiveIntervalSeconds": 1}
    with Cluster(tmp_path, 1, settings=settings) as cluster:
        begun = int(time.time())
        server = with_admin_port(cluster[1]).start(["--initialize"])
        first = wait_for_condition(server, "acls_skipped")
        corrupt_the_store(server)
        wait_for_condition(server, "archive_failing")
        conditions = aviaryctl_json("cluster", "status", server.data)["conditions"]
        assert {"store_corrupt", "archive_failing", "acls_skipped"} <= {condition["name"] for condition in conditions}
        found, samples = metrics(server), scrape(server)
        page, status = html.unescape(http(server.admin_port, "/")[1]), aviaryctl("cluster", "status", server.data)
        for name, severity, since, cause, remedy in (condition.values() for condition in conditions):
            assert found[f"condition_{name}"] == f"{severity} since {since}: {cause}; {remedy}"
            assert all(f"{cause}; {remedy}" in place for place in (page, status, found["health_warning"]))
            assert since in page and since in status
            assert samples[f'health_condition{{condition="{name}",severity="{severity}"}}'] == "1"
            assert begun <= int(samples[f'health_condition_start_time_seconds{{condition="{name}"}}']) <= time.time()
            server.wait_for_output(f"health problem kind={name} .*since={since}")
        archive.unlink()
        server.wait_for_output("health problem resolved .*kind=archive_failing", seconds=60)
        found = metrics(server)
        assert found["condition_acls_skipped"] == first and "store_corrupt" in found["health_conditions"]
        assert server.output.count("kind=acls_skipped") == 1


def test_the_age_of_the_newest_snapshot_survives_a_restart(server):
    assert server.start().figure("snapshot_age_seconds") == -1
    aviaryctl("snapshot", server.data)
    wait_until(lambda: server.figure("snapshot_age_seconds") >= 3, 30, "the snapshot ages")
    server.kill()
    assert server.start().figure("snapshot_age_seconds") >= 3
    begun = int(time.time())
    aviaryctl("snapshot", server.data)
    assert 0 <= server.figure("snapshot_age_seconds") <= time.time() - begun


def test_a_full_disk_is_measured_and_explained(server, tmp_path):
    with SmallDisk(tmp_path / "disk", DISK_BYTES) as disk:
        server.data = disk.folder / "data"
        server.start(wrapper=disk.wrapper)
        assert LEAVING_BYTES < server.figure("data_dir_free_bytes") < DISK_BYTES
        client(server, "create", "/large")
        wait_until(lambda: len(list(disk.view.glob("data/log/log-*"))) == 3, 30, "the segments are prepared")
        disk.fill(leaving=1 << 20)
        server.wait_for_output("low_disk_space")
        with Wire(server.port, seconds=60) as wire:
            wire.connect(timeout=40_000)
            write_until_refused(wire, Contents(), "large", bytes(100_000))
        output = client(server, "set", "/large", "x" * 120_000, status=69)
        assert "disk is full" in output and "aviaryctl status" in output
        assert re.search("disk_full|low_disk_space", metrics(server)["health_conditions"])
        disk.remount(LARGER)
        assert server.figure("log_dir_free_bytes") > DISK_BYTES
        wait_until(lambda: "disk" not in metrics(server)["health_conditions"], 60, "the condition ends")
        server.kill()


def test_risk_outage_is_not_offered_without_a_quorum(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        one, *others = cluster.start()
        client(one, "create", "/written")
        for other in others:
            other.kill()
        wait_until(lambda: metrics(one)["not_ready_reason"] == "no_quorum", 60, "the quorum is lost")
        for options in ([], ["--risk-outage"]):
            output = aviaryctl("cluster", "remove", one.data, 2, 3, "--yes", *options, status=1)
            assert "--risk-outage" not in output and "recover-quorum" in output


def test_a_failed_start_points_to_verify_and_verify_points_to_repair(server):
    client(server.start(), "create", "/corrupt", VALUE)
    client(server, "create", "/later")
    server.kill()
    corrupt(min((server.data / "log").glob("log-*")))
    assert "run aviaryctl verify" in server.refuse(status=65)
    output = aviaryctl("verify", server.data, status=65)
    assert "aviaryctl verify" not in output and "aviaryctl repair" in output
