"""The limits on connections that have not authenticated."""

import contextlib

import pytest

from support.wire import Wire


@pytest.mark.parametrize("key", ["aviary.maxUnauthenticated", "aviary.maxUnauthenticatedPerAddress"])
def test_the_limits_on_unauthenticated_connections(server, key):
    server.settings |= {key: 2, "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
    server.start()
    with contextlib.ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(Wire(server.port)).send_frame(bytes(28))
        server.wait_for_output("too many unauthenticated connections", seconds=30)
