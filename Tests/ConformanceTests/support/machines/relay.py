"""Runs a command, and holds back its input at one step of `aviaryctl migrate`.

Arguments: a folder, the step, and the command. The relay creates `reached` in the folder, and waits for `action`.
"""

import os
import pathlib
import select
import subprocess
import sys
import threading
import time


def relay(folder, step, process):
    # ssh makes the socket that it shares with this process non-blocking.
    while select.select([0], [], []) and (data := os.read(0, 1 << 16)):
        if f"\nstep {step}\n".encode() in data and not (folder / "reached").exists():
            (folder / "reached").touch()
            end = time.monotonic() + 60
            while not (folder / "action").exists() and time.monotonic() < end:
                time.sleep(0.01)
            action = (folder / "action").read_text()
            if action == "fail":
                os.write(1, b"aviary-control 1\nfailure the test fails this step\n\n")
                continue
            if action == "drop":
                break
        process.stdin.write(data)
        process.stdin.flush()
    process.stdin.close()


if __name__ == "__main__":
    child = subprocess.Popen(sys.argv[3:], stdin=subprocess.PIPE)
    threading.Thread(target=relay, args=(pathlib.Path(sys.argv[1]), sys.argv[2], child), daemon=True).start()
    os._exit(child.wait())
