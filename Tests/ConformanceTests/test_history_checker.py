"""The checker of cluster histories can fail, and explains why."""

import pytest

from support.cluster_history import History


def create(path, zxid):
    result = {"czxid": zxid, "mzxid": zxid, "version": 0}
    times = {"i": zxid, "r": zxid + 0.5}
    return {"k": "create", "keys": [path], "c": "a", "o": "done", "x": zxid, "data": path, "result": result} | times


@pytest.mark.parametrize(("later", "limit"), [([], "the end"), ([create("/later", 3)], "below 0x3")])
def test_a_lost_write_is_reported(later, limit):
    history = History([], [])
    read = {"k": "synced read", "keys": ["/lost"], "c": "b", "i": 2, "r": 2.5, "o": "no node", "x": 1}
    for record in (create("/lost", 1), read, *later):
        history.take(record)
    (problem,) = history.check()
    assert f"from 0x1 to {limit}" in problem and "/lost" in problem
