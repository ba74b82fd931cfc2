"""Workload files, delays, the soak run and the reports of `aviary-bench`, at a tiny size. No speed is required."""

import json
import re

import pytest

from support.bench import BRIEF, figures, run_bench
from support.clients import kazoo
from support.server import Aviary

pytestmark = pytest.mark.benchmark


def test_a_workload_file_runs_on_a_running_server(tmp_path):
    template = run_bench(tmp_path, "workload service-discovery")["service-discovery"]
    (tmp_path / "my.workload").write_text(template + "\nznodes = 50\ndepth = 4\nmulti = 5\n")
    with Aviary(tmp_path / "server") as server, kazoo(server.start()) as client:
        for shape in ["4x64", "2x4@100"]:
            name = f"./my.workload/{shape}"
            document = run_bench(tmp_path, f"server --servers mine={server.hosts} --workloads {name} {BRIEF}")
            assert document["findings"]["trees"] == {name: "50 znodes, zipf, hot keys"}
            assert document["keys"] == 16
            if "@" in shape:
                assert figures(document, "rate")[name, "mine"] <= 110
            else:
                assert figures(document, "notifications")[name, "mine"] > 0
        assert client.get_children("/") == ["zookeeper"]


def test_the_report_opens_with_warnings_and_ratios(tmp_path):
    def rate(server, value):
        return {"subject": "<case>", "server": server, "name": "rate", "unit": "perSecond", "rounds": [value]}

    findings = {"figures": [rate("<b>", 100), rate("aviaryd", 250)], "charts": [], "goals": [], "notes": []}
    old = {"title": "old", "time": "", "arguments": [], "machine": [], "findings": findings}
    noisy = old | {"title": "noisy", "findings": findings | {"warnings": ["noisy <machine>"]}}
    (tmp_path / "runs.jsonl").write_text(f"{json.dumps(old)}\n{json.dumps(noisy)}\n")
    line = f"server --servers aviaryd,etcd-tuned --keys 600 --threads 2 --workloads ycsb-d/2x64 --report . {BRIEF}"
    document = run_bench(tmp_path, line)
    assert figures(document, "p50")["ycsb-d/2x64", "etcd-tuned"] > 0
    page = (tmp_path / "index.html").read_text()
    parts = ["noisy &#60;machine", "Summary", "aviaryd has 2.50 times", "width:40.0%", "The baseline", "<table>"]
    assert sorted(parts, key=page.index) == parts
    assert "600 znodes, latest, hot keys" in page and "etcd-tuned: version 3." in page
    assert not re.search("<(b|case|machine)>", page)


@pytest.mark.parametrize("name, sync", [
    ("aviaryd", 10),
    pytest.param("zookeeper-tuned", 10, marks=pytest.mark.campaign),
    pytest.param("etcd", 0, marks=pytest.mark.campaign),
])
def test_a_write_waits_for_the_link_and_the_sync(tmp_path, name, sync):
    delays = f"--link-delay-microseconds 30000 --sync-delay-microseconds {sync * 1000}"
    line = f"cluster --servers {name} --keys 1 --workloads set/1x1 --fresh-reads 0 {delays} {BRIEF}"
    document = run_bench(tmp_path, line)
    assert figures(document, "p50")["set/1x1", name] >= (30 + sync) * 1e6
    assert any(note.startswith("added delay: 30.0 ms") for note in document["findings"]["notes"])


@pytest.mark.alone
@pytest.mark.parametrize("samples, seconds", [(4, 0.3), pytest.param(7, 15, marks=pytest.mark.campaign)])
def test_a_soak_run_charts_its_samples_and_events(tmp_path, samples, seconds):
    line = f"soak --keys 500 --workload churn/4x4@1000 --samples {samples} --seconds {seconds} --event-samples 2"
    document = run_bench(tmp_path, line)
    charts = document["findings"]["charts"]
    titles = ["rate", "p99", "anonymous memory", "disk", "descriptors", "generator CPU each"]
    assert [chart["y"]["title"] for chart in charts] == titles
    assert all(len(chart["lines"][0]["y"]) == samples and max(chart["lines"][0]["y"]) > 0 for chart in charts)
    assert [mark["name"] for mark in charts[0]["marks"]][:2] == ["snapshot", "leader killed"]
    for name in ["failovers", "checkpoints", "snapshots"] + ["scrubs"] * (seconds > 1):
        assert figures(document, name)["whole run", "aviaryd"] >= 1
    memory = charts[2]["lines"][0]["y"]
    assert document["findings"]["goals"][2]["measured"]["median"] == pytest.approx(memory[-1] / memory[1])


def test_a_floor_cluster_syncs_each_write_on_two_servers(tmp_path):
    document = run_bench(tmp_path, f"cluster --servers floor --workloads set/1x1/8000,ycsb-d --keys 10 {BRIEF}")
    assert all(rate > 0 for rate in figures(document, "rate").values())
    single, _ = figures(document, "written each").values()
    assert single >= 2 * 8_000


def test_a_round_that_is_shorter_than_a_sync_has_a_rate(tmp_path):
    line = f"server --servers floor --workloads set/1x1 --keys 1 --sync-delay-microseconds 250000 {BRIEF}"
    (rate,) = figures(run_bench(tmp_path, line), "rate").values()
    assert 0 < rate <= 4


@pytest.mark.parametrize("servers, bounds", [
    ("aviaryd", [1.15]),
    pytest.param("aviaryd,zookeeper-tuned,etcd-tuned", [6, 7, 8, 0.25, *[5] * 8, 1.15], marks=pytest.mark.campaign),
])
def test_the_results_page_has_every_case_with_its_tree(tmp_path, servers, bounds):
    findings = run_bench(tmp_path, f"results --servers {servers} --keys 200 --label a|<b> {BRIEF}")["findings"]
    assert [goal["bound"] for goal in findings["goals"]] == bounds
    page = (tmp_path / "results.md").read_text()
    assert page.count("\n## ") == 6 and r"Version: a\|\<b>" in page
    assert re.search(r"which took \d+\.\d minutes", page)
    assert any(note.startswith("synced 4 KiB write") for note in findings["notes"])
    assert {figure["subject"] for figure in findings["figures"]} == set(findings["trees"])
    cases = {figure["subject"] for figure in findings["figures"] if figure["name"] == "rate"}
    assert len(cases) == 18
    for case in cases:
        assert f"| {case} | {16 if 'hot keys' in case else 200} znodes, " in page
