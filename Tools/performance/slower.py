"""Finds the cases, among all recorded results, in which Aviary is worse than another system."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from formatting import duration, number, size, stale_share, table
from records import Run
from titles import RESULTS, capitalized, describe

WORST_COUNT = 10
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

Figures = dict[str, float]


class Loss(NamedTuple):
    """One result in which Aviary is worse than one peer."""

    factor: float
    title: str
    peer: str
    result: str
    own: str
    other: str
    #: Equal for the results of one case, whatever the peer, the size of the store and the number of tasks.
    family: tuple[str, str]


def cases(runs: dict[str, Run]) -> dict[tuple[str, str], dict[str, Figures]]:
    """The figures of each server, by part and case. Parts that measure one system each count as one."""
    found: dict[tuple[str, str], dict[str, Figures]] = {}
    for part, run in runs.items():
        for key, figures in run["medians"].items():
            case, _, server = key.rpartition(" | ")
            found.setdefault((part.removesuffix("-aviary").removesuffix("-zookeeper"), case), {})[server] = figures
    return found


def is_rate(case: str, name: str) -> bool:
    return name == "rate" or case.endswith("recipes")


def shown(case: str, name: str, value: float) -> str:
    if is_rate(case, name):
        return number(value, "/s")
    if name.startswith("old values"):
        return stale_share(value)
    return size(value) if re.search("disk|written|memory", name) else duration(value)


def factors(case: str, own: Figures, other: Figures) -> Iterator[tuple[float, str]]:
    """How many times worse each of Aviary's figures is."""
    for name, value in own.items():
        if name in EXPLANATORY or not value or not other.get(name) or name == "written each" and value < WRITTEN_MIN:
            continue
        yield other[name] / value if is_rate(case, name) else value / other[name], name


def losses(runs: dict[str, Run], titles: dict[str, str]) -> Iterator[Loss]:
    for (part, case), servers in cases(runs).items():
        own = next((servers[name] for name in OWN if name in servers), {})
        title = describe(part, titles.get(case, case))
        family = (part, re.sub(r"(, \d+ tasks)?, \d+ (records|values)$", "", case))
        for server, other in servers.items():
            peer = PEERS.get(server.removesuffix("-tuned"))
            for factor, name in factors(case, own, other):
                if peer and factor >= FACTOR_MIN:
                    values = shown(case, name, own[name]), shown(case, name, other[name])
                    yield Loss(factor, title, peer, RESULTS.get(name, name), *values, family)


def slower_cases(runs: dict[str, Run], titles: dict[str, str]) -> dict[str, str]:
    """The tables of the worst cases and of all other losses. `titles` replaces the names of cases in other tables."""
    worst: dict[tuple[str, str], Loss] = {}
    others: dict[tuple[str, str], list[str]] = {}
    for loss in sorted(losses(runs, titles), reverse=True):
        if len(worst) < WORST_COUNT and loss.family not in worst:
            worst[loss.family] = loss
        else:
            others.setdefault((loss.title, loss.peer), []).append(f"{loss.result} {number(loss.factor, '×')}")
    worst_rows = [
        [loss.title, capitalized(loss.result), loss.own, f"{loss.peer}: {loss.other}", number(loss.factor, "×")]
        for loss in worst.values()
    ]
    other_rows = [[*key, "; ".join(results)] for key, results in others.items()]
    return {
        "worst": table(["Case", "Result", "Aviary", "Compared with", "Times worse"], worst_rows, is_text=True),
        "slower": table(["Case", "Compared with", "Times worse"], other_rows, is_text=True),
        "factor_min": f"{FACTOR_MIN:g}",
    }
