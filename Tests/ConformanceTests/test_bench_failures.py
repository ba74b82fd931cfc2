"""What `aviary-bench` cannot measure gives an error in words and an exit code, and no figure."""

import os
import re
import socket
import subprocess

import pytest

from support.bench import started
from support.server import Aviary, four_letter_word, wait_until

pytestmark = pytest.mark.benchmark

BRIEF = "--rounds 1 --warm-up-seconds 0 --history runs.jsonl"


def failure(folder, line, status=1, meanwhile=lambda process: None):
    with started(folder, line + " --json") as process:
        meanwhile(process)
        output, errors = process.communicate(timeout=120)
    assert (process.returncode, output) == (status, ""), errors
    assert not any(history.read_text() for history in folder.glob("runs.jsonl"))
    return errors


@pytest.mark.parametrize("line, words", [
    ("server --seconds inf", "--seconds must be"),
    ("server --servers nobody", "is not a server"),
    ("server --servers mine=", "is not a server"),
    ("server --servers =./aviaryd", "a plain name"),
    ("server --tls-version 1.1", "--tls-version"),
    ("server --workloads set/1x1@0", "is not a workload"),
    ("server --workloads multi/1x1", "the floor server does not support"),
    ("cluster --servers etcd --workloads list/1x1", "etcd supports only"),
    ("reads --workloads set/1x1", "get or mixed workloads"),
    ("sweep --workload create/1x1", "must not be create"),
    ("scale --sizes 10,many", "--sizes"),
    ("scale watches --servers etcd", "is not supported"),
    ("scale large-tree --rows set,put", "--rows must list"),
    ("scale znodes --replicas 3", "apply only to large-tree"),
    ("scale rejoin --servers zookeeper", "is not supported"),
    ("scale cold-store --workload get/1x1", "has its own workloads"),
    ("bystander --rows list,lost", "unknown value 'lost' in --rows"),
    ("bystander --size 0", "--size must be"),
    ("crowd --connections 0", "--connections must be"),
    ("coordination lists --rows lock", "unknown row 'lock' in --rows; use list 10,"),
    ("coordination --replicas 2", "--replicas must be"),
    ("coordination --servers etcd", "is not supported"),
    ("coordination failover --servers mine=1", "kill their servers"),
    ("check --server localhost:port", "invalid server address"),
    ("check --server 1 --replicas 3", "do not apply to running servers"),
    ("check --server 1 --path tests", "an absolute path"),
    ("check --server 1 --login missing", "cannot read the --login file"),
    ("check --server 1 --tls missing", "--tls: "),
    ("check --tls tls", "only to running servers"),
    ("timeline --replicas 2", "--replicas must be"),
    ("slow-disk --writers 0", "--writers must be"),
    ("counts --requests 0", "--requests must be"),
    ("recovery --servers floor", "is not supported"),
    ("embedded --seconds nan", "--seconds must be"),
    ("disk --sizes 100", "multiples of 512"),
    ("lmdb --keys 0", "keys"),
    ("workload ycsb-z", "not a built-in workload"),
    ("cluster --workloads missing.workload", "read missing.workload"),
    ("cluster --workloads ycsb-a/1x1/100", "without BYTES"),
    ("cluster --workloads file/1x1", "is not a workload"),
    ("cluster --servers etcd --workloads clickhouse", "etcd supports only"),
    ("cluster --servers etcd --sync-delay-microseconds 1", "cannot delay the syncs"),
    ("server --link-delay-microseconds 1", "needs a cluster"),
    ("cluster --servers floor --link-delay-microseconds 1", "cannot delay the links"),
    ("timeline --workload churn", "or a file"),
    ("soak --workload set/1x1", "must be a workload file"),
    ("coordination --servers mine=localhost:1/x", "pass it as --path"),
    ("replay . --speed nan", "--speed must be"),
    ("replay . --root /", "--root must be"),
    ("results --servers zookeeper", "must start with an aviaryd"),
])
def test_bad_arguments(tmp_path, line, words):
    assert words in failure(tmp_path, line, status=64)


@pytest.mark.parametrize("line, words", [
    ("compare missing text", "read missing"),
    ("compare text text", "text, line 1"),
    ("compare empty empty", "no result in common"),
    ("counts --limits text", "is not a bound"),
    ("counts --limits empty", "has no limit"),
    ("disk --history text", "text, line 1"),
    ("disk --report text", "Not a directory"),
    ("crowd --aviaryd missing", "aviaryd not found"),
    ("replay missing", "find missing"),
    ("replay .", "no transaction log found"),
    ("results --page text", "is not a results page"),
    ("results --page missing/page", "No such file"),
    ("results --servers aviaryd,etcd --etcd missing", "etcd not found"),
    ("crowd --wrapper false", "exited during startup"),
])
def test_files_that_will_not_do(tmp_path, line, words):
    (tmp_path / "text").write_text("something else\n")
    (tmp_path / "empty").touch()
    assert words in failure(tmp_path, line)


@pytest.mark.parametrize("is_there, words", [(False, "aviaryctl not found"), (True, "Exec format error")])
def test_a_program_that_does_not_start_ends_nobody_else(tmp_path, is_there, words):
    """Its number was -1, and to kill that is to kill all processes: so this runs where it can see none but its own."""
    (tmp_path / "aviaryd").symlink_to(Aviary.executable.resolve())
    if is_there:
        (tmp_path / "aviaryctl").touch(0o700)
    script = 'sleep 300 & "$@"; echo "status $?"; grep -q sleeping /proc/$!/status && echo bystander lives'
    done = subprocess.run(
        ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script, "sh",
         Aviary.executable.parent / "aviary-bench", "scale", "space", "--aviaryd", "./aviaryd", "--sizes", "10000",
         "--seconds", "0.2", *BRIEF.split()],
        cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.stdout == "status 1\nbystander lives\n", done.stderr
    assert words in done.stderr


def test_a_server_that_cannot_be_reached(tmp_path):
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        assert "refused" in failure(tmp_path, f"server --servers mine={deaf.getsockname()[1]} {BRIEF}")


def test_a_server_that_answers_wrongly(tmp_path):
    """The bare server, taken for a real one, has the same value for every key."""
    with started(tmp_path, "floor-server --directory floor") as floor:
        address = floor.stdout.readline().split()[-1]
        assert "the value of another key" in failure(tmp_path, f"sweep --servers mine={address} --workload get/1x1 {BRIEF}")


@pytest.mark.parametrize("workload", ["set/2x2", "set/2x2@1000"])
def test_a_server_that_dies_under_load(tmp_path, workload):
    with Aviary(tmp_path) as server:
        server.start()

        def is_loaded():
            return int(re.search(rb"zk_packets_received\t(\d+)", four_letter_word(server.port, b"mntr"))[1]) > 700

        def kill(_):
            wait_until(is_loaded, 60, "the load", pause=0.1)
            server.kill()

        line = f"server --servers mine={server.hosts} --workloads {workload} --seconds 100 --timeout 3 {BRIEF}"
        assert f"{workload} on mine: connection" in failure(tmp_path, line, meanwhile=kill)
