"""Writes the manual's two pages of results and their chart from the medians in results.json.

    page.py [HISTORY]
    page.py --part NAME HISTORY

HISTORY is the history of `Tools/results`. The parts of its last commit, which must be complete, replace results.json.
--part replaces only that part. The page states the commit of each part.
"""

import json
import re
import string
import sys
import textwrap
from collections.abc import Sequence
from pathlib import Path

from chart import chart
from distances import distances
from embedded import collections, plain_values
from formatting import ABSENT, duration, mebibytes, number, stale_share, table
from records import HERE, RECORD, Run, last_commit, measured, median, parts, serialized, variant
from slower import slower_cases

PAGE = HERE.parents[1] / "docs" / "concepts" / "performance.md"
REFERENCE = HERE.parents[1] / "docs" / "reference" / "detailed-results.md"
CHART = PAGE.with_suffix(".svg")

WORKLOADS = {
    "one server, get/16x8": "One server, reads",
    "one server, set/16x8": "One server, writes",
    "one server, set/1x1": "One server, single writer",
    "three servers, get/16x8": "Three servers, reads",
    "three servers, mixed/16x8": "Three servers, 90% reads",
    "three servers, set/16x8": "Three servers, writes",
    "three servers, clickhouse/16x8": "Three servers, ClickHouse mix",
    "three servers, service-discovery/128x1": "Three servers, service discovery",
}
YCSB = {
    "three servers, ycsb-a/16x8": "YCSB A",
    "three servers, ycsb-b/16x8": "YCSB B",
    "three servers, ycsb-c/16x8": "YCSB C",
    "three servers, ycsb-d/16x8": "YCSB D",
}
LARGE_OPERATIONS = {
    "list": "Lists a million children",
    "multi": "Sends a multi of 15,000 creates",
    "big-gets": "Pipelines 1 MB reads",
    "session": "Closes a session with a million ephemerals",
}
COORDINATION = {
    ("lists", "list 100"): "List 100 children",
    ("lists", "list 10000"): "List 10,000",
    ("lists", "list the last 10 of 200000"): "List the last 10 of 200,000",
    ("clients", "one joins and 1000 list"): "A member joins, and 1,000 clients list",
    ("clients", "one change notifies all"): "A change notifies all clients",
    ("clients", "one change notifies all: quiet client's longest wait"): "A quiet client's wait meanwhile",
    ("clients", "all reconnect"): "All reconnect and restore their watches",
    ("recipes", "lock with 100 waiters"): "Lock handovers, 100 waiters",
    ("recipes", "queue with 10000 items and 16 consumers"): "Queue items, 16 consumers",
}
VOLUME = {"set/16x8": "Writes", "mixed/16x8": "90% reads"}
SUSTAINED = {
    "set-2048": "1 KiB, 2,048 in flight",
    "set-128": "1 KiB, 128 in flight",
    "single": "1 KiB, single writer",
    "large-values": "4 KiB, 128 in flight",
    "small-values": "100 bytes, 128 in flight",
}
RESTARTS = {"crash": "After `kill -9`", "restart": "After a clean stop"}
LOADS = {"light": "100 sets a second", "moderate": "2,000 sets a second", "full": "Saturated"}
CURVE_RESULTS = {"rate": "Throughput", "p99": "p99", "CPU each": "CPU time", "written each": "Bytes written"}


def cell(run: Run, case: str, server: str) -> str:
    rate = median(run, case, server, "rate")
    return ABSENT if rate is None else f"{number(rate, '/s')} ({duration(median(run, case, server, 'p99'))})"


def comparison(run: Run) -> dict[str, str]:
    """The template's values that come from `aviary-bench results`."""
    aviary, zookeeper, etcd = measured(run)[0], variant(run, "zookeeper"), variant(run, "etcd")

    def rows(cases: dict[str, str], servers: Sequence[str]) -> list[list[str]]:
        return [[title, *(cell(run, case, server) for server in servers)] for case, title in cases.items()]

    def version(server: str) -> str:
        return f"`{server}` {run['versions'].get(server, '(not measured)')}"

    return {
        **{name: run[name] for name in ("tree", "rounds", "seconds", "value_bytes")},
        "sync": run["sync"].replace("us", "µs"),
        "peers": f"{version(zookeeper)} and {version(etcd)}",
        "throughput": table(["Workload", "Aviary", "ZooKeeper"], rows(WORKLOADS, [aviary, zookeeper])),
        "ycsb": table(["Three servers", "Aviary", "ZooKeeper", "etcd"], rows(YCSB, [aviary, zookeeper, etcd])),
        "delayed": duration(median(run, "1 ms links and syncs, set/1x1", aviary, "p50")),
    }


def coordination(run: Run, size: str) -> str:
    """A table of `aviary-bench coordination`."""

    def cells(part: str, name: str) -> list[str]:
        servers = ("aviaryd", variant(run, "zookeeper"))
        values = [median(run, f"{size}, {part}", server, name) for server in servers]
        return [number(value, "/s") if part == "recipes" else duration(value) for value in values]

    rows = [[title, *cells(*case)] for case, title in COORDINATION.items()]
    return table([size.capitalize(), "Aviary", "ZooKeeper"], rows)


def volumes(runs: dict[str, Run]) -> dict[str, str]:
    """The template's values that come from three servers on the volume model."""
    rows = []
    work = []
    for size in (100, 1024):
        pair = [runs[f"volume-{size}-{system}"] for system in ("aviary", "zookeeper")]
        for case, title in VOLUME.items():
            rows.append([f"{title}, {size:,} bytes", *(cell(run, case, measured(run)[0]) for run in pair)])
        work.append(f"- {pair[0]['tree']} of {size:,} bytes: {pair[0]['work']}")
    return {
        "volumes": table(["Workload", "Aviary", "ZooKeeper"], rows),
        "volume_seconds": runs["volume-100-aviary"]["seconds"],
        "volume_work": "\n".join(work),
    }


def sustained(run: Run) -> dict[str, str]:
    """The template's values that come from `aviary-bench volume`."""

    def rows(cases: dict[str, str], names: tuple[str, str]) -> list[list[str]]:
        def pair(case: str, server: str) -> str:
            first, second = (median(run, case, server, name) for name in names)
            return f"{number(first, '/s') if names[0] == 'rate' else duration(first)} ({duration(second)})"

        servers = ("aviaryd", variant(run, "zookeeper"))
        return [[title, *(pair(case, server) for server in servers)] for case, title in cases.items()]

    return {
        "sustained": table(["Sets", "Aviary", "ZooKeeper"], rows(SUSTAINED, ("rate", "max"))),
        "restarts": table(["Start", "Aviary", "ZooKeeper"], rows(RESTARTS, ("first read", "until 10,000 requests/s"))),
    }


def curves(run: Run) -> str:
    """The table of `aviary-bench curves`."""
    points = {key.rpartition(" | ")[0]: row for key, row in run["medians"].items() if key.endswith(" | advantage")}
    rows = [
        [point, *(number(row[name], "") if name in row else "" for name in CURVE_RESULTS)]
        for point, row in points.items()
    ]
    return table(["Point", *CURVE_RESULTS.values()], rows)


def stale_reads(runs: dict[str, Run]) -> str:
    """The table of stale reads without added delays."""

    def share(part: str, server: str) -> str:
        return stale_share(median(runs[part], "set, then get elsewhere", server, "old values"))

    zookeeper = variant(runs["results"], "zookeeper")
    rows = [
        [f"Local, {runs['results']['tree']}", share("results", "aviaryd"), share("results", zookeeper)],
        ["Local, 10,000 znodes", share("reads", "local"), ABSENT],
        ["Linearizable, 10,000 znodes", share("reads", "read-index"), ABSENT],
        ["Linearizable with leases, 10,000 znodes", share("reads", "lease"), ABSENT],
    ]
    return table(["Reads without added delays", "Aviary", "ZooKeeper"], rows)


def origins(runs: dict[str, Run]) -> str:
    """The commit and the machine of each part."""
    found: dict[str, list[str]] = {}
    for name, run in runs.items():
        found.setdefault(f"commit {run['label']}, on {run['machine']}", []).append(name)
    main = max(found, key=lambda origin: len(found[origin]))
    apart = [f"- {', '.join(f'`{name}`' for name in found[origin])}: {origin}" for origin in found if origin != main]
    if not apart:
        return f"All results come from {main}."
    return "\n".join([f"The results come from {main}, except for these parts:", "", *apart])


def written_bytes(run: Run) -> str:
    """The table of `aviary-bench scale writes`."""
    rows = []
    for case in (key.rpartition(" | ")[0] for key in run["medians"]):
        figures = run["medians"][f"{case} | aviaryd"]
        size, _, load = case.partition(" znodes, ")
        factors = (number(figures[name], "") for name in ("log", "tables", "total"))
        rows.append([LOADS[load.split()[0]], f"{int(size):,}", *factors])
    return table(["Load", "Znodes", "Transaction log", "Store", "Total, with snapshots and new segments"], rows)


def doubts(runs: dict[str, Run]) -> str:
    found = ["Other load disturbed some rounds."] if any(run.get("noisy") for run in runs.values()) else []
    unsteady = sorted({name for run in runs.values() for name in run.get("unsteady", [])})
    found += [f"`{name}` was not always steady after its warm-up, so it may appear slow." for name in unsteady]
    return " ".join(found)


def others(runs: dict[str, Run]) -> dict[str, str]:
    """The template's values that come from the other commands."""

    def own(run: str, case: str, name: str) -> float | None:
        return median(runs[run], case, "aviaryd", name)

    def start(count: int) -> list[str]:
        memory, time = (own("huge-tree", f"{count} znodes", name) for name in ("peak anonymous memory", "first read"))
        return [f"{count:,}", mebibytes(memory), duration(time)]

    def waits(row: str, server: str) -> str:
        found = [median(runs["bystander"], f"standalone, {row}", server, f"longest {kind}") for kind in ("get", "set")]
        return duration(max((wait for wait in found if wait is not None), default=None))

    def shares(title: str, run: str, server: str) -> list[str]:
        found = [median(runs[run], f"{kind}/16x8", server, "share") for kind in ("get", "mixed", "set")]
        return [title, *(number(share, "%", 0.01) for share in found)]

    store = number(own("rejoin", "2000000 znodes, rejoin", "store file"), " GiB", 2**30)
    events = {
        "Writes resume after the leader is killed (10,000 znodes)": own("timeline", "set/16x8", "longest pause"),
        f"A wiped server catches up ({store})": own("rejoin", "2000000 znodes, rejoin", "time"),
    }
    options = [
        shares("Linearizable reads", "reads", "read-index"),
        shares("Linearizable reads with leases", "reads", "lease"),
        shares("Mutual TLS", "tls", "aviaryd-tls"),
    ]
    isolation = [[title, waits(row, "aviaryd"), waits(row, "zookeeper")] for row, title in LARGE_OPERATIONS.items()]
    return {
        "memory": table(["Znodes of 16 bytes", "Memory", "Start"], [start(1_000_000), start(100_000_000)]),
        "events": table(["Event", "Time"], [[title, duration(time)] for title, time in events.items()]),
        "isolation": table(["Another client", "Aviary", "ZooKeeper, default settings"], isolation),
        "options": table(["Option", "Reads", "90% reads", "Writes"], options),
        "cold_gets": number(own("cold-store", "9000000 znodes, cold readers", "rate"), ""),
        "cold_sets": number(own("cold-store", "9000000 znodes, cold writers", "rate"), ""),
    }


def template_values(runs: dict[str, Run]) -> dict[str, str]:
    values = comparison(runs["results"]) | others(runs) | volumes(runs)
    values |= sustained(runs["volume"]) | distances(runs)
    values |= plain_values(runs["embedded"]) | collections(runs["queries"])
    values |= slower_cases(runs, WORKLOADS | YCSB | SUSTAINED)
    values["curves"] = curves(runs["curves"])
    values["stale_reads"] = stale_reads(runs)
    values["origins"] = origins(runs)
    values["coordination"] = coordination(runs["coordination"], "one server")
    values["cluster_coordination"] = coordination(runs["coordination"], "three servers")
    values["written_bytes"] = written_bytes(runs["writes"])
    values["degraded"] = (HERE / "degraded-conditions.md").read_text(encoding="utf-8").strip()
    values["doubts"] = doubts(runs)
    return values


def page(template: str, values: dict[str, str]) -> str:
    """Fills in a template, which has one line for each paragraph, and wraps the paragraphs."""
    text = string.Template((HERE / template).read_text(encoding="utf-8")).substitute(values)
    lines = re.sub(r"\n{3,}", "\n\n", text).splitlines()

    def wrapped(line: str) -> str:
        indent = "  " if line.startswith("- ") else ""
        return textwrap.fill(line, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)

    return "".join(f"{line if line.startswith(('|', '<!--')) else wrapped(line)}\n" for line in lines)


def main(arguments: list[str]) -> int:
    required = parts()
    if len(arguments) == 3 and arguments[0] == "--part":
        required, arguments = arguments[1:2], arguments[2:]
    if len(arguments) > 1:
        print("usage: Tools/results --recorded [HISTORY]", file=sys.stderr)
        return 64
    runs = json.loads(RECORD.read_text(encoding="utf-8"))
    for history in arguments:
        try:
            runs |= last_commit(Path(history), required)
        except (OSError, ValueError, LookupError, TypeError) as error:
            print(f"cannot use {history}: {error}; run Tools/results to measure what is missing", file=sys.stderr)
            return 1
    runs = {name: runs[name] for name in parts()}
    values = template_values(runs)
    pages = {PAGE: page("page.template", values), REFERENCE: page("reference.template", values)}
    for path, text in (pages | {RECORD: serialized(runs), CHART: chart(runs["curves"])}).items():
        path.write_text(text, encoding="utf-8")
    print(f"wrote {' and '.join(str(path.relative_to(HERE.parents[1])) for path in pages)}", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
