"""`aviary-bench curves`, at a tiny size. No speed is required."""

import signal

import pytest

from support.bench import figures, run_bench, started
from support.server import Aviary

pytestmark = pytest.mark.benchmark


def curves(options):
    return f"curves --servers aviaryd,other={Aviary.executable} --rounds 1 --seconds 0.2 --warm-up-seconds 0 {options}"


def test_the_delays_of_a_point_reach_running_servers(tmp_path):
    line = curves("--dimensions sync-time,round-trip --report report")
    document = run_bench(tmp_path, line, "--point", "0 ms", "--point", "100 ms")
    latencies = figures(document, "p50")
    for dimension in ("Added sync time", "Round trip between servers"):
        assert latencies[f"{dimension}: 100 ms", "other"] >= 100e6 > latencies[f"{dimension}: 0 ms", "other"]
    page = (tmp_path / "report/index.html").read_text()
    assert page.index("Worst ratio for ") < page.index("<figure>") and page.count("<figure>") == 2


@pytest.mark.parametrize(("options", "resumes"), [("", True), (" --aviaryd-argument --allow-root", False)])
def test_an_interrupted_sweep_resumes_with_the_same_options(tmp_path, options, resumes):
    line = curves("--dimensions get-size")
    with started(tmp_path, line) as process:
        assert any("point 3/6" in text for text in process.stderr)
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)
    (finished,) = tmp_path.glob(".aviary-bench/*")
    # A full disk has cut off the second point.
    finished.write_bytes(finished.read_bytes()[:-100])
    with started(tmp_path, line + options) as process:
        output, progress = process.communicate(timeout=240)
    assert process.returncode == 0, progress
    assert ("point 1/6" not in progress) == resumes == ("resuming after" in progress)
    assert ("not resuming from" in progress) != resumes
    assert "Size of a get: 10 B" in output and "Size of a get: 1 MB" in output
    assert len(list(tmp_path.glob(".aviary-bench/*"))) == (0 if resumes else 1)


@pytest.mark.parametrize(
    ("options", "remedy"),
    [("--dimensions size", "set-size"), ("--dimensions writers --point 7", "'128'"), ("--servers aviaryd", "two")],
)
def test_a_wrong_selection_names_the_choices(tmp_path, options, remedy):
    assert remedy in run_bench(tmp_path, f"curves {options}", status=64)


def test_a_server_cannot_have_the_name_of_the_ratios(tmp_path):
    assert "rename" in run_bench(tmp_path, f"curves --servers aviaryd,advantage={Aviary.executable}", status=1)
