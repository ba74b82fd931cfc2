"""One directory under LMDB 0.9 and 1.0 in turn. `Tools/test lmdb` builds the second library."""

import random

from support.clients import kazoo
from support.control import aviaryctl


def test_the_store_holds_tables_of_both_formats(server, request, monkeypatch):
    generator = random.Random(1)
    values = {f"/n{number}": generator.randbytes(generator.choice([0, 100, 2_020, 400_000])) for number in range(300)}
    with kazoo(server.start()) as client:
        for path, value in values.items():
            client.create(path, value)
    assert server.stop() == 0
    for library, written_by in [(request.config.getoption("--lmdb-1"), "LMDB 0.9"), ("", "LMDB 1.0")]:
        monkeypatch.setenv("LD_LIBRARY_PATH", library)
        aviaryctl("verify", server.data)
        with kazoo(server.start()) as client:
            assert {path: client.get(path)[0] for path in values} == values
            values[f"/after {written_by}"] = b"new"
            client.create(f"/after {written_by}", b"new")
        assert server.stop() == 0
        aviaryctl("verify", server.data)
    assert "rebuilt" not in server.output
