"""The results of clusters whose servers are far apart."""

from formatting import ABSENT, duration, stale_share, table
from records import Run, median, variant

WRITES = [
    ("distance-rates", "set/16x1@100", "1 ms and cloud volumes, 100 writes a second"),
    ("distance-rates", "set/16x1@1000", "1 ms and cloud volumes, 1,000 writes a second"),
    ("distance-1", "set/2x1", "1 ms and cloud volumes, two writers"),
    ("distance-10", "set/2x1", "10 ms, two writers"),
    ("distance-100", "set/2x1", "100 ms, two writers"),
]
LOCKS = {"lock-1": "1 ms and cloud volumes", "lock-10": "10 ms", "lock-100": "100 ms"}


def distances(runs: dict[str, Run]) -> dict[str, str]:
    """The template's values."""

    def servers(run: Run) -> list[str]:
        return ["aviaryd", variant(run, "zookeeper"), variant(run, "etcd")]

    def write(run: Run, case: str, server: str) -> str:
        middle, high = (median(run, case, server, name) for name in ("p50", "p99"))
        return ABSENT if middle is None else f"{duration(middle)} ({duration(high)})"

    def handover(run: Run, server: str) -> str:
        rate = median(run, "three servers, recipes", server, "lock with 6 waiters")
        return duration(1e9 / rate if rate else None)

    def stale(role: str) -> list[str]:
        run = runs["distance-1"]
        name = f"old values, set through {role}"
        shares = (median(run, "set, then get elsewhere", server, name) for server in servers(run))
        return [role.capitalize(), *map(stale_share, shares)]

    writes = [[title, *(write(runs[part], case, name) for name in servers(runs[part]))] for part, case, title in WRITES]
    locks = [
        [title, *(handover(runs[part], name) for name in servers(runs[part])[:2])] for part, title in LOCKS.items()
    ]
    return {
        "distant_writes": table(["Round trip", "Aviary", "ZooKeeper", "etcd"], writes),
        "distant_locks": table(["Round trip", "Aviary", "ZooKeeper"], locks),
        "distant_reads": table(
            ["Write through", "Aviary", "ZooKeeper", "etcd, serializable"], [stale("the leader"), stale("a follower")]
        ),
    }
