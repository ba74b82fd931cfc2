"""ClickHouse itself, inside a Python process. `Tools/test applications` installs it."""

import subprocess
import sys

import pytest

CONFIGURATION = """<clickhouse>
<logger><level>trace</level><log>{folder}/log</log><errorlog>{folder}/errors</errorlog></logger>
<zookeeper><node><host>127.0.0.1</host><port>{port}</port></node>{options}</zookeeper>
<keeper_map_path_prefix>/keeper_map</keeper_map_path_prefix>
<allow_experimental_transactions>1</allow_experimental_transactions>
<user_defined_zookeeper_path>/clickhouse/functions</user_defined_zookeeper_path>
</clickhouse>"""

QUERIES = """
import chdb, sys
connection = chdb.connect(":memory:?config-file=" + sys.argv[1])
cursor = connection.cursor()
for query in sys.stdin:
    try:
        cursor.execute(query)
        print(cursor.fetchall())
    except Exception as error:
        print((str(error)[:1000],))
"""


@pytest.fixture
def ask(server, tmp_path, request, monkeypatch):
    """Runs queries in one ClickHouse process, and returns the result or the error of each."""
    monkeypatch.setenv("PYTHONPATH", f'{request.config.getoption("--applications")}/chdb')
    server.start()
    folder = tmp_path / "clickhouse"
    folder.mkdir()

    def answers(*queries, options=""):
        (folder / "config.xml").write_text(CONFIGURATION.format(folder=folder, port=server.port, options=options))
        run = subprocess.run(
            [sys.executable, "-c", QUERIES, folder / "config.xml"], input="\n".join(queries), text=True,
            capture_output=True, timeout=120, cwd=folder,
        )
        assert run.returncode == 0, run.stderr[-4000:]
        return [line for line in run.stdout.splitlines() if line.startswith("(")]

    return answers


def test_clickhouse(ask, tmp_path):
    queries = [
        ("select generateSerialID('a')", "((0,),)"),
        ("create database d engine=Atomic", "()"),
        ("create table d.map (k String, v UInt32) engine=KeeperMap('/map') primary key k", "()"),
        ("insert into d.map values ('a', 1), ('b', 2)", "()"),
        ("select * from d.map where k in ('a', 'missing')", "(('a', 1),)"),
        ("alter table d.map delete where k = 'a'", "()"),
        ("select * from d.map", "(('b', 2),)"),
        ("drop table d.map sync", "()"),
        ("create table d.r (a Int32) engine=ReplicatedMergeTree('/tables/r', '1') order by a", "()"),
        ("drop table d.r sync", "()"),
        ("create table d.m (a Int32) engine=MergeTree order by a", "()"),
        ("begin transaction", "()"),
        ("insert into d.m values (1)", "()"),
        ("commit", "()"),
        ("create function next as (x) -> x + 1", "()"),
        ("select next(1)", "((2,),)"),
    ]
    assert ask(*(query for query, _ in queries)) == [answer for _, answer in queries]
    log = (tmp_path / "clickhouse/log").read_text()
    assert "Marshalling" not in log
    for flag in ("REMOVE_RECURSIVE", "CREATE_TTL", "CREATE_CONTAINER", "MAX_REQUEST_SIZE"):
        assert f"{flag}: enabled" in log


def test_oversized_writes_keep_the_session_and_large_reads_work(ask):
    session = "select client_id from system.zookeeper_connection"
    insert = "insert into d.map select toString(number), repeat('x', 100000) from numbers({})".format
    *_, before, refused, unsent, _, found, after = ask(
        "create database d engine=Atomic",
        "create table d.map (k String, v String) engine=KeeperMap('/map') primary key k",
        session, insert(20), insert(200), insert(2),
        "select count() from d.map where k in (select toString(number) from numbers(60000))", session,
    )
    assert "Bad arguments" in refused and "exceeds limit 16777216" in unsent
    assert (found, after) == ("((2,),)", before)


def test_protocol_options(ask, server):
    query = "select generateSerialID('a') + 1"
    assert ask(query, options="<use_compression>true</use_compression>") == ["((1,),)"]
    assert "64bit XID" in ask(query, options="<use_xid_64>true</use_xid_64>")[0]
    server.wait_for_output("remove use_xid_64")
