"""Compares the manual's reference pages with the binaries, in both directions."""

import functools
import json
import re
import shlex
import socket
import subprocess
import urllib.request

import pytest

from scenarios.differences import DIFFERENCES, IN_RANDOM_SEQUENCES
from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import CHECKOUT, Aviary, four_letter_word, free_port, wait_until

DOCS = CHECKOUT / "docs"
BUILT_IN_OPTIONS = {"--help", "-h", "--version"}


def sections(page: str) -> dict[str, str]:
    """The text of a reference page, by second-level heading."""
    parts = re.split(r"^## (.+)\n", (DOCS / "reference" / f"{page}.md").read_text(), flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def rows(*texts: str) -> list[list[str]]:
    """The cells of every table row."""
    lines = [line for text in texts for line in text.splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def code(text: str) -> list[str]:
    return re.findall(r"`([^`]+)`", text)


def names(*texts: str) -> set[str]:
    """The code spans in the first column of every table."""
    return {name for row in rows(*texts) for name in code(row[0])}


def run(program: str, *arguments: str) -> subprocess.CompletedProcess:
    command = [Aviary.find().with_name(program), *arguments]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)


def http(port: int, path: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
        return response.read().decode()


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        yield own


# Configuration


def documented_keys() -> set[str]:
    return names(*sections("configuration").values())


def known_keys(server) -> tuple[set[str], tuple[str, ...]]:
    """The keys, and the prefixes of the key families, that the warning about an unknown key lists."""
    server.settings["noSuchKey"] = 1
    server.start().stop()
    del server.settings["noSuchKey"]
    listed = re.search(r"known keys: (.+)", server.output)[1].split(", ")
    return {key for key in listed if "*" not in key}, tuple(key[:-1] for key in listed if key.endswith("*"))


@pytest.mark.smoke
def test_configuration_keys(server):
    keys, families = known_keys(server)
    documented = documented_keys()
    assert keys - documented == set(), "not documented"
    assert [family for family in families if not any(key.startswith(family) for key in documented)] == []
    assert {key for key in documented - keys if not key.startswith(families)} == set(), "not known to aviaryd"


def test_documented_members_of_key_families_are_read(server, keys, tmp_path):
    """The server lists only `ssl.*` and the like, but warns about each such key that it does not read."""
    exact, _ = known_keys(server)
    jaas = tmp_path / "jaas.conf"
    jaas.write_text('Server { DigestLoginModule required user_app="secret"; };\n')
    # These two rows are patterns, not keys that a file could contain.
    members = documented_keys() - exact - {"server.N", "aviary.group.NAME"}
    # An empty value selects the default. The TLS, HTTPS and SASL keys are read only when those are enabled.
    server.settings |= dict.fromkeys(members, "") | {
        "sslQuorum": "true",
        "java.security.auth.login.config": jaas,
        "superUser.N": "app",
        "authProvider.N": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        "metricsProvider.className": "PrometheusMetricsProvider",
        "metricsProvider.httpHost": "127.0.0.1",
        "metricsProvider.httpsPort": 0,
        "ssl.noSuchKey": "",
    }
    before = len(server.output)
    keys.secure(server).start()
    output = re.sub(r"known keys: .+", "", server.output[before:])
    warned = set(re.findall(r"[\w.]*\w", " ".join(re.findall(r" warning .*", output))))
    assert warned & (members | {"authProvider.N", "ssl.noSuchKey"}) == {"ssl.noSuchKey"}


def test_configuration_defaults(server):
    server.settings = {}
    server.start()
    actual = dict(line.split("=", 1) for line in four_letter_word(server.port, b"conf").decode().splitlines())
    documented = {key: row[1] for row in rows(*sections("configuration").values()) for key in code(row[0])}
    for key in ("tickTime", "maxClientCnxns", "clientPortListenBacklog", "jute.maxbuffer"):
        assert documented[key] == actual[key], key
    words = names(sections("admin-commands")["Four-letter words"])
    enabled = {word for word in words if b"whitelist" not in four_letter_word(server.port, word.encode())}
    assert enabled == set(documented["4lw.commands.whitelist"].strip("`").split(","))


# Metrics and admin commands


def monitored(server) -> set[str]:
    found = re.findall(r"^zk_(?:jobs_)?(\w+)\t", four_letter_word(server.port, b"mntr").decode(), re.MULTILINE)
    return {re.sub(r"^condition_\w+", "condition_NAME", name) for name in found}


@pytest.mark.smoke
def test_metrics(keys, tmp_path):
    """Some metrics exist only on a leader, with TLS, with a quota, or while the server is not ready."""
    with Cluster(tmp_path, 2) as cluster:
        ports = {}
        for replica in cluster:
            ports[replica.number] = free_port()
            keys.secure(replica, {"admin.enableServer": "true", "admin.serverPort": ports[replica.number]})
        leader = cluster.start().leader()
        with kazoo(leader) as client:
            client.create("/jobs")
            client.create("/zookeeper/quota/jobs/zookeeper_limits", b"count=5,bytes=-1", makepath=True)
            client.create("/zookeeper/quota/jobs/zookeeper_stats")
        found = monitored(leader)
        exported = re.findall(r"^# TYPE (\w+) (\w+)$", http(ports[leader.number], "/metrics"), re.MULTILINE)
        cluster.followers()[0].kill()
        wait_until(lambda: "not_ready_detail" in monitored(leader), 30, "the server reports the lost quorum")
        found |= monitored(leader)
    page = sections("metrics")
    prometheus_only = names(page.pop("Prometheus only"))
    assert names(*page.values()) == found
    assert prometheus_only == {f"cnt_{name}" if kind == "summary" else name for name, kind in exported} - found


def test_admin_commands(server):
    page = sections("admin-commands")
    port = free_port()
    server.settings["aviary.showZnodes"] = "true"
    server.start(["--admin-port", str(port)])
    assert names(page["HTTP commands"]) == set(re.findall(r'href="/commands/(\w+)"', http(port, "/commands")))
    for path in names(page["Other HTTP endpoints"]):
        assert http(port, path.replace("PATH", "/"))
    refusal = run("aviaryd", "--data-dir", str(server.data), "--four-letter-words", "?").stderr
    assert names(page["Four-letter words"]) == set(re.search(r"\w{4}(, \w{4}\b)+", refusal)[0].split(", "))


# Command line


@functools.cache
def commands(program: str) -> dict[str, dict[str, str]]:
    """Every runnable command in the program's help. Each spelling of an option maps to its preferred one."""

    def spell(name: dict) -> str:
        return ("--" if name["kind"] == "long" else "-") + name["name"]

    def walk(command: dict, parents: list[str]):
        path = [*parents, command["commandName"]]
        children = [child for child in command.get("subcommands", []) if child["commandName"] != "help"]
        children = [child for child in children if child["shouldDisplay"]]
        for child in children:
            yield from walk(child, path)
        if not children:
            shown = [argument for argument in command["arguments"] if argument["shouldDisplay"]]
            options = {spell(name): spell(each["preferredName"]) for each in shown for name in each.get("names", [])}
            yield " ".join(path), {name: options[name] for name in options.keys() - BUILT_IN_OPTIONS}

    return dict(walk(json.loads(run(program, "--experimental-dump-help").stdout)["command"], []))


def explained_options(section: str) -> set[str]:
    return {name.split()[0] for name in names(section) if name.startswith("-")}


@pytest.mark.smoke
def test_aviaryd_options():
    assert explained_options(sections("command-line")["aviaryd"]) == set(commands("aviaryd")["aviaryd"])


@pytest.mark.smoke
def test_aviaryctl_commands_and_options():
    actual = commands("aviaryctl")
    page = sections("command-line")
    del page["aviaryd"]
    documented = {}
    for heading, section in page.items():
        listed = {
            re.match(r"[a-z -]+", usage)[0].strip(): set(code(row[2]))
            for row in rows(section)
            for usage in code(row[0])
            if usage.startswith("aviaryctl ")
        }
        documented |= listed
        assert explained_options(section) == {name for command in listed for name in actual[command]}, heading
    assert documented == {command: set(options.values()) for command, options in actual.items()}


@pytest.mark.smoke
def test_examples_use_existing_commands_and_options():
    actual = commands("aviaryd") | commands("aviaryctl")
    actual["aviaryctl snapshot"] = actual["aviaryctl snapshot create"]
    examples = [
        (page.name, line)
        for page in DOCS.rglob("*.md")
        for block in re.findall(r"```sh\n(.*?)```", page.read_text(), re.DOTALL)
        for line in re.findall(r"(?:^ *|\| |\$\()(aviary(?:d|ctl) [^|)\n]+)", block.replace("\\\n", ""), re.MULTILINE)
    ]
    assert len(examples) > 40
    for page, line in examples:
        words = shlex.split(line, comments=True)
        command = next((name for count in (3, 2, 1) if (name := " ".join(words[:count])) in actual), None)
        assert command, f"{page}: {line}"
        assert {word for word in words if re.match(r"--?\w", word)} <= set(actual[command]), f"{page}: {line}"


# Exit codes


def documented_codes(program: str) -> set[int]:
    return {int(row[0]) for row in rows(sections("exit-codes")[program]) if row[0].isdigit()}


@pytest.mark.parametrize("program", ["aviaryd", "aviaryctl"])
def test_exit_codes_match_the_help(program):
    paragraph = re.search(r"Exit status:(.+?)\n\n", run(program, "--help").stdout, re.DOTALL)[1]
    assert documented_codes(program) == {int(number) for number in re.findall(r"\b\d+\b", paragraph)}


def test_exit_codes_are_returned(server):
    """Provokes every code but 74, which needs a failing disk or a lossy repair."""
    server.start()
    aviaryctl("create", "/a", "--server", server.hosts, status=0)
    aviaryctl("create", "/a", "--server", server.hosts, status=1)
    aviaryctl("no-such-command", status=64)
    aviaryctl("get", "/missing", "--server", server.hosts, status=66)
    for command in ("inspect", "verify", "repair"):
        aviaryctl(command, server.data, status=73)
    assert run("aviaryd", "--data-dir", str(server.data), "--client-port", "0").returncode == 73
    assert server.stop() == 0
    aviaryctl("status", server.data, status=69)
    server.refuse(["--no-such-option"], status=64)
    with socket.create_server(("127.0.0.1", server.port)):
        server.refuse(status=69)
    for identity in server.data.glob("identity*"):
        identity.write_text("corrupt")
    server.refuse(status=65)
    aviaryctl("verify", server.data, status=65)
    server.settings["tickTime"] = "soon"
    server.refuse(status=78)
    assert documented_codes("aviaryd") == {0, 64, 65, 69, 73, 74, 78}
    assert documented_codes("aviaryctl") == {0, 1, 64, 65, 66, 69, 73, 74}


# Compatibility


def test_every_tested_difference_from_zookeeper_is_listed():
    page = (DOCS / "reference" / "zookeeper-compatibility.md").read_text()
    scenarios = {difference.scenario for difference in DIFFERENCES + IN_RANDOM_SEQUENCES}
    assert set(re.findall(r"<!-- (\w+) -->", page)) == scenarios


# README


def test_the_readme_images_exist() -> None:
    """The lint reads only text files, so it cannot check a link to a PNG."""
    images = re.findall(r'<img src="([^"]+)"', (CHECKOUT / "README.md").read_text())
    assert images and all((CHECKOUT / image).is_file() for image in images)
