"""A client recognizes a SASL refusal, so it stops reconnecting and its session ends."""

from support.digest_login import accept_password, login_flags
from support.expiry import open_session
from support.jute import Writer
from support.recorded_clients import RecordedClients
from support.server import wait_until
from support.wire import Op


def test_a_sasl_refusal_carries_a_null_token(server):
    with open_session(server.start(environment=accept_password(server, "right"))) as wire:
        assert wire.call(Op.SASL, Writer().buffer(b"").bytes).error == 0
        refusal = wire.call(Op.SASL, Writer().buffer(b'username="app",response=0').bytes)
        assert (refusal.error, refusal.rest) == (-115, Writer().buffer(None).bytes)


def test_the_java_client_reports_a_refusal_and_loses_its_lock(server, tmp_path):
    server.start(environment=accept_password(server, "old"))
    with RecordedClients(timeout=6) as clients:
        clients.add_java({"holder": server.hosts}, *login_flags(tmp_path / "client.jaas", "old"))
        wait_until(lambda: clients.history.operation_times("holder", 0), 60, "the client takes the lock")
        assert server.figure("ephemerals_count") == 1
        server.stop()
        server.start(environment=accept_password(server, "new"))
        wait_until(lambda: "refused" in clients.history.states("holder"), 30, "the client reports AuthFailed")
        wait_until(lambda: server.figure("ephemerals_count") == 0, 30, "the lock is released", pause=0.2)
