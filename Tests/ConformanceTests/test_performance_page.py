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
    assert len((checkout / PAGE).read_text().split()) < 1200


def test_the_headline_repeats_the_page() -> None:
    headline = re.findall(r"^\| (.+) \| ([\d,]+) \| ([\d,]+) \|$", (CHECKOUT / "README.md").read_text(), re.MULTILINE)
    assert headline
    for title, own, other in headline:
        assert re.search(rf"\| {title} \| {own}/s .* \| {other}/s ", (CHECKOUT / PAGE).read_text()), title
    rows = re.findall(r"^\| List .*", (CHECKOUT / "README.md").read_text(), re.MULTILINE)
    assert rows and set(rows) <= set((CHECKOUT / PAGE).read_text().splitlines())
    (locks,) = re.findall(r"^\| One server (\| .*)", (CHECKOUT / "README.md").read_text(), re.MULTILINE)
    assert re.search(rf"^\| Lock .* {re.escape(locks)}", (CHECKOUT / PAGE).read_text(), re.MULTILINE)
    runs = json.loads((CHECKOUT / OUTPUTS[2]).read_text())
    assert runs["results"]["label"] == runs["coordination"]["label"]


def test_a_history_replaces_the_comparison_without_goals_or_notes(checkout: Path) -> None:
    case = "one server, set/16x8"
    rounds = {"aviaryd": [1000, 9000, 3000], "zookeeper": [1500]}
    findings = {
        "figures": [{"subject": case, "server": name, "name": "rate", "rounds": rounds[name]} for name in rounds],
        "goals": [{"name": "a secret goal"}],
        "notes": ["zookeeper: version 3.8.0", "a secret note", "synced 4 KiB write, O_DSYNC: p50 142 us"],
        "warnings": ["noisy machine: repeat the run on an idle machine"],
        "trees": {case: "200 znodes, uniform, hot keys"},
    }
    run = {"title": "results", "label": "secret", "arguments": ["--rounds=5"], "machine": ["8 x X, clock tsc"]}
    (checkout / "history").write_text(json.dumps(run | {"findings": findings}) + "\n")
    generate(checkout, "history")
    page = " ".join((checkout / PAGE).read_text().split())
    for text in ("writes | 3,000/s (n/a) | 1,500/s", "reads | n/a | n/a", "200 znodes", "5 rounds", "3.8.0", "142 µs"):
        assert text in page
    assert "secret" not in page and page.count("Other load disturbed") == 1
    assert "2.0×" in (checkout / OUTPUTS[1]).read_text()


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
