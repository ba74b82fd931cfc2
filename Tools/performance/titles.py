"""Plain descriptions of the recorded cases and results."""

import re

#: A pattern for "PART: CASE" and its description. The first match applies.
CASES = [
    (r"curves: Write rate: saturated", "Writes at saturation"),
    (r"curves: Write rate: (.+)/s", r"\1 writes a second"),
    (r"curves: (Writing|Reading) clients: 1", r"\1 from one client"),
    (r"curves: (Writing|Reading) clients: (.+)", r"\1 from \2 clients"),
    (r"curves: Size of a set: (.+)", r"Writes of \1"),
    (r"curves: Size of a get: (.+)", r"Reads of \1"),
    (r"curves: Children per list: (.+)", r"Lists of \1 children"),
    (r"curves: Size of a listed name: (.+)", r"Lists of 1,000 names of \1"),
    (r"curves: Added sync time: (.+)", r"Small writes with \1 added to each sync"),
    (r"curves: Slow disks under load: (.+), saturated", r"Writes at saturation with \1 added to each sync"),
    (r"curves: Slow disks under load: (.+), (.+)/s", r"\2 writes a second with \1 added to each sync"),
    (r"curves: Slow disks under load: (.+), (.+)", r"Writes of \2 with \1 added to each sync"),
    (r"curves: Round trip between servers: (.+)", r"Small writes to servers \1 apart"),
    (r"curves: Long links under load: (.+), saturated", r"Writes at saturation to servers \1 apart"),
    (r"curves: Long links under load: (.+), (.+)/s", r"\2 writes a second to servers \1 apart"),
    (r"curves: Long links under load: (.+), (.+)", r"Writes of \2 to servers \1 apart"),
    (r"curves: Tree size, (\w+): (.+)", r"\1 in a tree of \2 znodes"),
    (r"volume: crash", "One server on a cloud volume, after `kill -9`"),
    (r"volume: restart", "One server on a cloud volume, after a clean stop"),
    (r"volume: (.+)", r"One server on a cloud volume, writes of \1"),
    (r"volume-(\d+): (.+)", r"Three servers on cloud volumes, \2, \1 bytes"),
    (r"distance-(\d+): set, then get elsewhere", r"A read on another server right after a write, \1 ms apart"),
    (r"distance-(\d+): set/2x1", r"Two writers on followers \1 ms apart"),
    (r"distance-rates: set/16x1@(\d+)", r"\1 writes a second through followers 1 ms apart"),
    (r"lock-(\d+): .+", r"Servers \1 ms apart"),
    (r"bystander: standalone, list", "A quiet client, while another lists a million children"),
    (r"bystander: standalone, multi", "A quiet client, while another sends a large multi"),
    (r"bystander: standalone, big-gets", "A quiet client, while another pipelines 1 MB reads"),
    (r"bystander: standalone, session", "A quiet client, while a session with a million ephemerals closes"),
    (r"embedded: disk for one row", "An embedded store with one row"),
    (r"embedded: disk before closing, all files", "An open embedded store after the benchmark's writes"),
    (r"embedded: disk afterwards, all files", "A closed embedded store after the benchmark's writes"),
    (r"queries: Open a store and read, (.+)", r"Opening an embedded store of \1"),
    (r"queries: (.+), (\d+ (?:records|values))", r"“\1” in an embedded store of \2"),
    (r"(?:embedded|queries): (.+)", r"Embedded store, \1"),
    (r"[^:]+: (.+)", r"\1"),
]
#: Workloads as `aviary-bench` writes them.
WORKLOADS = {"set/16x8": "writes", "mixed/16x8": "90% reads", "get/16x8": "reads", "create/16x8": "creates"}
RESULTS = {
    "rate": "throughput",
    "p50": "median latency",
    "p99": "p99 latency",
    "p99 get": "p99 of its reads",
    "p99 set": "p99 of its writes",
    "max": "longest wait",
    "CPU each": "CPU time per request",
    "written each": "bytes written per write",
    "written per set": "bytes written per write",
    "disk": "disk use",
    "until 10,000 requests/s": "time to reach 10,000 requests a second",
    "old values": "stale reads",
    "old values, set through the leader": "stale reads after a write through the leader",
    "old values, set through a follower": "stale reads after a write through a follower",
}


def capitalized(text: str) -> str:
    return text if text.startswith("p99") else text[:1].upper() + text[1:]


def describe(part: str, case: str) -> str:
    for workload, words in WORKLOADS.items():
        case = case.replace(workload, words)
    key = f"{part}: {case}"
    text = next(found.expand(words) for pattern, words in CASES if (found := re.fullmatch(pattern, key)))
    return capitalized(re.sub(r"\b\d{4,}\b", lambda digits: f"{int(digits[0]):,}", text))
