"""Writes the manual's performance page and its chart from the medians in results.json.

    page.py [HISTORY]
    page.py --queries HISTORY

HISTORY is the history of `Tools/results`. The parts of its last commit, which must be complete, replace results.json.
The part "queries" is independent: a commit may lack it, and --queries replaces only that part.
Times are in nanoseconds, and sizes in bytes.
"""

import itertools
import json
import re
import statistics
import string
import sys
import textwrap
from collections.abc import Sequence
from html import escape
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
RECORD = HERE / "results.json"
PAGE = HERE.parents[1] / "docs" / "concepts" / "performance.md"
CHART = PAGE.with_suffix(".svg")
ABSENT = "n/a"
QUERIES = "queries"

Run = dict[str, Any]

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
EMBEDDED = {
    "one writer": "Single writer",
    "concurrent writers": "64 writers",
    "gets": "Reads",
    "load, 100 rows per transaction": "Bulk load",
}
VOLUME = {"set/16x8": "Writes", "mixed/16x8": "90% reads"}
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
            row = medians.setdefault(f"{figure['subject']} | {figure['server']}", {})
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
        "noisy": "noisy machine" in warnings,
        "unsteady": re.findall(r"^(\S+) was not steady", warnings, re.MULTILINE),
    }
    if name.startswith("volume"):
        work = re.search(r"^set/16x8: aviaryd completed ([^;\n]+)", notes, re.MULTILINE)
        run["work"] = work[1].replace(" during the rounds", "") if work else ""
        run["tree"] = findings["trees"]["set/16x8"].partition(", ")[0]
        run["seconds"] = options["--seconds"]
    if name != "results":
        return run | {"medians": medians}
    sync = re.search(r"synced 4 KiB write.*?p50 (\S+ \w+)", notes)
    return run | {
        "machine": record["machine"][0].partition(", clock")[0],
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


def number(value: float | None, unit: str, scale: float = 1) -> str:
    """Two significant digits, or three from 100,000 up."""
    if value is None:
        return ABSENT
    scaled = value / scale
    rounded = float(f"{scaled:.{3 if scaled >= 100_000 else 2}g}")
    return f"{rounded:,.0f}{unit}" if rounded >= 10 else f"{rounded:g}{unit}"


def duration(nanoseconds: float | None) -> str:
    if nanoseconds is not None and nanoseconds < 1e5:
        return number(nanoseconds, " µs", 1e3)
    is_long = nanoseconds is not None and nanoseconds >= 1e9
    return number(nanoseconds, " s", 1e9) if is_long else number(nanoseconds, " ms", 1e6)


def mebibytes(count: float | None) -> str:
    return ABSENT if count is None else f"{count / 2**20:,.0f} MiB"


def table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    rule = ["---"] + ["---:"] * (len(header) - 1)
    return "\n".join(f"| {' | '.join(row)} |" for row in [header, rule, *rows])


def ratios(run: Run, name: str) -> dict[str, float]:
    """Aviary's median divided by ZooKeeper's, for each workload that both ran."""
    servers = [measured(run)[0], variant(run, "zookeeper")]
    found = {}
    for case, title in (WORKLOADS | YCSB).items():
        own, other = (median(run, case, server, name) for server in servers)
        if own is not None and other:
            found[title] = own / other
    return found


def chart(run: Run) -> str:
    bars = ratios(run, "rate")
    left, step, bottom = 230, 26, 44 + 26 * len(bars)
    scale = 380 / max([1, *bars.values()])
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="680" height="{bottom + 28}" font-family="sans-serif" '
        'font-size="13" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>',
        '<text x="16" y="24" font-weight="bold">Aviary’s throughput as a multiple of ZooKeeper’s</text>',
    ]
    for index, (title, ratio) in enumerate(bars.items()):
        top, width = 42 + step * index, round(ratio * scale)
        parts += [
            f'<text x="{left - 8}" y="{top + 14}" text-anchor="end">{escape(title)}</text>',
            f'<rect x="{left}" y="{top}" width="{width}" height="18" fill="#4c8fd6"/>',
            f'<text x="{left + width + 6}" y="{top + 14}">{ratio:.1f}×</text>',
        ]
    parity = left + round(scale)
    parts += [
        f'<path d="M{parity} 36V{bottom}" stroke="#1f2328" stroke-dasharray="4 3"/>',
        f'<text x="{parity}" y="{bottom + 16}" text-anchor="middle">ZooKeeper (1×)</text>',
        "</svg>",
    ]
    return "\n".join(parts) + "\n"


def listed(titles: Sequence[str]) -> str:
    return ", ".join(f"“{title}”" for title in titles) or "no workload"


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
        **{name: run[name] for name in ("machine", "tree", "rounds", "seconds", "value_bytes")},
        "sync": run["sync"].replace("us", "µs"),
        "peers": f"{version(zookeeper)} and {version(etcd)}",
        "throughput": table(["Workload", "Aviary", "ZooKeeper"], rows(WORKLOADS, [aviary, zookeeper])),
        "ycsb": table(["Three servers", "Aviary", "ZooKeeper", "etcd"], rows(YCSB, [aviary, zookeeper, etcd])),
        "similar_p99": listed([title for title, ratio in ratios(run, "p99").items() if ratio > 0.8]),
        "written": number(median(run, "three servers, set/16x8", aviary, "written each"), " bytes"),
        "written_zookeeper": number(median(run, "three servers, set/16x8", zookeeper, "written each"), " bytes"),
        "stale": number(median(run, "set, then get elsewhere", aviary, "old values"), "%", 0.01),
        "stale_zookeeper": number(median(run, "set, then get elsewhere", zookeeper, "old values"), "%", 0.01),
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


def slower_operations(run: Run) -> str:
    """The rows of `coordination operations` that take at least a fifth longer than with ZooKeeper."""
    own, other = (run["medians"][f"one server, operations | {name}"] for name in ("aviaryd", variant(run, "zookeeper")))
    slower = [f"`{name}` ({time / other[name]:.1f} times)" for name, time in own.items() if time >= 1.2 * other[name]]
    return f"{len(slower)} of {len(own)}" + (f": {', '.join(slower)}" if slower else "")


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


def queries(run: Run | None) -> str:
    """The tables of `aviary-bench collections --queries-only`, one for each size."""
    if run is None:
        return "Run `Tools/results --part queries` to measure these tables."
    sizes: dict[int, list[list[str]]] = {}
    for case in dict.fromkeys(key.rpartition(" | ")[0] for key in run["medians"]):
        title, _, size = case.rpartition(", ")
        count, unit = size.split()
        times = [run["medians"][f"{case} | {store}"]["time"] for store in ("aviary", "sqlite", "lmdb")]
        row = [title, *(number(time, " µs", 1e3) for time in times), number(times[1] / times[0], "")]
        sizes.setdefault(int(count) // (2 if unit == "values" else 1), []).append(row)
    columns = ["Aviary", "SQLite", "Raw LMDB", "Ratio"]
    return "\n\n".join(
        table([f"{count:,} records or {2 * count:,} values", *columns], rows) for count, rows in sizes.items()
    )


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

    def embedded(case: str, name: str) -> list[float | None]:
        return [median(runs["embedded"], case, store, name) for store in ("aviary", "sqlite")]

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
    stores = [[title, *(number(rate, "/s") for rate in embedded(case, "rate"))] for case, title in EMBEDDED.items()]
    stores.append(["Disk use after closing", *map(mebibytes, embedded("disk afterwards, all files", "disk"))])
    return {
        "memory": table(["Znodes of 16 bytes", "Memory", "Start"], [start(1_000_000), start(100_000_000)]),
        "events": table(["Event", "Time"], [[title, duration(time)] for title, time in events.items()]),
        "isolation": table(["Another client", "Aviary", "ZooKeeper, default settings"], isolation),
        "options": table(["Option", "Reads", "90% reads", "Writes"], options),
        "embedded": table(["200,000 rows", "Aviary", "SQLite 3.40"], stores),
        "feed_one": number(median(runs["embedded"], "change feed, 1 writing", "aviary", "slowdown"), "%", 0.01),
        "feed_many": number(median(runs["embedded"], "change feed, 64 writing", "aviary", "slowdown"), "%", 0.01),
        "cold_gets": number(own("cold-store", "9000000 znodes, cold readers", "rate"), ""),
        "cold_sets": number(own("cold-store", "9000000 znodes, cold writers", "rate"), ""),
    }


def page(runs: dict[str, Run]) -> str:
    """Fills in the template, which has one line for each paragraph, and wraps the paragraphs."""
    template = string.Template((HERE / "page.template").read_text(encoding="utf-8"))
    values = comparison(runs["results"]) | others(runs) | volumes(runs)
    values["slower_operations"] = slower_operations(runs["operations"])
    values["coordination"] = coordination(runs["coordination"], "one server")
    values["cluster_coordination"] = coordination(runs["coordination"], "three servers")
    values["queries"] = queries(runs.get(QUERIES))
    values["doubts"] = doubts(runs)
    lines = template.substitute(values).splitlines()

    def wrapped(line: str) -> str:
        indent = "  " if line.startswith("- ") else ""
        return textwrap.fill(line, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)

    return "".join(f"{line if line.startswith(('|', '<!--')) else wrapped(line)}\n" for line in lines)


def parts() -> list[str]:
    return re.findall(r"^[a-z]\S*", (HERE / "parts.txt").read_text(encoding="utf-8"), re.MULTILINE)


def last_commit(history: Path, required: Sequence[str]) -> dict[str, Run]:
    """Summarizes the required parts of the commit that was measured last, and its queries if it has them."""
    records = [dict(json.loads(line)) for line in history.read_text(encoding="utf-8").splitlines() if line.strip()]
    labels = [record.get("label") or "" for record in records]
    commit, _, part = "".join(labels[-1:]).rpartition(" ")
    if not commit or part not in parts():
        raise ValueError("its last run is not a part of Tools/results")
    labeled = dict(zip(labels, records, strict=True))
    if missing := [name for name in required if f"{commit} {name}" not in labeled]:
        raise ValueError(f"{commit} lacks the parts {', '.join(missing)}")
    found = [name for name in [*required, QUERIES] if f"{commit} {name}" in labeled]
    return {name: summary(name, labeled[f"{commit} {name}"]) for name in found}


def main(arguments: list[str]) -> int:
    required = [name for name in parts() if name != QUERIES]
    if len(arguments) == 2 and arguments[0] == "--queries":
        required = [QUERIES]
        arguments = arguments[1:]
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
    runs = {name: runs[name] for name in parts() if name in runs}
    for path, text in {RECORD: serialized(runs), PAGE: page(runs), CHART: chart(runs["results"])}.items():
        path.write_text(text, encoding="utf-8")
    print(f"wrote {PAGE.relative_to(HERE.parents[1])}", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
