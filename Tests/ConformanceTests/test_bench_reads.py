"""`aviary-bench reads` at a tiny size: every server is measured and reported. The figures themselves are not judged."""

import json
import shutil
import subprocess

import pytest

from support.server import Aviary

pytestmark = pytest.mark.benchmark

SERVERS = ["local", "read-index", "lease", "zookeeper", "etcd"]
WORKLOADS = ["get/1x1", "mixed/3x4"]


@pytest.mark.parametrize("servers", [["local", "lease"], pytest.param(SERVERS, marks=pytest.mark.campaign)])
def test_reads_of_every_server_are_a_share_of_local_ones(tmp_path, servers):
    program = Aviary.executable.parent / "aviary-bench"
    assert program.exists(), f"{program} is not built: swift build --product aviary-bench"
    run = subprocess.run(
        [program, "reads", "--keys", "16", "--json", "--aviaryd", Aviary.executable, "--directory", tmp_path,
         "--etcd", shutil.which("etcd") or "etcd", "--servers", ",".join(servers),
         "--workloads", ",".join(WORKLOADS), "--rounds", "1", "--seconds", "0.5", "--warm-up-seconds", "0"],
        capture_output=True, text=True, timeout=300,
    )
    assert run.returncode == 0, run.stderr
    rows = {(row["workload"], row["name"]): row for row in json.loads(run.stdout)["reads"]}
    assert list(rows) == [(workload, name) for workload in WORKLOADS for name in servers]
    for (workload, name), row in rows.items():
        assert f"{workload} round 1/1 {name}:" in run.stderr
        assert row["shareOf"] == "local"
        assert 0 < row["read-p50"]["median"] <= row["read-p99"]["median"]
        for figure in ["read-rate", "read-p50", "read-p99"]:
            share = row[figure]["median"] / rows[workload, "local"][figure]["median"]
            assert row[figure]["share"] == pytest.approx(share, rel=0.001, abs=0.001)
    # On a busy machine one short round may pass without a reply.
    assert {name for (_, name), row in rows.items() if row["read-rate"]["median"] > 0} == set(servers)
    assert not list(tmp_path.iterdir())
