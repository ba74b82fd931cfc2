"""The server as the packaged systemd unit runs it. `--unit` applies the same restrictions to any other test."""

import os
import random
import signal
import socket
import subprocess
import time

import pytest

from support import unit
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import four_letter_word
from test_background_reads import COLD_COUNT, connect, fill, major_faults, path, start_cold, stop_merged, value

WATCHDOG = "120000000"


class Manager:
    """The receiving end of sd_notify."""

    def __init__(self, name: str):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(name.replace("@", "\0"))
        self.socket.settimeout(30)
        self.environment = {"NOTIFY_SOCKET": name, "WATCHDOG_USEC": WATCHDOG}

    def wait_for(self, field: str) -> dict:
        deadline = time.monotonic() + 60
        while field not in (fields := self.socket.recv(4096).decode().split("\n")):
            assert time.monotonic() < deadline, f"no {field}; the last report is {fields}"
        return dict(field.split("=", 1) for field in fields)


def test_every_restriction_of_the_unit_is_accounted_for():
    supervision = ("Type", "Timeout", "Watchdog", "ExecStart", "ExecReload", "Restart", "LimitNOFILE")
    assert {key for key in unit.SERVICE if not key.startswith(supervision)} == unit.APPLIED | unit.APPROXIMATED
    assert unit.SERVICE["Type"] == "notify" and int(unit.SERVICE["WatchdogSec"]) * 10**6 == int(WATCHDOG)


def test_the_restrictions_take_effect(tmp_path):
    (tmp_path / "state").mkdir()
    commands = [["touch", tmp_path / "state/file"], ["touch", tmp_path / "file"], ["chmod", "u+s", "state/file"]]
    statuses = [subprocess.call([*unit.wrapper(tmp_path / "state"), *command], cwd=tmp_path) for command in commands]
    assert statuses == [0, 1, -signal.SIGSYS]


@pytest.mark.disk
def test_cold_pages_are_loaded_off_the_event_loop_even_if_the_probe_fails(server, tmp_path):
    fill(server.start(wrapper=unit.wrapper(tmp_path)))
    for failing in ("", "mincore"):
        aviaryctl("snapshot", server.data)
        stop_merged(server)
        with connect(start_cold(server, unit.wrapper(tmp_path, failing))) as wire:
            before = major_faults(server, "NIO")
            for number in random.Random(1).sample(range(COLD_COUNT), 300):
                assert wire.get(path(number)).body[0] == value(number)
            assert major_faults(server, "NIO") - before < 30 and server.figure("store_cold_lookups") > 100
        assert (b"allow mincore" in four_letter_word(server.port, b"mntr")) == bool(failing)
    server.wait_for_output("warning cannot probe the page cache: mincore failed")


def test_a_standalone_server_reports_its_life_cycle(server, tmp_path_factory):
    manager = Manager(str(tmp_path_factory.mktemp("n") / "socket"))
    server.launch(environment=manager.environment)
    assert int(manager.wait_for("STATUS=opening the data directory")["WATCHDOG_USEC"]) > 1000 * int(WATCHDOG)
    assert manager.wait_for("READY=1")["STATUS"] == "serving"
    connect(server).close()
    assert manager.wait_for("WATCHDOG=1")["WATCHDOG_USEC"] == WATCHDOG
    server.process.terminate()
    manager.wait_for("STOPPING=1")
    assert server.process.wait(30) == 0


def test_the_first_server_of_a_cluster_starts_without_its_peers(tmp_path):
    manager = Manager(f"@aviary-test-{os.getpid()}")
    with Cluster(tmp_path, 3) as cluster:
        cluster[1].launch(environment=manager.environment)
        assert "waiting for the other servers" in manager.wait_for("READY=1")["STATUS"]
        manager.wait_for("WATCHDOG=1")
        cluster.start(cluster[2], cluster[3])
        manager.wait_for("STATUS=serving")


@pytest.mark.parametrize("is_new", [True, False])
def test_root_leaves_no_files_in_another_users_directory(server, is_new):
    assert os.geteuid() == 0, "this test needs root"
    server.data.mkdir()
    if not is_new:
        server.start().stop()
        # A server that has always run as root keeps working on another user's volume.
        os.chown(server.data, 65534, 65534)
        server.start().stop()
    subprocess.run(["chown", "-R", "65534", server.data], check=True)
    server.settings |= {"audit.enable": "true", "aviary.auditFile": server.data / "audit"}
    assert "runuser -u nobody" in server.refuse(status=73)
    assert [file for file in server.data.rglob("*") if file.lstat().st_uid == 0] == []
    server.start(["--allow-root"])
