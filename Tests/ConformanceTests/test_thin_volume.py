"""A thin volume shows free space, but fails writes while its pool is exhausted."""

import random
import subprocess
import time

from support.contents import Contents
from support.control import aviaryctl
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.wire import Wire


def test_checkpoints_resume_when_the_pool_has_space_again(tmp_path):
    with SmallDisk(tmp_path / "pool", 400 << 20) as pool, Aviary(tmp_path) as server:
        image = pool.folder / "image"
        volume = tmp_path / "volume"
        volume.mkdir()
        subprocess.run([*pool.wrapper, "mkfs.ext4", "-q", "-O", "^flex_bg,^has_journal", image, "1G"], check=True)
        subprocess.run([*pool.wrapper, "mount", "-o", "loop", image, volume], check=True)
        server.data = volume / "data"
        contents = Contents()
        contents.write(server.start(wrapper=pool.wrapper).port, "kept", 100)
        aviaryctl("snapshot", server.data, wrapper=pool.wrapper)
        with Wire(server.port) as wire:
            wire.connect()
            for number in range(10):
                contents.create(wire, f"/{number}", random.Random(number).randbytes(500_000))
        time.sleep(1)
        filler = pool.fill()
        assert "No space left" in aviaryctl("snapshot", server.data, wrapper=pool.wrapper, status=73)
        wait_until(lambda: server.figure("checkpoint_failures") > 11, 60, "repeated failures", pause=0.5)
        filler.unlink()
        aviaryctl("snapshot", server.data, wrapper=pool.wrapper)
        assert contents.missing(server.port) == []
        assert server.stop() == 0
        subprocess.run([*pool.wrapper, "umount", volume], check=True)
        subprocess.run([*pool.wrapper, "mount", "-o", "loop", image, volume], check=True)
        aviaryctl("verify", server.data, wrapper=pool.wrapper)
