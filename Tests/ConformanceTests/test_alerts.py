"""The shipped alert rules, evaluated by promtool on the metrics of a real server."""

import json
import pathlib
import re
import subprocess

import pytest

from support.server import Aviary, free_port
from test_outages import http

ROOT = pathlib.Path(__file__).parents[2]
RULES = ROOT / "Tools" / "monitoring" / "alerts.yml"


def scrape(server) -> dict[str, str]:
    status, text = http(server.admin_port, "/metrics")
    assert status == 200
    return dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))


def scenario(samples: dict[str, str], firing: list[str], by="alertname, severity", minutes=10) -> dict:
    """Expects exactly the label sets `firing` after `minutes`. A value "a+b" or "a-b" changes by b per minute."""
    series, rules = [], RULES.read_text()
    for key, value in ({"up": "1"} | samples).items():
        name, _, labels = key.rstrip("}").partition("{")
        if name in rules:
            series.append({"series": f'{name}{{job="aviary",instance="one",{labels}}}', "values": f"{value}x{minutes}"})
    query = {
        "expr": f'group by ({by}) (ALERTS{{alertstate="firing"}})',
        "eval_time": f"{minutes}m",
        "exp_samples": [{"labels": labels, "value": 1} for labels in firing],
    }
    return {"interval": "1m", "input_series": series, "promql_expr_test": [query]}


def alert(name: str, severity: str) -> list[str]:
    return [f'{{alertname="Aviary{name}",severity="{severity}"}}']


def evaluate(folder, *scenarios, interval="1m"):
    file = folder / "scenarios.json"
    file.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": interval, "tests": scenarios}))
    run = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, timeout=300)
    assert run.returncode == 0, run.stdout + run.stderr


@pytest.fixture(scope="module")
def healthy(tmp_path_factory):
    with Aviary(tmp_path_factory.mktemp("alerts")) as server:
        server.admin_port = free_port()
        return scrape(server.start(["--admin-port", str(server.admin_port)]))


def test_each_condition_is_documented_and_fires_an_alert_of_its_severity(healthy, tmp_path):
    exported = re.findall(r'health_condition\{condition="(\w+)",severity="(\w+)"\}', " ".join(healthy))
    manual = (ROOT / "docs" / "operating" / "monitoring.md").read_text()
    assert exported and set(exported) == set(re.findall(r"\| `(\w+)` \| (critical|warning) \|", manual))
    scenarios = [scenario(healthy, [])]
    for name, severity in exported:
        labels = f'{{condition="{name}",severity="{severity}"}}'
        if name == "bootstrapping":  # The scrape fails.
            scenarios.append(scenario({"up": "0"}, alert("ServerDown", severity)))
        else:
            scenarios.append(scenario(healthy | {f"health_condition{labels}": "1"}, [labels], by="condition, severity"))
    evaluate(tmp_path, *scenarios)


def test_vanished_targets_and_broken_links(tmp_path):
    evaluate(
        tmp_path,
        scenario({"up": "_"}, alert("TargetsMissing", "critical")),
        scenario({"broken_links": "1"}, alert("LinkBroken", "warning")),
    )


def test_every_alert_has_a_severity():
    for rule in RULES.read_text().split("- alert: ")[1:]:
        assert re.search(r"labels:\s+severity: (critical|warning)\n", rule), rule


def test_trends(tmp_path):
    idle = {"snapshot_slot": "5", "applied_slot": "5", "snapshot_age_seconds": "0+60", "data_dir_free_bytes": "-1"}
    changes = [
        ({}, []),
        ({"applied_slot": "6"}, alert("SnapshotOld", "warning")),
        ({"snapshot_slot": "0", "snapshot_age_seconds": "-1"}, alert("SnapshotOld", "warning")),
        ({"data_dir_free_bytes": "4000-1"}, alert("DiskFilling", "warning")),
        ({"log_dir_free_bytes": "4000-1"}, alert("DiskFilling", "warning")),
        ({"store_repairs": "0+1"}, alert("StoreReplaced", "warning")),
        ({"ready": "0"}, alert("NotReady", "warning")),
    ]
    evaluate(tmp_path, *(scenario(idle | change, firing, minutes=3_000) for change, firing in changes), interval="1h")
