"""Apache's multithreaded C client, loaded into the test's process. It never pings while a request is unanswered."""

import ctypes
import functools
import queue
from ctypes import c_char_p, c_int, c_void_p

STATES = {3: "connected", -112: "expired", -113: "refused"}
Watcher = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_int, c_char_p, c_void_p)
StatCompletion = ctypes.CFUNCTYPE(None, c_int, c_void_p, c_void_p)


@functools.cache
def library() -> ctypes.CDLL:
    loaded = ctypes.CDLL("libzookeeper_mt.so.2")
    loaded.zookeeper_init.restype = c_void_p
    loaded.zoo_set_debug_level(0)
    loaded.zoo_deterministic_conn_order(1)
    return loaded


class CClient:
    """One session, which tries `hosts` in order. `on_state` gets one of `STATES`, or "disconnected"."""

    def __init__(self, hosts: str, timeout: float, on_state):
        #: The error code of each finished write; 0 is success.
        self.results: queue.Queue[int] = queue.Queue()
        self.watcher = Watcher(lambda _handle, _type, state, *_: on_state(STATES.get(state, "disconnected")))
        self.completion = StatCompletion(lambda code, *_: self.results.put(code))
        handle = library().zookeeper_init(hosts.encode(), self.watcher, int(timeout * 1000), None, None, 0)
        assert handle, f"the C client rejects the hosts {hosts}"
        self.handle = c_void_p(handle)

    def submit_write(self, path: str):
        if code := library().zoo_aset(self.handle, path.encode(), b"c", 1, -1, self.completion, None):
            self.results.put(code)

    def add_auth(self, scheme: bytes, credentials: bytes):
        library().zoo_add_auth(self.handle, scheme, credentials, len(credentials), None, None)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        library().zookeeper_close(self.handle)
