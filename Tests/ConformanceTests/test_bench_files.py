"""`aviary-bench` changes no file that it did not create, and leaves none of its own behind."""

import os
import pathlib
import signal
import subprocess

import pytest

from support.bench import BRIEF, run_bench, started
from support.server import Aviary

pytestmark = pytest.mark.benchmark

CHECK = "check --seconds 0.2 --keys 100"
ENDLESS = "check --seconds 1000 --keys 100"


def files(folder):
    return {path: path.is_file() and path.read_text() for path in folder.rglob("*")}


def wait_for_the_server(process):
    assert any("single requests" in line for line in process.stderr)


@pytest.mark.parametrize("line", [
    CHECK,
    f"server --servers aviaryd,floor --keys 16 --workloads set/1x1 {BRIEF}",
    "collections --records 500 --sizes 1 --rounds 1 --seconds 0.02",
])
def test_other_files_in_the_directory_are_kept(tmp_path, line):
    data = tmp_path / "data"
    for name in ["aviaryd/log/segment", "floor", "disk-floor", "collections/mine", "aviary-bench-mine/notes"]:
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        (data / name).write_text("precious")
    before = files(data)
    run_bench(tmp_path, f"{line} --directory data")
    assert files(data) == before


def test_a_run_deletes_the_data_of_a_killed_run_but_not_of_a_running_one(tmp_path):
    data = tmp_path / "data"
    with started(tmp_path, f"{ENDLESS} --directory data") as first:
        wait_for_the_server(first)
        (identity,) = data.glob("*/aviaryd/1/data/identity")
        content = identity.read_bytes()
        run_bench(tmp_path, f"{CHECK} --directory data")
        assert identity.read_bytes() == content and first.poll() is None
    assert identity.exists()
    run_bench(tmp_path, f"{CHECK} --directory data")
    assert not list(data.iterdir())


def test_a_report_replaces_only_an_earlier_report(tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site/index.html").write_text("<h1>mine</h1>")
    before = files(tmp_path)
    assert "not a report of this tool" in run_bench(tmp_path, f"{CHECK} --report site", status=1)
    assert files(tmp_path) == before
    for _ in range(2):
        run_bench(tmp_path, f"{CHECK} --report report")


@pytest.mark.parametrize("line", [f"{CHECK} --history runs", f"{CHECK} --json --history runs", "workload clickhouse"])
def test_lost_output_is_a_failure(tmp_path, line):
    with open("/dev/full", "w") as full:
        words = [Aviary.executable.parent / "aviary-bench", *line.split()]
        done = subprocess.run(words, cwd=tmp_path, stdout=full, stderr=subprocess.PIPE, text=True, timeout=300)
    assert done.returncode == 1 and "cannot write the results" in done.stderr
    assert not any(files(tmp_path).values())


def test_the_log_of_a_server_that_died_is_shown(tmp_path):
    with started(tmp_path, ENDLESS) as process:
        wait_for_the_server(process)
        tasks = pathlib.Path(f"/proc/{process.pid}/task").glob("*/children")
        (server,) = [int(child) for task in tasks for child in task.read_text().split()]
        os.kill(server, signal.SIGKILL)
        errors = process.communicate(timeout=120)[1]
    assert process.returncode == 1 and "end of the log of server 1" in errors
    assert not list(tmp_path.iterdir())
