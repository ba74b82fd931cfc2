"""Finds the cases, among all recorded results, in which Aviary is worse than another system."""

from collections.abc import Iterator

from distances import TITLES
from formatting import number, table
from records import Run

#: Smaller differences are within the variation between runs.
FACTOR_MIN = 1.25
OWN = ("aviaryd", "aviary")
PEERS = {"zookeeper": "ZooKeeper", "etcd": "etcd", "sqlite": "SQLite"}
#: Figures that explain a result, or that have too few samples to compare. Every other figure is compared.
EXPLANATORY = {
    *("p99.9", "syncs each", "notifications", "leader changes", "memory before", "snapshots", "merge steps"),
    *("device operations", "device bytes per second", "operations per set", "read per set", "operations", "read"),
}
#: Fewer bytes per request are those of unrelated work, as in a workload of reads.
WRITTEN_MIN = 16
RESULTS = {
    "rate": "throughput",
    "CPU each": "CPU time",
    "written each": "bytes written",
    "written per set": "bytes written",
    "max": "longest wait",
    "old values": "stale reads",
    "old values, set through the leader": "stale reads after a write through the leader",
    "old values, set through a follower": "stale reads after a write through a follower",
}
PREFIXES = {
    "volume": "One server on a cloud volume: ",
    "bystander": "Isolation: ",
    "embedded": "Embedded: ",
    "queries": "Embedded: ",
    **TITLES,
}

Figures = dict[str, float]


def cases(runs: dict[str, Run]) -> dict[tuple[str, str], dict[str, Figures]]:
    """The figures of each server, by part and case. Parts that measure one system each count as one."""
    found: dict[tuple[str, str], dict[str, Figures]] = {}
    for part, run in runs.items():
        for key, figures in run["medians"].items():
            case, _, server = key.rpartition(" | ")
            found.setdefault((part.removesuffix("-aviary").removesuffix("-zookeeper"), case), {})[server] = figures
    return found


def factors(case: str, own: Figures, other: Figures) -> Iterator[tuple[float, str]]:
    """How many times worse each of Aviary's figures is."""
    for name, value in own.items():
        if name in EXPLANATORY or not value or not other.get(name) or name == "written each" and value < WRITTEN_MIN:
            continue
        is_rate = name == "rate" or case.endswith("recipes")
        yield other[name] / value if is_rate else value / other[name], RESULTS.get(name, name)


def title(part: str, case: str, titles: dict[str, str]) -> str:
    if part.startswith("volume-"):
        return f"Three servers on cloud volumes: {case}, {part.removeprefix('volume-')} bytes"
    text = PREFIXES.get(part, "") + titles.get(case, case)
    return text[0].upper() + text[1:]


def slower_cases(runs: dict[str, Run], titles: dict[str, str]) -> str:
    """A table with a row for each case and peer. `titles` replaces the names of cases that the page shows."""
    rows = []
    for (part, case), servers in cases(runs).items():
        own = next((servers[name] for name in OWN if name in servers), {})
        for server, figures in servers.items():
            peer = PEERS.get(server.removesuffix("-tuned"))
            worse = sorted((pair for pair in factors(case, own, figures) if pair[0] >= FACTOR_MIN), reverse=True)
            if peer and worse:
                listed = "; ".join(f"{name} {number(factor, '×')}" for factor, name in worse)
                rows.append((worse[0][0], [title(part, case, titles), peer, listed]))
    header = ["Case", "Compared with", "Times worse"]
    return table(header, [row for _, row in sorted(rows, reverse=True)], is_text=True)
