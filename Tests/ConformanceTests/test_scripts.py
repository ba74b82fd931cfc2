"""The control flow of Tools/test, in a copy whose parts only record that they ran."""

import os
import shutil
import subprocess

import pytest

from support.server import CHECKOUT

pytestmark = pytest.mark.smoke

PARTS = """
build() { :; }
build_programs() { :; }
swift() { :; }
for part in first_tier extended_tier campaigns variants benchmarks applications chart explore upgrade with_lmdb_1 \\
    sanitizers; do
    eval "$part() { echo ran $part; in_background check $part [ $part != '$FAILING' ]; wait; }"
done
"""


def test_the_full_tier_resumes_until_a_source_changes_or_a_part_fails(tmp_path):
    def run(*arguments, failing=""):
        environment = os.environ | {"FAILING": failing}
        done = subprocess.run([tmp_path / "Tools/test", *arguments], env=environment, capture_output=True, text=True)
        assert done.returncode == (1 if failing else 0), done.stdout + done.stderr
        return [line.removeprefix("ran ") for line in done.stdout.splitlines() if line.startswith("ran ")]

    shutil.copytree(CHECKOUT / "Tools/testing", tmp_path / "Tools/testing")
    for script in ("test", "prepare.sh"):
        shutil.copy(CHECKOUT / "Tools" / script, tmp_path / "Tools")
    (tmp_path / ".build").mkdir()
    # This file is sourced last.
    (tmp_path / "Tools/testing/chart.sh").write_text(PARTS)
    parts = run("full", failing="chart")
    assert (parts[0], parts[-1]) == ("first_tier", "sanitizers")
    assert run("full") == ["chart"]
    assert run("full") == []
    run("explore", failing="explore")
    assert run("full") == ["explore"]
    assert run("full", "--restart") == parts
    (tmp_path / "README.md").write_text("changed")
    assert run("full") == parts
