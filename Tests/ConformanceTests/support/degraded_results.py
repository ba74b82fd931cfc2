"""Stores and compares the results of test_degraded_conditions.py. As a program, prints them as a Markdown table."""

import json
import os
import pathlib

from .degraded_conditions import CONDITIONS, DEMANDED
from .degraded_trial import Condition
from .server import CHECKOUT

FOLDER = pathlib.Path(os.environ.get("DEGRADED_RESULTS", CHECKOUT / ".build/degraded-conditions"))
#: The noise allowance of the pause. The Java client alone waits up to two seconds, at random, before it reconnects.
NOISE_SECONDS, NOISE_SHARE = 2, 0.1


def path(condition: Condition, load: str) -> pathlib.Path:
    return FOLDER / f"{condition.name}-{load}.json"


def save(condition: Condition, load: str, results: dict):
    FOLDER.mkdir(parents=True, exist_ok=True)
    path(condition, load).write_text(json.dumps(results, indent=1))


def worse_measures(results: dict) -> list[str]:
    aviary, zookeeper = results["aviary"], results["zookeeper"]
    allowances = {"pause": NOISE_SECONDS + NOISE_SHARE * zookeeper["pause"], "disconnections": 0, "expiries": 0}
    return [measure for measure, allowance in allowances.items() if aviary[measure] > zookeeper[measure] + allowance]


def cells(results: dict) -> list[str]:
    """The pause, and the disconnections with any expiries."""
    both = results["aviary"], results["zookeeper"]
    pauses = [f"{each['pause']:.1f}" + ("" if each["recovered"] else " (no recovery)") for each in both]
    counts = [f"{each['disconnections']}" + (f" ({each['expiries']})" if each["expiries"] else "") for each in both]
    return [" / ".join(pauses), " / ".join(counts)]


def row(condition: Condition, results_by_load: dict[str, dict]) -> str:
    columns, worse, reasons = [], [], DEMANDED.get(condition.name, {})
    for load in ("light", "loaded"):
        if not (results := results_by_load.get(load)):
            columns += ["not run" if load in condition.loads else "", ""]
            continue
        columns += cells(results)
        for name in worse_measures(results):
            worse.append(f"{load} {name}, for {reasons[name]}" if name in reasons else f"**{load} {name}**")
    loaded = results_by_load.get("loaded")
    rates = " / ".join(str(loaded[system]["load"]["rate"]) for system in ("aviary", "zookeeper")) if loaded else ""
    return "| " + " | ".join([condition.title, *columns, rates, "; ".join(worse)]) + " |"


def stored(condition: Condition) -> dict[str, dict]:
    paths = {load: path(condition, load) for load in condition.loads}
    return {load: json.loads(file.read_text()) for load, file in paths.items() if file.exists()}


def table() -> str:
    versions = {results["zookeeper"]["version"] for each in CONDITIONS for results in stored(each).values()}
    return "\n".join([
        f"Each cell shows Aviary / ZooKeeper {' or '.join(sorted(versions))}. Expiries are in parentheses.",
        f"A pause counts as worse if it exceeds ZooKeeper's by more than {NOISE_SECONDS} s plus {NOISE_SHARE:.0%}.",
        "",
        "| Condition | Light: longest pause (s) | Light: disconnections | Loaded: longest pause (s) "
        "| Loaded: disconnections | Loaded: added writes a second | Aviary is worse in |",
        "| --- | ---: | ---: | ---: | ---: | ---: | --- |",
        *(row(each, stored(each)) for each in CONDITIONS),
    ])


if __name__ == "__main__":
    print(table())
