"""kazoo's lock on real servers, under stalls, flapping links, partitions, pauses and leadership transfers.

Safety: a holder is disconnected before another client gets its lock.
Liveness: the lock of a silent holder is released within the bound of its session timeout. Only an election after a
failure restarts that timeout.
"""

import contextlib
import dataclasses
import random
import threading
import time

import pytest
from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException

from support.cluster import Replica
from support.expiry import expiry_bound, transfer_leadership
from support.links import Link, LinkedCluster

FAULT_SECONDS = 14
#: The session timeouts of each server's holders, and of its holder that falls silent.
TIMEOUTS, SILENT_TIMEOUT = (4, 6, 12, 12, 12), 6
#: A disconnection that the expiry itself causes is no warning, although it can arrive just before the takeover.
WARNING_SECONDS = 0.1
#: For the commit of an expiry, the rival's requests, and scheduling.
TAKEOVER_SECONDS = 1.0
RETRY = {"max_tries": -1, "delay": 0.1, "max_delay": 0.5}


def connect(stack: contextlib.ExitStack, port: int, timeout: float) -> KazooClient:
    client = KazooClient(f"127.0.0.1:{port}", timeout=timeout, connection_retry=RETRY, command_retry=RETRY)
    stack.callback(client.close)
    stack.callback(client.stop)
    client.start(timeout=30)
    return client


class Holder:
    """A client that holds a lock and only pings, while rivals wait for that lock."""

    def __init__(self, stack, path: str, host: Replica, timeout: float, rivals: list, falls_silent: bool = False):
        self.path, self.host, self.timeout = path, host, timeout
        self.link = Link(host.port) if falls_silent else None
        self.states: list[tuple[float, str]] = []
        self.takeovers: list[float] = []
        self.is_taken = threading.Event()
        client = connect(stack, (self.link or host).port, timeout)
        if self.link:
            stack.callback(self.link.close)
        assert client.Lock(path).acquire(timeout=30)
        client.add_listener(lambda state: self.states.append((time.monotonic(), state)))
        for rival in rivals:
            lock = rival.Lock(path)
            stack.callback(lock.cancel)
            threading.Thread(target=self._contend, args=(lock,), daemon=True).start()

    def _contend(self, lock):
        with contextlib.suppress(KazooException), lock:
            self.takeovers.append(time.monotonic())
            self.is_taken.set()

    def believed_until(self) -> float:
        """The last time at which the client was connected with the session that took the lock."""
        until, is_connected = 0.0, True
        for moment, state in list(self.states):
            if is_connected:
                until = moment
            is_connected = state == KazooState.CONNECTED
            if state == KazooState.LOST:
                break
        return time.monotonic() if is_connected else until

    def __str__(self):
        return f"the holder of {self.path} ({self.timeout} s, {self.host.name})"


@dataclasses.dataclass
class Fault:
    """One fault, which lasts for about `FAULT_SECONDS`."""

    cluster: LinkedCluster
    target: Replica
    choices: random.Random
    #: The longest that the fault has delayed a message of the target.
    delay: float = 0.0

    def _repeat(self):
        end = time.monotonic() + FAULT_SECONDS
        while time.monotonic() < end:
            yield

    def _hold(self, seconds: float):
        self.delay = max(self.delay, seconds)
        time.sleep(seconds)

    def stall(self):
        for _ in self._repeat():
            self.cluster.stall(self.target)
            self._hold(self.choices.uniform(3, 8))
            self.cluster.heal()
            time.sleep(self.choices.uniform(0.5, 2))

    def flap(self):
        """Each stall is shorter than the staleness bound of the longest sessions."""
        for _ in self._repeat():
            self.cluster.stall(self.target)
            self._hold(self.choices.uniform(3, 3.4))
            self.cluster.heal()
            time.sleep(self.choices.uniform(0.3, 0.5))

    def partition(self):
        self.cluster.cut(self.target)
        time.sleep(FAULT_SECONDS)
        self.cluster.heal()

    def pause(self):
        """As on a suspended machine, the peers' messages arrive a moment after the server resumes."""
        self.cluster.stall(self.target)
        self.target.pause()
        self._hold(FAULT_SECONDS)
        self.target.resume()
        time.sleep(self.choices.uniform(0.1, 0.5))
        self.cluster.heal()

    def transfer(self):
        for _ in self._repeat():
            transfer_leadership(self.cluster, self.choices.choice(self.cluster.followers()))
            time.sleep(self.choices.choice([0, 0.3, 1, 2]))


FAULTS = [
    *((kind, role) for kind in ("stall", "flap", "partition", "pause") for role in ("leader", "follower")),
    ("transfer", "leader"),
]


@contextlib.contextmanager
def elections_seen_by(witness: Replica):
    """Collects the times at which a server that the fault spares saw a new leader."""
    times, stopping = [], threading.Event()

    def poll(count):
        while not stopping.wait(0.1):
            if (latest := witness.figure("leader_changes")) != count:
                count = latest
                times.append(time.monotonic())

    thread = threading.Thread(target=poll, args=(witness.figure("leader_changes"),), daemon=True)
    thread.start()
    try:
        yield times
    finally:
        stopping.set()
        thread.join()


def safety_violations(holders: list[Holder]) -> list[str]:
    overlaps = {holder: holder.believed_until() - min(holder.takeovers) for holder in holders if holder.takeovers}
    return [
        f"safety: {holder} was still connected {overlap:+.2f} s from the moment that a rival got its lock"
        for holder, overlap in overlaps.items()
        if overlap > -WARNING_SECONDS
    ]


def liveness_violations(holders: list[Holder], silent_since: float, elections: list[float], fault: Fault) -> list[str]:
    found = []
    for holder in holders:
        released = min(holder.takeovers, default=time.monotonic())
        # A report that is delayed on its way to the leader makes the contact look later.
        start = silent_since + (fault.delay if holder.host is fault.target else 0)
        allowed = expiry_bound(holder.timeout) + TAKEOVER_SECONDS
        for election in elections:
            if election < start + allowed:
                start = max(start, election)
        if released > start + allowed:
            found.append(f"liveness: {holder} kept its lock for {released - silent_since:.1f} s of silence")
    return found


def run_fault(cluster: LinkedCluster, kind: str, role: str, choices: random.Random, report) -> list[str]:
    name = f"{kind}-{role}"
    target = cluster.leader() if role == "leader" else choices.choice(cluster.followers())
    fault = Fault(cluster, target, choices)
    with contextlib.ExitStack() as stack:
        # A rival on the target would learn late that it has the lock.
        rivals = [connect(stack, replica.port, 40) for replica in cluster if replica is not target]
        holders = []
        for number, timeout in enumerate(TIMEOUTS):
            holders += [Holder(stack, f"/{name}/{host.number}-{number}", host, timeout, rivals) for host in cluster]
            # Spreads the pings over time.
            time.sleep(choices.uniform(0, 0.8))
        silent = [Holder(stack, f"/{name}/{host.number}", host, SILENT_TIMEOUT, rivals, True) for host in cluster]
        with elections_seen_by(cluster[target.number % len(cluster) + 1]) as elections:
            for holder in silent:
                holder.link.stall()
            silent_since = time.monotonic()
            getattr(fault, kind)()
            cluster.leader(30)
            for holder in silent:
                holder.is_taken.wait(2 * expiry_bound(holder.timeout))
        # A change of leader commits any expiry that the target has accepted alone.
        transfer_leadership(cluster)
        time.sleep(1)
        found = safety_violations(holders + silent)
        found += liveness_violations(silent, silent_since, [] if kind == "transfer" else elections, fault)
        releases = ", ".join(f"{min(each.takeovers) - silent_since:.1f}" for each in silent if each.takeovers)
        report(
            f"locks, {name}: {len(elections)} leader changes; {sum(bool(each.takeovers) for each in holders)} of"
            f" {len(holders)} locks taken over; silent holders' locks released after {releases} s"
        )
    return [f"{name}: {violation}" for violation in found]


@pytest.mark.campaign
@pytest.mark.alone
def test_a_lock_has_one_holder_and_a_silent_holder_loses_it(tmp_path, request, report):
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    report(f"locks: seed {seed}")
    violations = []
    with LinkedCluster(tmp_path, 3) as cluster:
        cluster.start()
        for kind, role in random.Random(seed).sample(FAULTS, len(FAULTS)):
            violations += run_fault(cluster, kind, role, random.Random(f"{seed} {kind} {role}"), report)
        cluster.check_no_crash()
    assert not violations, "\n".join([f"seed {seed}", *violations])
