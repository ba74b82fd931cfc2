"""kazoo clients as the tests want them: quick to connect, quick to give up, always closed."""

import contextlib
import itertools
import threading

from kazoo.client import KazooClient

from .server import TLS_PORTS, Server

_ordinals = itertools.count(1)


@contextlib.contextmanager
def kazoo(server: Server, timeout: float = 10.0, **options):
    """A started client; it is stopped and closed at the end, if it was not before."""
    if TLS_PORTS and server.port in TLS_PORTS:
        options = TLS_PORTS[server.port].for_kazoo() | options
    client = KazooClient(timeout=timeout, **{"hosts": server.hosts} | options)
    announced = threading.Event()
    client.add_listener(lambda _: announced.set())
    client.start(timeout=15)
    try:
        # `start` can return before kazoo announces CONNECTED, which a test's listener would take for a reconnect.
        assert announced.wait(15)
        yield client
    finally:
        client.stop()
        client.close()


def fresh_path(name: str) -> str:
    """A path that no other test of this run uses."""
    return f"/{name}-{next(_ordinals)}"
