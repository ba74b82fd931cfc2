"""A misconfigured application must not lock out the valid clients at its address, as behind a gateway."""

import contextlib

from support.wire import Closed, Wire
from test_logins import DIGEST, JAAS, log_in
from test_tls import who


def test_failed_handshakes(server, keys):
    keys.secure(server).start()
    valid, bare = keys.context(keys.app), keys.context()
    for number in range(300):
        assert not who(server, bare)
        assert number % 10 or who(server, valid)
    for number in range(2_000):
        with Wire(server.secure_port) as abandoned:
            abandoned.send(b"\x16")
        assert number % 200 or who(server, valid)


def test_wrong_passwords_and_missing_logins(server, tmp_path):
    (tmp_path / "jaas").write_text(f'Server {{ {DIGEST} user_good="x" user_bad="x"; }};')
    server.settings |= {JAAS: tmp_path / "jaas", "sessionRequireClientSASLAuth": "true"}
    server.start()

    def attempt(user=None, password="x", source=None):
        """Returns None if the server closes the connection without a verdict."""
        with contextlib.suppress(Closed), Wire(server.port, source=source) as wire:
            wire.connect()
            return (log_in(wire, user, password) if user else wire.exists("/")).error == 0

    assert any(attempt("bad", "wrong") is None for _ in range(5_000)), "guessing is not limited"
    assert any(not attempt("bad", "wrong") and attempt("bad") is None for _ in range(50)), "a right guess shows"
    for _ in range(50):
        assert not attempt("bad", "wrong") and not attempt()
        assert attempt("good") and attempt("bad", source="127.0.0.2")
    server.wait_for_output("too many recent authentication failures of this user")
