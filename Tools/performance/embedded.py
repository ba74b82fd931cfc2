"""The tables of the embedded store."""

from formatting import duration, mebibytes, number, table
from records import Run, median

PLAIN = {
    "one writer": "Single writer",
    "concurrent writers": "64 writers",
    "gets": "Reads",
    "load, 100 rows per transaction": "Bulk load",
}
COLLECTION = {
    "indexed lookup": "Indexed lookup",
    "indexed insert": "Insert without a closure, one task",
    "indexed insert, 64 tasks": "Insert without a closure, 64 tasks",
    "insert in a closure": "Insert in a `write` closure, one task",
    "insert in a closure, 64 tasks": "Insert in a `write` closure, 64 tasks",
    "load, 1,000 per transaction": "Load, 1,000 records per transaction",
    "migration": "A migration that rewrites every record",
    "updates meanwhile": "One task's updates after that migration's commit",
    "verification": "`verify`",
}
CLIENT = {
    "client, one task": "One task",
    "client, 64 tasks in turn": "64 tasks",
    "client, 64 concurrent tasks": "64 tasks with `.concurrent`",
}
#: The rows of the smallest query table that the main page shows, if they were measured.
MAIN_QUERIES = {
    "Lookup by a unique index",
    "Page of 50 records",
    "Update of one record",
    "Insert, 1,000 per commit",
    "Plain: get",
}


def both(run: Run, case: str, name: str) -> list[float | None]:
    return [median(run, case, store, name) for store in ("aviary", "sqlite")]


def rates(run: Run, cases: dict[str, str]) -> list[list[str]]:
    return [[title, *(number(rate, "/s") for rate in both(run, case, "rate"))] for case, title in cases.items()]


def plain_values(run: Run) -> dict[str, str]:
    """The template's values that come from `aviary-bench embedded`."""
    disk = ["Disk use after closing", *map(mebibytes, both(run, "disk afterwards, all files", "disk"))]
    return {
        "embedded": table(["200,000 rows", "Aviary", "SQLite 3.40"], [*rates(run, PLAIN), disk]),
        "feed_one": number(median(run, "change feed, 1 writing", "aviary", "slowdown"), "%", 0.01),
        "feed_many": number(median(run, "change feed, 64 writing", "aviary", "slowdown"), "%", 0.01),
    }


def queries(run: Run) -> dict[str, str]:
    """The main rows, and a table of the other rows for each size. Only these rows have results of raw LMDB."""
    sizes: dict[int, list[list[str]]] = {}
    for case in (key.removesuffix(" | lmdb") for key in run["medians"] if key.endswith(" | lmdb")):
        title, _, size = case.rpartition(", ")
        count, unit = size.split()
        times = [run["medians"][f"{case} | {store}"]["time"] for store in ("aviary", "sqlite", "lmdb")]
        row = [title, *(number(time, " µs", 1e3) for time in times), number(times[1] / times[0], "")]
        sizes.setdefault(int(count) // (2 if unit == "values" else 1), []).append(row)

    def sized(count: int, rows: list[list[str]]) -> str:
        return table([f"{count:,} records or {2 * count:,} values", "Aviary", "SQLite", "Raw LMDB", "Ratio"], rows)

    smallest = min(sizes)
    main = [row for row in sizes[smallest] if row[0] in MAIN_QUERIES]
    sizes[smallest] = [row for row in sizes[smallest] if row[0] not in MAIN_QUERIES]
    return {
        "main_queries": sized(smallest, main),
        "other_queries": "\n\n".join(sized(count, rows) for count, rows in sizes.items()),
    }


def collections(run: Run) -> dict[str, str]:
    """The template's values that come from `aviary-bench collections`."""

    def own(case: str, name: str) -> float | None:
        return median(run, case, "aviary", name)

    commits = [
        [title, number(own(case, "rate"), "/s"), number(own(case, "commits per sync"), "")]
        for case, title in CLIENT.items()
    ]
    return {
        **queries(run),
        "collection": table(["A million JSON records, one unique index", "Aviary", "SQLite"], rates(run, COLLECTION)),
        "heap_before": mebibytes(own("migration", "heap before")),
        "heap_peak": mebibytes(own("migration", "peak heap")),
        "update_wait": duration(own("updates meanwhile", "longest")),
        "client": table(["One client's transactions on separate znodes", "Commits", "Commits per sync"], commits),
    }
