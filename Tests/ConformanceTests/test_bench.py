"""Every command of `aviary-bench` at a tiny size. What is reported is checked; of the figures, only counts are judged."""

import functools
import json
import re
import xml.etree.ElementTree

import pytest

from support.bench import BRIEF, figures, run_bench
from support.server import Aviary

pytestmark = pytest.mark.benchmark


@pytest.fixture
def bench(tmp_path):
    return functools.partial(run_bench, tmp_path)


def test_every_kind_of_workload_is_answered_rightly(bench):
    workloads = [f"{kind}/2x4" for kind in ["zipf", "zipf-set", "half", "exists", "multi", "create", "sequential", "delete"]]
    workloads += ["list/1x2/100/32", "list/1x1/100000", "mixed/2x2/1000000", "set/3x8/16@500"]
    document = bench(f"server --keys 16 --servers aviaryd --workloads {','.join(workloads)} {BRIEF}")
    assert [row["workload"] for row in document["workloads"]] == workloads
    rounds = [row["servers"][0]["rounds"][0] for row in document["workloads"]]
    assert all(0 < one["p50"] <= one["p99"] <= one["max"] for one in rounds)
    assert rounds[-1]["completed"] <= 100


@pytest.mark.parametrize("version, cipher", [
    ("1.3", "TLS_AES_128_GCM_SHA256"), ("1.2", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
])
@pytest.mark.parametrize("name", ["aviaryd-tls", "zookeeper-tls"])
def test_tls_has_one_version_and_one_cipher(bench, name, version, cipher):
    document = bench(f"server --keys 16 --servers aviaryd,{name} --tls-version {version} --workloads mixed/2x8/70000 {BRIEF}")
    assert document["tls"] == {name: f"TLSv{version} {cipher}"}
    ratios = {(ratio["of"], ratio["to"]): ratio["p50"]["median"] for ratio in document["workloads"][0]["ratios"]}
    assert ratios[name, "aviaryd"] > 0


def test_clusters_have_costs_and_a_share_of_old_values(bench):
    document = bench(f"cluster --keys 16 --servers aviaryd,etcd --workloads set/3x2 --fresh-reads 60 {BRIEF}")
    for name in ["syncs each", "memory"]:
        assert all(figures(document, name)["set/3x2", server] > 0 for server in ["aviaryd", "etcd"])
    old = {row["name"]: row["figures"] for row in document["oldAnswers"]}
    assert (old["aviaryd"]["reads"], old["etcd"]["reads"], old["etcd"]["stale"]) == (60, 60, 0)


def test_a_sweep_names_no_rate_for_a_bound_that_cannot_be_kept(bench):
    document = bench(f"sweep --keys 16 --servers aviaryd --workload get/2x4 --steps 2 --halvings 1 --p99-milliseconds 0.001 {BRIEF}")
    assert not figures(document, "highest rate")
    assert any("at no rate" in note for note in document["findings"]["notes"])
    rates = document["findings"]["charts"][1]["lines"][0]["x"]
    assert rates and all(figures(document, "p99")[f"get/2x4@{rate}", "aviaryd"] > 1000 for rate in rates)


@pytest.mark.parametrize("growth", ["znodes", "children", "sessions", "watches", "bytes"])
def test_scale_has_a_point_for_each_size(bench, growth):
    document = bench(f"scale {growth} --servers aviaryd --sizes 16,600 {BRIEF}")
    lines = {chart["y"]["title"]: chart["lines"][0] for chart in document["findings"]["charts"]}
    assert all(line["x"] == [16, 600] for line in lines.values())
    assert all(min(lines[name]["y"]) > 0 for name in ["p99", "memory", "disk"])


def bounds(document):
    """The bound of each goal, all of which must have been measured."""
    goals = document["findings"]["goals"]
    assert all("measured" in goal for goal in goals)
    return [goal["bound"] for goal in goals]


def test_a_large_tree_has_every_row_with_its_goal(bench):
    document = bench(f"scale large-tree --servers aviaryd --replicas 1 --sizes 100,1500 {BRIEF}")
    rows = ["set/16x8", "zipf-set/16x8", "mixed/16x8", "get/16x8", "half/16x8@20000"]
    assert list(figures(document, "max")) == [(f"1 server, {row}, {size} znodes", "aviaryd") for row in rows for size in [100, 1500]]
    assert [goal["bound"] for goal in document["findings"]["goals"]] == [0.6, 0.8, 0.7, 0.6, 7, 2]


@pytest.mark.parametrize("servers, replicas, goals", [("aviaryd,zookeeper", 1, [4, 0.25]), ("aviaryd", 3, [])])
def test_a_large_tree_has_only_the_chosen_rows_and_servers(bench, servers, replicas, goals):
    document = bench(f"scale large-tree --servers {servers} --replicas {replicas} --rows set --sizes 1500 {BRIEF}")
    assert [(subject[0], server) for subject, server in figures(document, "rate")] == [(str(replicas), name) for name in servers.split(",")]
    assert [goal["bound"] for goal in document["findings"]["goals"]] == goals


def test_large_trees_of_three_servers_alternate(bench):
    document = bench(f"scale large-tree --servers aviaryd --replicas 3 --rows set --sizes 100,1500 {BRIEF}")
    assert [goal["bound"] for goal in document["findings"]["goals"]] == [0.6]


def test_a_cold_store_has_a_hot_client_in_three_phases(bench):
    document = bench(f"scale cold-store --sizes 1500 {BRIEF}")
    assert len([subject for subject, _ in figures(document, "p99") if "hot client" in subject]) == 3
    assert len(figures(document, "timer p99")) == 3
    assert figures(document, "rate")["1500 znodes, direct reads of the store", "aviaryd"] > 0
    assert bounds(document) == [1, 1, 0.5]
    trees = document["findings"]["trees"]
    assert trees["1500 znodes, hot client alone"] == "1,000 hot keys"
    assert trees["1500 znodes, cold readers"] == "uniform"


def test_a_huge_tree_is_compared_with_a_smaller_one(bench):
    document = bench(f"scale huge-tree --sizes 100,2500 {BRIEF}")
    assert min(figures(document, "peak anonymous memory").values()) > 1 << 20
    assert bounds(document) == [1, 0.8, 2]


def test_space_is_compared_with_a_restored_store(bench):
    document = bench(f"scale space --sizes 5000 --workload set/2x8@500 --quiet-seconds 0.2 {BRIEF}")
    full, tenth = figures(document, "compacted").values()
    assert full > 5000 * 100 and tenth < full
    assert min(figures(document, "snapshots").values()) >= 1
    assert bounds(document) == [2, 1, 2, 10]


def test_written_bytes_are_reported_for_each_load(bench):
    document = bench(f"scale writes --sizes 3000 {BRIEF}")
    log, total = figures(document, "log"), figures(document, "total")
    assert len(log) == 3 and all(total[case] >= log[case] > 1 for case in log)
    assert log["3000 znodes, light (100/s)", "aviaryd"] > log["3000 znodes, full", "aviaryd"]


def test_a_wiped_server_rejoins_next_to_a_steady_client(bench):
    document = bench(f"scale rejoin --sizes 1500 {BRIEF}")
    assert figures(document, "p99")["1500 znodes, steady client during the rejoin", "aviaryd"] > 0
    assert bounds(document) == [138]


@pytest.mark.parametrize("selection, count", [("--places standalone", 10), ("--places leader,follower --rows quota", 2)])
def test_a_bystander_is_measured_in_every_row(bench, selection, count):
    document = bench(f"bystander --servers aviaryd --size 1500 --seconds 0.05 {selection}")
    assert document["findings"]["notes"] == []
    for name in ["longest get", "longest set", "p99 set", "duration", "peak memory"]:
        assert [value > 0 for value in figures(document, name).values()] == [True] * count
    assert len(figures(document, "leader changes")) == count
    assert bounds(document) == ([3, 3] if count == 10 else [])


def test_a_crowd_goes_into_history_and_report(bench, tmp_path):
    kept = "--report report --history runs.jsonl"
    document = bench(f"crowd --servers <b>={Aviary.executable} --connections 5,50 --rounds 1 --label first {kept}")
    for name in ["storm", "fan-out", "re-attach"]:
        assert all(figures(document, name)[f"{count} connections", "<b>"] > 0 for count in [5, 50])
    assert len(bench(f"lmdb --keys 1000 --seconds 0.01 {kept}")["figures"]) == 12
    runs = [json.loads(line) for line in (tmp_path / "runs.jsonl").read_text().splitlines()]
    assert [(run["title"], run.get("label")) for run in runs] == [("crowd", "first"), ("lmdb", None)]
    page = (tmp_path / "report" / "index.html").read_text()
    assert re.findall("<h2>(.*?)</h2>", page) == ["Summary", "crowd", "lmdb"]
    assert document["machine"][0] in page
    assert not re.search(r"<b>|src=|url\(|href='[^#]", page)
    charts = [xml.etree.ElementTree.fromstring(chart) for chart in re.findall("<figure>.*?</figure>", page, re.DOTALL)]
    assert [len(chart.findall(".//circle")) for chart in charts] == [2, 2, 2]

    assert {change["verdict"] for change in bench("compare runs.jsonl runs.jsonl --require-no-worse")["changes"]} == {"same"}
    for run in runs:
        run["findings"]["figures"][0]["rounds"][0] *= 2
    (tmp_path / "doubled.jsonl").write_text("\n".join(map(json.dumps, runs)))
    changes = bench("compare runs.jsonl doubled.jsonl --require-no-worse", status=2)["changes"]
    assert [(change["after"]["name"], change["percent"], change["verdict"]) for change in changes if change["percent"]] == [
        ("storm", 100, "worse"), ("rate", 100, "better"),
    ]


@pytest.mark.parametrize("replicas, seconds, event", [(3, 6, "leader killed"), (1, 2, "snapshot, from and to")])
def test_a_timeline_shows_its_event(bench, replicas, seconds, event):
    document = bench(f"timeline --keys 16 --servers aviaryd --replicas {replicas} --workload set/2x1 {BRIEF} --seconds {seconds}")
    (chart,) = document["findings"]["charts"]
    assert event in [mark["name"] for mark in chart["marks"]]
    assert len(chart["lines"][0]["y"]) == 10 * seconds
    assert figures(document, "longest pause")["set/2x1", "aviaryd"] > 0
    assert bool(figures(document, "old values")) == (replicas > 1)


def test_embedded_has_its_ratios(bench):
    document = bench("embedded --keys 1000 --delta-keys 100 --rounds 1 --seconds 0.1 --require get-lmdb-rate<=0", status=2)
    assert len(document["ratios"]) == 7 and document["ratios"]["get-lmdb-rate"] > 0
    assert [one["holds"] for one in document["requirements"]] == [False]
    (empty_code,) = document["rounds"]["emptyCodeRatios"]
    assert len(empty_code) == 2 and min(empty_code) > 0


def test_recovery_looks_at_every_znode(bench):
    (one,) = bench("recovery --znodes 1000 --rounds 1 --seconds 0.2")["servers"][0]["rounds"]
    assert one["verified"] == 1000 and one["firstReadNanoseconds"] > 0


def test_disk_has_every_mode(bench):
    writes = bench("disk --sizes 4096 --seconds 0.05")["writes"]
    assert len(writes) == 6 and all(0 < row["p50"] <= row["max"] for row in writes)
