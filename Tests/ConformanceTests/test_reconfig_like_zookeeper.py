"""`reconfig`, asked of Apache ZooKeeper 3.8 and of this project's servers: both are to answer alike."""

import functools
import re

from kazoo.exceptions import  KazooException

from support.clients import kazoo
from support.cluster import Cluster, Replica, free_ports
from support.server import ZooKeeper, wait_until
from test_reconfig import SETTINGS, SUPER
from test_zkcli import run

#: Of so many places in a cluster, the first three have a server that runs. Nobody listens on the ports of the others.
PLACES, RUNNING = 7, 3


def entry(number: int, role: str = "observer", client: str = "127.0.0.1:") -> str:
    """A server as requests and answers have it here, with names for its ports."""
    return f"server.{number}=127.0.0.1:peer{number}:election{number}:{role};{client}client{number}"


class Ours(Replica):
    """A server that each configuration names with all of its ports."""

    election_port = 0

    def server_line(self, reader):
        return self.cluster.with_numbers(entry(self.number, "participant"))


class Theirs(Ours):
    """Apache ZooKeeper, started with the same configuration."""

    def command(self):
        self.program, _, *others = ZooKeeper(self.folder, self.port).command()
        super().command()
        return [self.program, "-Xmx128m", *others]


class Side(Cluster):
    """A cluster of one kind. What differs from cluster to cluster has a name in all that is compared."""

    def __init__(self, folder, kind, settings):
        self.folder = folder
        ports = iter(free_ports(3 * PLACES))
        self.replicas = [
            kind(folder / f"{kind.__name__}-{number}", self, number, next(ports), next(ports), observes=False)
            for number in range(1, PLACES + 1)
        ]
        for replica in self.replicas:
            replica.election_port = next(ports)
            replica.settings |= settings
            replica.named = self.replicas[:RUNNING]

    @functools.cached_property
    def ports(self) -> dict[str, str]:
        found = {}
        for replica in self.replicas:
            found[f"client{replica.number}"] = str(replica.port)
            found[f"peer{replica.number}"] = str(replica.peer_port)
            found[f"election{replica.number}"] = str(replica.election_port)
        return found

    def with_numbers(self, text: str) -> str:
        return re.sub(r"(client|peer|election)\d", lambda name: self.ports[name[0]], text)

    def with_names(self, text: str) -> str:
        names = {port: name for name, port in self.ports.items()}
        return re.sub(r"\b\d{5}\b", lambda port: names.get(port[0], port[0]), text)


def answers(side) -> dict[str, object]:
    """What kazoo and zkCli get, by the name of each question."""
    found = {}

    def plain(text: str) -> str:
        return re.sub(r"version=[0-9a-f]+", "version=V", side.with_names(text))

    def ask(name, client, joining=None, leaving=None, members=None, version=-1):
        joining, members = (text and side.with_numbers(text) for text in (joining, members))
        try:
            data, stat = client.reconfig(joining, leaving, members, version)
            is_zxid = data.decode().endswith(f"version={stat.mzxid:x}")
            found[name] = (plain(data.decode()), is_zxid, stat.version, stat.dataLength == len(data))
        except KazooException as error:
            found[name] = type(error).__name__

    voters = [entry(number, "participant") for number in range(1, PLACES + 1)]
    with kazoo(side[1], auth_data=[SUPER]) as admin, kazoo(side[2]) as anybody:
        events = []
        found["at first"] = plain(anybody.get("/zookeeper/config", watch=events.append)[0].decode())
        wait_until(lambda: ask("not allowed", anybody, entry(4)) or found["not allowed"] == "NoAuthError", 10, "all are there")
        ask("an observer joins", admin, entry(4))
        wait_until(lambda: events, 10, "the watch fires")
        found["event"] = (events[0].type, events[0].path)
        data, stat = anybody.get("/zookeeper/config")
        found["read elsewhere"] = plain(data.decode())
        ask("another version", admin, entry(5), version=stat.mzxid + 1)
        ask("this version", admin, entry(5, client=""), version=stat.mzxid)
        ask("one joins, two leave", admin, entry(6), "4, 5")
        ask("who is not there leaves", admin, leaving="7")
        ask("no client port", admin, "server.7=127.0.0.1:peer7:election7:observer")
        ask("no server", admin, "nonsense")
        ask("no role", admin, entry(7, "king"))
        ask("one would be left", admin, leaving="2,3")
        ask("no quorum", admin, members=",".join([voters[0], *voters[3:6]]))
        ask("a voter that is not there", admin, voters[3])
        ask("all anew", admin, members=",".join(voters[:3]))
    commands = [
        "reconfig -remove 3", f"addauth {' '.join(SUPER)}", f"reconfig -add {entry(4).removeprefix('server.')}", "config",
        "reconfig -v 1 -remove 4", "reconfig -remove 2,3", f"reconfig -members {','.join([voters[0], *voters[3:6]])}",
        "reconfig -remove 4",
    ]  # fmt: skip
    # The number of connection events that zkCli prints before it exits depends on timing.
    lines = [line for line in run(side[1], *map(side.with_numbers, commands)) if not line.startswith(("WATCHER", "WatchedEvent"))]
    found["zkCli"] = [plain(line) for line in lines if line.strip()]
    return found


def on_both(folder, settings, questions):
    found = []
    for kind in (Theirs, Ours):
        with Side(folder, kind, settings | {"initLimit": 12, "syncLimit": 6, "admin.enableServer": "false"}) as side:
            for replica in side.replicas[:RUNNING]:
                replica.launch()
            side.leader(seconds=90)
            found.append(questions(side))
    return found


def test_answers_are_alike(tmp_path):
    theirs, ours = on_both(tmp_path, SETTINGS | {"standaloneEnabled": "true"}, answers)
    assert theirs["no quorum"] == "NewConfigNoQuorumError" and theirs["zkCli"].count("Committed new configuration:") == 2
    # zkCli prints its greeting from two threads.
    assert sorted(ours.pop("zkCli")) == sorted(theirs.pop("zkCli"))
    assert ours == theirs


def test_it_is_off_unless_switched_on(tmp_path):
    theirs, ours = on_both(tmp_path, {}, lambda side: [line for line in run(side[1], "reconfig -remove 3") if "econfig" in line])
    assert ours == theirs != []
