"""Stores and compares the results of test_degraded_conditions.py. As a program, prints them as a Markdown table."""

import json
import os
import pathlib

from .degraded_conditions import CONDITIONS, DEMANDED, Condition
from .server import CHECKOUT

FOLDER = pathlib.Path(os.environ.get("DEGRADED_RESULTS", CHECKOUT / ".build/degraded-conditions"))
#: The noise allowance of the pause. The Java client alone waits up to two seconds, at random, before it reconnects.
NOISE_SECONDS, NOISE_SHARE = 2, 0.1


def save(condition: Condition, results: dict):
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / f"{condition.name}.json").write_text(json.dumps(results, indent=1))


def worse_measures(results: dict) -> list[str]:
    aviary, zookeeper = results["aviary"], results["zookeeper"]
    allowances = {"pause": NOISE_SECONDS + NOISE_SHARE * zookeeper["pause"], "disconnections": 0, "expiries": 0}
    return [measure for measure, allowance in allowances.items() if aviary[measure] > zookeeper[measure] + allowance]


def row(condition: Condition, results: dict) -> str:
    both, reasons = (results["aviary"], results["zookeeper"]), DEMANDED.get(condition.name, {})
    pauses = " / ".join(f"{each['pause']:.1f}" + ("" if each["recovered"] else " (no recovery)") for each in both)
    counts = [" / ".join(str(each[measure]) for each in both) for measure in ("disconnections", "expiries")]
    worse = [f"{name}, for {reasons[name]}" if name in reasons else f"**{name}**" for name in worse_measures(results)]
    return "| " + " | ".join([condition.title, pauses, *counts, "; ".join(worse)]) + " |"


def table() -> str:
    stored = {path.stem: json.loads(path.read_text()) for path in FOLDER.glob("*.json")}
    versions = " or ".join(sorted({results["zookeeper"]["version"] for results in stored.values()}))
    lines = [
        f"Each cell shows Aviary / ZooKeeper {versions}.",
        f"A pause counts as worse if it exceeds ZooKeeper's by more than {NOISE_SECONDS} s plus {NOISE_SHARE:.0%}.",
        "",
        "| Condition | Longest write pause (s) | Disconnections | Expiries | Aviary is worse in |",
        "| --- | ---: | ---: | ---: | --- |",
    ]
    for each in CONDITIONS:
        lines.append(row(each, stored[each.name]) if each.name in stored else f"| {each.title} | not run | | | |")
    return "\n".join(lines)


if __name__ == "__main__":
    print(table())
