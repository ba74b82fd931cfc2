"""Aviary is no less available than ZooKeeper with slow disks, slow links, little CPU, no quorum or refused logins.

Both systems run each condition at the same time, with 18 sessions of 10 s. Disk and link conditions have a second,
loaded run, in which other clients add 500 or more small writes a second. ZooKeeper is Debian's 3.9, or the one in
`--zookeeper-jars`. Each run stores its latest result, with a timeline of the clients' events, in `$DEGRADED_RESULTS`
or `.build/degraded-conditions`. To print the table, run `python -m support.degraded_results` in this folder.
"""

import pytest

from support import degraded_results
from support.degraded_conditions import CONDITIONS, DEMANDED
from support.degraded_trial import run_trials
from support.ensemble import CLASSPATHS, NEWER_JARS
from support.server import ZooKeeper

pytestmark = pytest.mark.campaign


@pytest.fixture
def classpath(request):
    if request.config.getoption("--zookeeper-jars"):
        return ZooKeeper.classpath
    assert NEWER_JARS.exists(), "ZooKeeper 3.9 is missing: Tools/test extended downloads it"
    return CLASSPATHS["3.9"]


RUNS = [
    pytest.param(each, load, id=f"{each.name}-{load}", marks=[pytest.mark.disk] if each.needs_disk else [])
    for each in CONDITIONS
    for load in each.loads
]


@pytest.mark.parametrize(("condition", "load"), RUNS)
def test_aviary_is_no_less_available(condition, load, classpath, tmp_path, report):
    results = run_trials(tmp_path, classpath, condition, is_loaded=load == "loaded")
    degraded_results.save(condition, load, results)
    report(degraded_results.row(condition, {load: results}))
    assert load == "light" or results["aviary"]["load"]["faults"] == []
    assert results["aviary"]["recovered"], "some of Aviary's clients were not served again"
    worse = [name for name in degraded_results.worse_measures(results) if name not in DEMANDED.get(condition.name, {})]
    assert not worse, f"Aviary is worse in {worse}; see the timelines in {degraded_results.FOLDER}"
