"""Settings and metrics whose released name has a standard alias."""

import contextlib

import pytest

from support.server import four_letter_word
from support.wire import Wire


@pytest.mark.parametrize("key", ["aviary.maxUnauthenticated", "aviary.maxUnauthenticatedPerAddress"])
def test_the_limits_on_unauthenticated_connections(server, key):
    server.settings |= {key: 2, "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
    server.start()
    with contextlib.ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(Wire(server.port)).send_frame(bytes(28))
        server.wait_for_output("too many unauthenticated connections", seconds=30)


def test_metrics_have_both_names(server):
    found = dict(line.split("\t") for line in four_letter_word(server.start().port, b"mntr").decode().splitlines())
    assert found["zk_unauthenticated_connections"] == found["zk_strangers"] == "0"
    assert found["zk_health_warning"] == found["zk_maintenance_trouble"] == "none"
