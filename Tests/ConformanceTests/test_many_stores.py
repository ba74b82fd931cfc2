"""An application's parallel tests open many in-memory stores in one process."""

import subprocess

import pytest

from support.server import Aviary


@pytest.mark.disk
def test_many_stores_open_and_a_lack_of_descriptors_is_named(tmp_path):
    journal, private = tmp_path / "journal", 'mount -t tmpfs -o size=4g tmpfs /dev/shm; exec "$@"'
    program = [Aviary.find().with_name("sample-programs"), "stores", tmp_path / "data", journal, "200"]
    command = ["timeout", "300", "unshare", "--mount", "sh", "-ec", private, "sh", *program]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as process:
        assert process.wait() == 0
    lines = journal.read_text().splitlines()
    refusals = [line for line in lines if "refused" in line]
    assert any("opened 200" in line for line in lines) and refusals
    assert [line for line in refusals if "file limit" not in line or "diskFull" in line or "damaged" in line] == []
