"""Random sequences of requests, played to ZooKeeper and to aviaryd: every reply and every event is the same.

`--sequences 500` for the long run. A difference is shown by the shortest sequence that still has one; `--seed` plays that
sequence again.
"""

import concurrent.futures
import itertools
import random
import time

import pytest

from scenarios.differences import IN_RANDOM_SEQUENCES
from support.cluster import Cluster
from support.differential import without_event_zxid
from support.random_sequences import Generator, Step
from support.sequence_player import Player, remove_all
from support.server import Aviary, Server, ZooKeeper, four_letter_word
from support.shortest import shortest, without_haste

LENGTH = 300
SHRINKING_SECONDS = 120
#: After a minute aviaryd deletes empty containers: before that it is started anew.
LIFE_SECONDS = 45
#: With a checkpoint every few writes: what was written long ago is then read from the store and not from memory.
SETTINGS = {"DigestAuthenticationProvider.superDigest": ZooKeeper.superuser_digest, "snapCount": 30}


class Comparison:
    """A ZooKeeper and the aviaryd, or the replicas, that should answer as it does."""

    def __init__(self, oracle: Server, ours: list[Server]):
        self.oracle, self.ours = oracle, ours
        version = four_letter_word(oracle.port, b"srvr").split(b"version: ")[1]
        self.is_old = version.startswith((b"3.7.", b"3.8."))
        self.differences = IN_RANDOM_SEQUENCES if self.is_old else []
        self.started = time.monotonic()
        self.pool = concurrent.futures.ThreadPoolExecutor(2)
        #: What was wrong with a sequence when it was last played.
        self.problems: dict[tuple[Step, ...], str] = {}

    def differs(self, steps: list[Step]) -> bool:
        problem = self.problem(steps)
        if problem:
            self.problems[tuple(steps)] = problem
        return problem is not None

    def problem(self, steps: list[Step]) -> str | None:
        """Plays a sequence to both, and gives the first line that differs with no reason written down, and those before it."""
        if time.monotonic() - self.started > LIFE_SECONDS:
            self.restart()
        players = [Player([self.oracle] * len(self.ours)), Player(self.ours)]
        plays = [self.pool.submit(player.play, steps) for player in players]
        concurrent.futures.wait(plays)
        for server in self.ours:
            if not server.is_running:
                self.restart()
                remove_all(server)
                return f"{server.name} ended:\n{server.output[-2000:]}"
        theirs, ours = (play.result() for play in plays)
        for index, lines in enumerate(itertools.zip_longest(theirs, ours, fillvalue="(nothing)")):
            their_line, our_line = map(without_event_zxid, lines) if self.is_old else lines
            if their_line != our_line and not any(known.covers(their_line, our_line) for known in self.differences):
                return "\n".join([*theirs[max(index - 12, 0) : index], f"zookeeper: {their_line}", f"aviaryd:   {our_line}"])
        return None

    def restart(self):
        for server in self.ours:
            if server.is_running:
                server.stop()
        for server in self.ours:
            server.launch()
        for server in self.ours:
            server.wait_until_serving()
        self.started = time.monotonic()

    def check(self, seed: int):
        steps = Generator(seed, self.is_old).sequence(LENGTH)
        if not self.differs(steps):
            return
        deadline = time.monotonic() + SHRINKING_SECONDS

        def still_differs(fewer):
            return time.monotonic() < deadline and self.differs(fewer)

        steps = without_haste(shortest(steps, still_differs), still_differs)
        shown = "\n".join(map(str, steps))
        heard = self.problems[tuple(steps)]
        pytest.fail(f"aviaryd differs (--seed {seed} --sequences 1) when\n{shown}\n\nWhat was heard, to the difference:\n{heard}")


@pytest.fixture
def seeds(request, report):
    """As many as were asked for, from the one that was given or from any."""
    first = request.config.getoption("--seed")
    if first is None:
        first = random.SystemRandom().randrange(1 << 32)
    count = request.config.getoption("--sequences")
    report(f"{request.node.name}: {count} sequences from seed {first}")
    return range(first, first + count)


def test_one_server(oracle, tmp_path, seeds):
    with Aviary(tmp_path) as server:
        server.settings |= SETTINGS
        comparison = Comparison(oracle, [server.start()])
        for seed in seeds:
            comparison.check(seed)


def test_cluster_of_one(oracle, tmp_path, seeds):
    with Cluster(tmp_path, 1, settings=SETTINGS) as cluster:
        comparison = Comparison(oracle, [cluster[1].start(["--initialize"])])
        for seed in seeds:
            comparison.check(seed)


def test_three_servers(oracle, tmp_path, seeds):
    """Each client has another server of the cluster."""
    with Cluster(tmp_path, 3, settings=SETTINGS) as cluster:
        comparison = Comparison(oracle, list(cluster.start()))
        for seed in seeds:
            comparison.check(seed)
