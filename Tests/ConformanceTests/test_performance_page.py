"""`Tools/results --recorded`, which writes the manual's performance page without measuring."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from support.server import CHECKOUT

PAGE = "docs/concepts/performance.md"
OUTPUTS = [PAGE, "docs/concepts/performance.svg", "Tools/performance/results.json"]


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    shutil.copytree(CHECKOUT / "Tools/performance", tmp_path / "Tools/performance")
    for script in ("results", "prepare.sh"):
        shutil.copy(CHECKOUT / "Tools" / script, tmp_path / "Tools")
    (tmp_path / PAGE).parent.mkdir(parents=True)
    return tmp_path


def generate(checkout: Path, *arguments: str, status: int = 0) -> str:
    command = [str(checkout / "Tools/results"), "--recorded", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == status, done.stderr
    return done.stderr


def test_the_page_is_current_and_short(checkout: Path) -> None:
    generate(checkout)
    for name in OUTPUTS:
        assert (checkout / name).read_text() == (CHECKOUT / name).read_text(), "run Tools/results --recorded"
    prose = re.sub(r"^\|.*", "", (checkout / PAGE).read_text(), flags=re.MULTILINE)
    assert len(prose.split()) < 1200


def test_the_headline_repeats_the_page() -> None:
    """Each row has the same title and values as a row of the page, which may also have latencies."""
    headline = (CHECKOUT / "README.md").read_text().partition("## Performance")[2].partition("## Manual")[0]
    rows = re.findall(r"^\| .+ \| \d.+ \|$", headline, re.MULTILINE)
    assert len(rows) >= 8
    assert set(rows) <= set(re.sub(r"/s \(.*?\)", "/s", (CHECKOUT / PAGE).read_text()).splitlines())


def test_the_page_states_the_commit_of_every_part() -> None:
    runs = json.loads((CHECKOUT / OUTPUTS[2]).read_text())
    parts = re.findall(r"^[a-z]\S*", (CHECKOUT / "Tools/performance/parts.txt").read_text(), re.MULTILINE)
    assert list(runs) == parts
    for run in runs.values():
        assert re.fullmatch(r"[0-9a-f]{8,}", run["label"]) and run["label"] in (CHECKOUT / PAGE).read_text()


@pytest.mark.parametrize(
    "part, case, name, factor, listed",
    [
        ("volume", "large-values", "rate", 1e-5, "cloud volume: 4 KiB, 128 in flight | ZooKeeper | throughput"),
        ("curves", "Reading clients: 4", "p99", 1e5, "Reading clients: 4 | ZooKeeper | p99"),
        ("coordination", "one server, recipes", "lock with 100 waiters", 1e-5, "recipes | ZooKeeper | lock with"),
        ("volume-100-aviary", "set/16x8", "rate", 1e-5, "cloud volumes: set/16x8, 100 bytes | ZooKeeper | throughput"),
    ],
)
def test_a_slower_case_of_any_part_is_listed(
    checkout: Path, part: str, case: str, name: str, factor: float, listed: str
) -> None:
    runs = json.loads((checkout / OUTPUTS[2]).read_text())
    runs[part]["medians"][f"{case} | aviaryd"][name] *= factor
    (checkout / OUTPUTS[2]).write_text(json.dumps(runs))
    generate(checkout)
    rows = (checkout / PAGE).read_text().partition("| Times worse |\n")[2].splitlines()
    assert listed in rows[1]


def write_history(checkout: Path, omitted: str = "") -> None:
    """A history of the commit `new`, with the recorded medians except for one case."""
    case = "one server, set/16x8"
    rounds = {"aviaryd": [1000, 9000, 3000], "zookeeper-tuned": [1500]}
    lines = []
    for part, run in json.loads((checkout / OUTPUTS[2]).read_text()).items():
        figures = []
        for key, row in run["medians"].items():
            subject, _, server = key.rpartition(" | ")
            for name, value in row.items():
                values = rounds.get(server, [value]) if (subject, name) == (case, "rate") else [value]
                figures.append({"subject": subject, "server": server, "name": name, "rounds": values})
        findings = {
            "figures": figures,
            "goals": [{"name": "a secret goal"}],
            "notes": ["zookeeper-tuned: version 3.8.0", "a secret note", "synced 4 KiB write, O_DSYNC: p50 142 us"],
            "warnings": ["noisy machine: repeat the run on an idle machine"],
            "trees": dict.fromkeys([case, "set/16x8"], "200 znodes, uniform, hot keys"),
        }
        record = {"arguments": ["--rounds=5", "--seconds", "7"], "machine": ["8 x X, clock tsc"], "findings": findings}
        lines.append(json.dumps(record | {"label": f"{'old' if part == omitted else 'new'} {part}"}))
    (checkout / "history").write_text("\n".join(lines))


def test_a_history_replaces_the_page_without_goals_or_notes(checkout: Path) -> None:
    write_history(checkout)
    generate(checkout, "history")
    page = " ".join((checkout / PAGE).read_text().split())
    assert re.search(r"One server, writes \| 3,000/s \S+ \S+ \| 1,500/s", page)
    for text in ("200 znodes", "5 rounds", "3.8.0", "142 µs"):
        assert text in page
    assert "All results come from commit new, on 8 x X." in page
    assert "secret" not in page and page.count("Other load disturbed") == 1
    assert "2.0×" in (checkout / OUTPUTS[1]).read_text()


def test_parts_of_two_commits_are_not_mixed(checkout: Path) -> None:
    write_history(checkout, omitted="rejoin")
    assert "new lacks the parts rejoin" in generate(checkout, "history", status=1)
    assert not (checkout / PAGE).exists()


def test_the_queries_replace_only_their_tables(checkout: Path) -> None:
    figures = [
        {"subject": subject, "server": store, "name": "time", "rounds": [time]}
        for subject in ("Count of 1,000, 3000 records", "Open, 6000 values", "Open, 60000 values")
        for store, time in {"aviary": 8000, "sqlite": 2000, "lmdb": 500}.items()
    ]
    record = {"arguments": ["collections"], "label": "new queries", "findings": {"figures": figures, "notes": []}}
    record["machine"] = ["8 x X, clock tsc"]
    (checkout / "history").write_text(json.dumps(record))
    generate(checkout, "--part", "queries", "history")
    section = re.compile(r"## Embedded queries.*", re.DOTALL)
    page = (checkout / PAGE).read_text()
    assert section.sub("", page) == section.sub("", (CHECKOUT / PAGE).read_text())
    assert "- `queries`: commit new, on 8 x X" in page
    assert "| Count of 1,000 | 8 µs | 2 µs | 0.5 µs | 0.25 |\n| Open | 8 µs |" in page
    assert "| 3,000 records or 6,000 values |" in page and "| 30,000 records or 60,000 values |" in page


@pytest.mark.parametrize("text", ["", "not JSON", "[]", '{"title": "results"}'])
def test_an_unusable_history_changes_nothing(checkout: Path, text: str) -> None:
    (checkout / "history").write_text(text)
    assert "cannot use history" in generate(checkout, "history", status=1)
    assert not (checkout / PAGE).exists()
    assert (checkout / OUTPUTS[2]).read_text() == (CHECKOUT / OUTPUTS[2]).read_text()


@pytest.mark.parametrize(
    "arguments, status, history",
    [
        ([], 0, ".build/results.jsonl"),
        (["--history", "my runs"], 0, "my runs"),
        (["--history=mine"], 0, "mine"),
        (["--page", "elsewhere.md"], 0, None),
        ([], 64, None),
        (["--part", "queries"], 0, "--part"),
        (["--part", "queries"], 1, None),
        (["--part", "queries", "--only", "count"], 0, None),
    ],
)
def test_only_a_successful_run_updates_the_manual(
    checkout: Path, arguments: list[str], status: int, history: str | None
) -> None:
    """The build, the benchmark and the generator are stubs."""
    stubs = "".join(f"{name}() {{ :; }}\n" for name in ("need_swift", "need_packages", "need_newer_peers", "swift"))
    (checkout / "Tools/prepare.sh").write_text(stubs)
    (checkout / "Tools/performance/page.py").write_text("import sys; print(sys.argv[1], end='')")
    bench = checkout / ".build/release/aviary-bench"
    bench.parent.mkdir(parents=True)
    bench.write_text(f"#!/bin/sh\nexit {status}\n")
    bench.chmod(0o755)
    done = subprocess.run([str(checkout / "Tools/results"), *arguments], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout) == (status, history or "")
