"""`aviary-bench coordination`, which checks every reply itself. Of its figures, only counts are judged."""

import collections

import pytest

from support.bench import figures, run_bench

pytestmark = pytest.mark.slow

SMALL = "--keys 16 --children 3000 --drained 1500 --clients 150 --waiters 5 --items 50 --consumers 4"
BRIEF = "--rounds 1 --seconds 0.01 --warm-up-seconds 0"
ROWS = {"lists": 10, "clients": 12, "recipes": 2, "operations": 40}


@pytest.mark.parametrize("server, replicas, rows", [
    ("aviaryd", 1, ROWS),
    ("aviaryd", 3, ROWS),
    ("floor", 3, {"lists": 5, "clients": 12, "operations": 2}),
    pytest.param("zookeeper", 3, ROWS, marks=pytest.mark.campaign),
])
def test_every_row_is_measured(tmp_path, server, replicas, rows):
    document = run_bench(tmp_path, f"coordination --servers {server} --replicas {replicas} {SMALL} {BRIEF}")
    found = document["findings"]["figures"]
    title = "one server" if replicas == 1 else "three servers"
    counts = collections.Counter(figure["subject"] for figure in found)
    assert counts == {f"{title}, {name}": rows[name] for name in rows}
    assert all(figure["rounds"][0] > 0 for figure in found)


def test_selected_rows_have_several_rounds(tmp_path):
    line = f"coordination lists recipes --servers aviaryd,floor --replicas 1 {SMALL} {BRIEF} --rounds 2"
    found = run_bench(tmp_path, line, "--rows", "list 10,change and list 10,lock")["findings"]["figures"]
    assert [(figure["name"], figure["server"], len(figure["rounds"])) for figure in found] == [
        ("list 10", "aviaryd", 2), ("list 10", "floor", 2), ("change and list 10", "aviaryd", 2),
        ("lock with 5 waiters", "aviaryd", 2),
    ]


@pytest.mark.alone
@pytest.mark.parametrize("clients, seconds", [(300, 4), pytest.param(10_000, 10, marks=pytest.mark.campaign)])
def test_losing_a_server_causes_no_second_election_and_expires_no_session(tmp_path, clients, seconds):
    line = f"coordination failover --servers aviaryd --clients {clients} --session-seconds {seconds}"
    document = run_bench(tmp_path, line)
    leader, follower = ("leader killed", "aviaryd"), ("follower killed", "aviaryd")
    assert figures(document, "elections") == {leader: 1, follower: 0}
    assert figures(document, "expired sessions") == {leader: 0, follower: 0}
