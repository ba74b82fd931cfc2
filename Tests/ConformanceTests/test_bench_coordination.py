"""`aviary-bench coordination`, which checks every reply itself. Of its figures, only counts are judged."""

import collections

import pytest

from support.bench import run_bench

pytestmark = pytest.mark.benchmark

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
