"""The volume model of `aviary-bench`, at a tiny size. It needs root, libfuse3-dev and xfsprogs."""

import json
import pathlib
import signal
import subprocess

import pytest

from support.bench import BRIEF, figures, run_bench, started
from support.server import Aviary, wait_until

pytestmark = pytest.mark.benchmark

SMALL = "--keys 2000 --volume-gibibytes 2"


def mounts_and_devices(folder):
    devices = subprocess.check_output(["losetup", "--list"], text=True)
    return [line for line in (pathlib.Path("/proc/mounts").read_text() + devices).splitlines() if str(folder) in line]


def test_rows_count_the_device_traffic_of_both_systems(tmp_path):
    document = run_bench(tmp_path, f"volume --rows set-128,restart --seconds 1 --restart-seconds 1 {SMALL}")
    for server in ["aviaryd", "zookeeper-tuned"]:
        assert figures(document, "written per set")["set-128", server] > 1024
        assert figures(document, "operations per set")["set-128", server] > 0
        assert figures(document, "read")["restart", server] > 1 << 20
    assert [goal["bound"] for goal in document["findings"]["goals"]] == [1.5, 0.3, 1, 20]
    assert not mounts_and_devices(tmp_path)


def test_a_restart_is_cold_although_another_mount_namespace_has_the_volume(tmp_path):
    line = f"volume --servers zookeeper --rows set-128,restart --seconds 2 --restart-seconds 1 {SMALL} --json"
    with started(tmp_path, line) as tool:
        assert any("set-128, zookeeper" in text for text in tool.stderr)
        with subprocess.Popen(["unshare", "--mount", "cat"], stdin=subprocess.PIPE):
            assert any("restart, zookeeper: first read" in text for text in tool.stderr)
        output, progress = tool.communicate(timeout=240)
    assert tool.returncode == 0, progress
    assert figures(json.loads(output), "read")["restart", "zookeeper"] > 1 << 20


def test_overload_counts_elections_and_lost_sessions(tmp_path):
    line = f"volume --servers aviaryd --rows overload --overload-seconds 1 --volume-file-system xfs {SMALL}"
    document = run_bench(tmp_path, line)
    assert ("overload", "aviaryd") in figures(document, "elections")
    assert figures(document, "lost sessions") == {("overload", "aviaryd"): 0}
    assert not mounts_and_devices(tmp_path)


def test_another_command_has_the_latency_of_the_volume(tmp_path):
    line = f"server --servers aviaryd --workloads set/1x1 --volume-latency-microseconds 10000 {SMALL} {BRIEF}"
    assert figures(run_bench(tmp_path, line), "p50")["set/1x1", "aviaryd"] >= 10e6


def test_a_round_on_a_volume_counts_its_bytes_and_notices_other_load(tmp_path):
    line = f"server --servers aviaryd --workloads set/4x1 --volume {SMALL} {BRIEF}"
    with subprocess.Popen(["sh", "-c", "while :; do :; done"]) as load:
        try:
            document = run_bench(tmp_path, line)
        finally:
            load.kill()
    assert figures(document, "written each")["set/4x1", "aviaryd"] > 100
    assert "noisy machine" in json.dumps(document["findings"])


def test_a_failed_start_releases_the_volume(tmp_path):
    line = f"volume --servers broken=/bin/false --directory scratch {SMALL}"
    assert "broken exited during startup" in run_bench(tmp_path, line, status=1)
    assert not mounts_and_devices(tmp_path)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_signal_releases_the_volume(tmp_path, number):
    words = [Aviary.executable.parent / "aviary-bench", *f"volume --servers aviaryd --rows single {SMALL}".split()]
    with subprocess.Popen(["env", "--default-signal", *words], cwd=tmp_path, stderr=subprocess.PIPE, text=True) as tool:
        assert any("single, aviaryd" in line for line in tool.stderr)
        assert len(mounts_and_devices(tmp_path)) == 3
        tool.send_signal(number)
    assert tool.returncode == -number
    wait_until(lambda: not mounts_and_devices(tmp_path), 60, "the volume is released")
