"""`Tools/results --recorded`, which writes the manual's pages of results without measuring."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from support.server import CHECKOUT

PAGE = "docs/concepts/performance.md"
REFERENCE = "docs/reference/detailed-results.md"
CHART = "docs/concepts/performance.svg"
RECORD = "Tools/performance/results.json"


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    shutil.copytree(CHECKOUT / "Tools/performance", tmp_path / "Tools/performance")
    for script in ("results", "prepare.sh"):
        shutil.copy(CHECKOUT / "Tools" / script, tmp_path / "Tools")
    for page in (PAGE, REFERENCE):
        (tmp_path / page).parent.mkdir(parents=True)
    return tmp_path


def generate(checkout: Path, *arguments: str, status: int = 0) -> str:
    command = [str(checkout / "Tools/results"), "--recorded", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == status, done.stderr
    return done.stderr


def section(page: Path, heading: str) -> str:
    return page.read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]


def rows(text: str) -> list[str]:
    """The rows of all tables, without their headers."""
    return re.findall(r"^\| (?!---).+\|$(?!\n\| ---)", text, re.MULTILINE)


def test_the_pages_are_current_and_the_main_one_is_short(checkout: Path) -> None:
    generate(checkout)
    for name in (PAGE, REFERENCE, CHART, RECORD):
        assert (checkout / name).read_text() == (CHECKOUT / name).read_text(), "run Tools/results --recorded"
    page = (checkout / PAGE).read_text()
    assert len(re.sub(r"^\|.*", "", page, flags=re.MULTILINE).split()) < 900
    assert len(rows(page)) < 70
    assert len(rows(section(checkout / PAGE, "The ten worst cases"))) == 10
    assert not set(rows(page)) & set(rows((checkout / REFERENCE).read_text()))


def test_the_readme_table_repeats_the_page() -> None:
    """Each row has the same pair of rates as a row of the page, which also has latencies."""
    page = re.sub(r"/s \(.*?\)", "/s", (CHECKOUT / PAGE).read_text())
    quoted = rows(section(CHECKOUT / "README.md", "Performance"))
    assert len(quoted) >= 6
    for row in quoted:
        assert "|" + row.split("|", 3)[3] in page, row


def test_the_readme_headline_quotes_both_systems_from_one_row() -> None:
    recorded = rows((CHECKOUT / PAGE).read_text() + (CHECKOUT / REFERENCE).read_text())
    headline = (CHECKOUT / "README.md").read_text().partition("Compared with ZooKeeper")[2].split("\n\n")[1]
    for claim in " ".join(headline.split()).removeprefix("- ").split(" - "):
        found = re.search(r"\*\*([\d.,]+).*ZooKeeper\D+(\d[\d.,]*\d)", claim)
        assert found, claim
        cells = rf"\| {re.escape(found[1])}[ /][^|]*\| {re.escape(found[2])}[ /]"
        assert any(re.search(cells, row) for row in recorded), claim


def test_a_rare_stale_read_is_not_rounded_to_zero(checkout: Path) -> None:
    runs = json.loads((checkout / RECORD).read_text())
    for server, share in {"local": 0.0004, "lease": 0}.items():
        runs["reads"]["medians"][f"set, then get elsewhere | {server}"]["old values"] = share
    (checkout / RECORD).write_text(json.dumps(runs))
    generate(checkout)
    text = section(checkout / REFERENCE, "Stale reads")
    assert "| 0.04% |" in text and "| None seen |" in text and "| 0% |" not in text


def test_the_page_states_the_commit_of_every_part() -> None:
    runs = json.loads((CHECKOUT / RECORD).read_text())
    parts = re.findall(r"^[a-z]\S*", (CHECKOUT / "Tools/performance/parts.txt").read_text(), re.MULTILINE)
    assert list(runs) == parts
    for run in runs.values():
        assert re.fullmatch(r"[0-9a-f]{8,}", run["label"]) and run["label"] in (CHECKOUT / PAGE).read_text()


@pytest.mark.parametrize(
    "part, case, name, factor, listed",
    [
        ("volume", "large-values", "rate", 1e-5, "cloud volume, writes of 4 KiB, 128 in flight | Throughput"),
        ("curves", "Reading clients: 4", "p99", 1e5, "Reading from 4 clients | p99 latency"),
        ("coordination", "one server, recipes", "lock with 100 waiters", 1e-5, "recipes | Lock with 100 waiters"),
        ("volume-100-aviary", "set/16x8", "rate", 1e-5, "cloud volumes, writes, 100 bytes | Throughput"),
    ],
)
def test_a_slower_case_of_any_part_is_listed(
    checkout: Path, part: str, case: str, name: str, factor: float, listed: str
) -> None:
    runs = json.loads((checkout / RECORD).read_text())
    runs[part]["medians"][f"{case} | aviaryd"][name] *= factor
    (checkout / RECORD).write_text(json.dumps(runs))
    generate(checkout)
    worst = rows(section(checkout / PAGE, "The ten worst cases"))[0]
    assert listed in worst and "| ZooKeeper: " in worst


def write_history(checkout: Path, omitted: str = "") -> None:
    """A history of the commit `new`, with the recorded medians except for one case."""
    case = "one server, set/16x8"
    rounds = {"aviaryd": [1000, 9000, 3000], "zookeeper-tuned": [1500]}
    lines = []
    for part, run in json.loads((checkout / RECORD).read_text()).items():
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
    assert "secret" not in (checkout / REFERENCE).read_text()


def test_parts_of_two_commits_are_not_mixed(checkout: Path) -> None:
    write_history(checkout, omitted="rejoin")
    assert "new lacks the parts rejoin" in generate(checkout, "history", status=1)
    assert not (checkout / PAGE).exists()


def test_the_queries_replace_only_their_tables(checkout: Path) -> None:
    titles = ["Plain: get", "Plain: get, 2 tasks"]
    subjects = ["Count of 1,000, 3000 records", *(f"{title}, {n} values" for n in (6000, 60000) for title in titles)]
    figures = [
        {"subject": subject, "server": store, "name": "time", "rounds": [time]}
        for subject in subjects
        for store, time in {"aviary": 8000, "sqlite": 2 if "get" in subject else 2000, "lmdb": 500}.items()
    ]
    record = {"arguments": ["collections"], "label": "new queries", "findings": {"figures": figures, "notes": []}}
    record["machine"] = ["8 x X, clock tsc"]
    (checkout / "history").write_text(json.dumps(record))
    generate(checkout, "--part", "queries", "history")
    queries = re.compile(r"## Embedded queries.*", re.DOTALL)
    for name in (PAGE, REFERENCE):
        assert queries.sub("", (checkout / name).read_text()) == queries.sub("", (CHECKOUT / name).read_text())
    assert "- `queries`: commit new, on 8 x X" in (checkout / PAGE).read_text()
    main = rows(section(checkout / PAGE, "Embedded queries compared with SQLite and LMDB"))
    assert [row.split(" | ")[0] for row in main] == ["| Plain: get"]
    others = section(checkout / REFERENCE, "Embedded queries")
    assert "| Count of 1,000 | 8 µs | 2 µs | 0.5 µs | 0.25 |\n| Plain: get, 2 tasks | 8 µs |" in others
    assert "| 3,000 records or 6,000 values |" in others and "| 30,000 records or 60,000 values |" in others
    assert len(rows(others)) == 4
    # The sizes and task counts of one query take one place among the worst cases.
    assert section(checkout / PAGE, "The ten worst cases").count("Plain: get") == 1
    assert section(checkout / REFERENCE, "Other cases in which Aviary is worse").count("Plain: get") == 3


@pytest.mark.parametrize("text", ["", "not JSON", "[]", '{"title": "results"}'])
def test_an_unusable_history_changes_nothing(checkout: Path, text: str) -> None:
    (checkout / "history").write_text(text)
    assert "cannot use history" in generate(checkout, "history", status=1)
    assert not (checkout / PAGE).exists()
    assert (checkout / RECORD).read_text() == (CHECKOUT / RECORD).read_text()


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
