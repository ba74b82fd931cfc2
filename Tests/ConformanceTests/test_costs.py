"""Properties of the server that aviary-bench counts. In CI, that tool is a debug build."""

import functools
import pathlib

import pytest

from support.bench import BRIEF, figures, run_bench

pytestmark = pytest.mark.disk

LIMITS = pathlib.Path(__file__).parents[2] / "Benchmarks" / "count-limits.txt"


@pytest.fixture
def bench(tmp_path):
    return functools.partial(run_bench, tmp_path)


@pytest.mark.smoke
def test_the_benchmark_measures_reads_and_writes(bench):
    document = bench(f"server --keys 16 --servers aviaryd --workloads get/2x4,set/2x4 {BRIEF} --seconds 2")
    get, put = (row["servers"][0]["rounds"][0] for row in document["workloads"])
    assert all(one["completed"] > 0 and 0 < one["p50"] <= one["max"] for one in (get, put))


def test_no_write_is_quicker_than_the_slow_disk(bench):
    p50 = figures(bench(f"slow-disk --delay-microseconds 20000 --writers 1 --wait-percents 50 {BRIEF}"), "p50")
    assert p50["disk +20.0 ms, set/1x1", "aviaryd"] >= 20e6
    assert p50["disk +20.0 ms, set/1x1", "wait-50%"] >= 30e6


@pytest.mark.alone
def test_the_writers_of_a_slow_disk_share_one_sync(bench):
    """In two cohorts, each waiting for the other's sync, eight writers take a quarter of a sync each."""
    # After the pause before a round, the writers need some syncs to form one cohort.
    rounds = "--rounds 1 --seconds 5 --warm-up-seconds 1 --repeats 0"
    run = bench(f"slow-disk --delay-microseconds 40000 --writers 8 --wait-percents 0 {rounds}")
    assert figures(run, "syncs each")["disk +40.0 ms, set/8x1", "aviaryd"] < 0.2


@pytest.mark.alone
def test_client_loops_take_the_sockets_off_the_engine(bench):
    """With one loop a request costs it a read and a write; with more it only wakes them, once for many requests."""
    run = bench(f"cores --loops 0,2 --workloads get/64x1 {BRIEF} --seconds 1")
    calls, crossings = figures(run, "its reads and writes"), figures(run, "crossings each")
    assert calls["get/64x1", "loops-0"] >= 1.9 and crossings["get/64x1", "loops-0"] == 0
    assert calls["get/64x1", "loops-2"] < 1 and 0 < crossings["get/64x1", "loops-2"] < 1


@pytest.mark.alone
def test_counts_keep_their_limits(bench):
    findings = bench("counts --limits", LIMITS)["findings"]
    counted = {f"{one['subject']}:{one['name']}" for one in findings["figures"]}
    assert {goal["name"] for goal in findings["goals"]} == counted


def test_a_count_beyond_its_limit_fails(bench, tmp_path):
    (tmp_path / "limits").write_text("set:syncs <= 0.9\nset:system-calls >= 3 # read, write, answer\n")
    goals = bench("counts --requests 20 --rounds 1 --limits limits", status=2)["findings"]["goals"]
    assert [goal["holds"] for goal in goals] == [False, True]


@pytest.mark.alone
@pytest.mark.parametrize("clients, seconds", [(300, 4), pytest.param(10_000, 10, marks=pytest.mark.campaign)])
def test_losing_a_server_causes_no_second_election_and_expires_no_session(tmp_path, clients, seconds):
    line = f"coordination failover --servers aviaryd --clients {clients} --session-seconds {seconds}"
    document = run_bench(tmp_path, line)
    leader, follower = ("leader killed", "aviaryd"), ("follower killed", "aviaryd")
    assert figures(document, "elections") == {leader: 1, follower: 0}
    assert figures(document, "expired sessions") == {leader: 0, follower: 0}
