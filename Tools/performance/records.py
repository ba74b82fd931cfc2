"""The recorded results: the medians of each part, as summaries of the history of `Tools/results`."""

import itertools
import json
import re
import statistics
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from formatting import ABSENT

HERE = Path(__file__).resolve().parent
RECORD = HERE / "results.json"

Run = dict[str, Any]

#: The server that a part's other servers are compared with.
REFERENCES = {"reads": "local", "tls": "aviaryd"}
#: Options whose values are paths on the measuring machine, or are recorded separately.
LOCAL_OPTIONS = {"--history", "--label", "--etcd", "--zookeeper-class-path", "--page", "--report", "--directory"}


def summary(name: str, record: Run) -> Run:
    """Reduces one line of a history to its medians and the conditions that the page states."""
    findings = record["findings"]
    medians: dict[str, dict[str, float]] = {}
    for figure in findings["figures"]:
        if figure["rounds"]:
            server = re.sub(r"^(Aviary|SQLite)\b.*", lambda title: title[1].lower(), figure["server"])
            row = medians.setdefault(f"{figure['subject']} | {server}", {})
            row[figure["name"]] = round(statistics.median(figure["rounds"]), 4)
    for key, row in medians.items():
        reference = medians.get(f"{key.rpartition(' | ')[0]} | {REFERENCES.get(name)}", {}).get("rate")
        if reference:
            row["share"] = round(row["rate"] / reference, 4)
    words = [part for word in record["arguments"] for part in word.split("=", 1)]
    options = dict(zip(words, words[1:], strict=False))
    warnings = "\n".join(findings.get("warnings") or [])
    notes = "\n".join(findings["notes"])
    portable = [word for before, word in itertools.pairwise(["", *words]) if not LOCAL_OPTIONS & {before, word}]
    run = {
        "command": " ".join(portable),
        "label": (record.get("label") or "").removesuffix(f" {name}"),
        "machine": record["machine"][0].partition(", clock")[0],
        "noisy": "noisy machine" in warnings,
        "unsteady": re.findall(r"^(\S+) was not steady", warnings, re.MULTILINE),
    }
    if name.startswith("volume-"):
        work = re.search(r"^set/16x8: aviaryd completed ([^;\n]+)", notes, re.MULTILINE)
        run["work"] = work[1].replace(" during the rounds", "") if work else ""
        run["tree"] = findings["trees"]["set/16x8"].partition(", ")[0]
        run["seconds"] = options["--seconds"]
    if name != "results":
        return run | {"medians": medians}
    sync = re.search(r"synced 4 KiB write.*?p50 (\S+ \w+)", notes)
    return run | {
        "sync": sync[1] if sync else ABSENT,
        "tree": findings["trees"]["one server, set/16x8"].partition(", ")[0],
        "rounds": options.get("--rounds", "3"),
        "seconds": options.get("--seconds", "2"),
        "value_bytes": options.get("--value-bytes", "100"),
        "versions": dict(re.findall(r"^(\S+): version (\S+)", notes, re.MULTILINE)),
        "medians": medians,
    }


def serialized(runs: dict[str, Run]) -> str:
    """JSON with one line for each case and server."""
    return re.sub(r"\{[^{}]*\}", lambda row: json.dumps(json.loads(row[0])), json.dumps(runs, indent=2)) + "\n"


def median(run: Run, case: str, server: str, name: str) -> float | None:
    value: float | None = run["medians"].get(f"{case} | {server}", {}).get(name)
    return value


def measured(run: Run) -> list[str]:
    """The server of each row. The first is the aviaryd under test."""
    return [key.rpartition(" | ")[2] for key in run["medians"]]


def variant(run: Run, program: str) -> str:
    """The name under which the run measured a program, preferably the tuned one."""
    names = [name for name in measured(run) if name.startswith(program)]
    return f"{program}-tuned" if f"{program}-tuned" in names or not names else names[0]


def parts() -> list[str]:
    return re.findall(r"^[a-z]\S*", (HERE / "parts.txt").read_text(encoding="utf-8"), re.MULTILINE)


def last_commit(history: Path, required: Sequence[str]) -> dict[str, Run]:
    """Summarizes the required parts of the commit that was measured last."""
    records = [dict(json.loads(line)) for line in history.read_text(encoding="utf-8").splitlines() if line.strip()]
    labels = [record.get("label") or "" for record in records]
    commit, _, part = "".join(labels[-1:]).rpartition(" ")
    if not commit or part not in parts():
        raise ValueError("its last run is not a part of Tools/results")
    labeled = dict(zip(labels, records, strict=True))
    if missing := [name for name in required if f"{commit} {name}" not in labeled]:
        raise ValueError(f"{commit} lacks the parts {', '.join(missing)}")
    return {name: summary(name, labeled[f"{commit} {name}"]) for name in required}
