"""Stands in for the container runtime. The image is this machine's /usr, and the programs of the Containerfile."""

import contextlib
import os
import re
import shutil
import signal
import subprocess

from ..server import CHECKOUT, ENDS_WITH_THE_TESTS, Aviary, wait_until
from .control_plane import API_SERVICE
from .pod_network import GATEWAY

UNITS = {"": 1, "m": 0.001, "Mi": 2**20, "Gi": 2**30}


def quantity(text):
    number, unit = re.fullmatch(r"(\d+)(\w*)", text).groups()
    return int(number) * UNITS[unit]


def image(folder):
    """Returns the options of bwrap that mount it."""
    (folder / "etc").mkdir(parents=True)
    (folder / "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\nsearch cluster.local\noptions ndots:5\n")
    (folder / "etc/hosts").write_text("127.0.0.1 localhost\n")
    shutil.copytree("/etc/alternatives", folder / "etc/alternatives", symlinks=True)
    files = {path: path for path in ("/usr", "/bin", "/lib", "/lib64") if os.path.exists(path)}
    files["/etc"] = folder / "etc"
    recipe = (CHECKOUT / "Tools/package/Containerfile").read_text()
    for source, name in re.findall(r"^COPY (\S+) /usr/bin/(\S+)$", recipe, re.M):
        files[f"/image/{name}"] = shutil.copy(CHECKOUT / source, folder)
    for name in ("aviaryd", "aviaryctl"):
        program = files[f"/image/{name}"] = Aviary.find().with_name(name)
        libraries = subprocess.check_output(["ldd", program], text=True)
        files |= {path: path for path in re.findall(r"=> (/(?!usr/|lib)\S+)", libraries)}
    return [word for target, source in files.items() for word in mount(source, target, is_read_only=True)]


def mount(source, target, is_read_only):
    return ["--dir", os.path.dirname(target), "--ro-bind" if is_read_only else "--bind", str(source), target]


def child_of(pid):
    command = ["pgrep", "--parent", str(pid)]
    return int(wait_until(lambda: subprocess.run(command, capture_output=True).stdout, 60, "the container starts"))


class Container:
    """One run of a pod's container, with its own mount and process namespaces."""

    def __init__(self, pod, folder, mounts, interface, log):
        (spec,), user = pod["spec"]["containers"], pod["spec"]["securityContext"]
        variables = {"PATH": "/image:/usr/bin", "KUBERNETES_SERVICE_HOST": API_SERVICE, "KUBERNETES_SERVICE_PORT": 443}
        for entry in spec.get("env", []):
            field = entry.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[entry["name"]] = pod["metadata"][field.removeprefix("metadata.")] if field else entry["value"]
        confined = ["setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}"]
        confined += [f"--groups={user['fsGroup']}", "--no-new-privs", "--bounding-set=-all", "--inh-caps=-all"]
        confined += ["env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        options = [*mounts, *mount(self.limits(spec, folder), "/sys/fs/cgroup", is_read_only=True)]
        options += ["--unshare-pid", "--as-pid-1", "--proc", "/proc", "--dev", "/dev", "--chdir", "/"]
        if spec["securityContext"]["readOnlyRootFilesystem"]:
            options += ["--remount-ro", "/"]
        # The outer process namespace ends the container with the tests. bwrap cannot signal another user's process.
        command = [*ENDS_WITH_THE_TESTS, *interface.wrapper, "unshare", "--pid", "--mount-proc", "--kill-child"]
        command += ["bwrap", *options, *confined, *spec["command"], *spec.get("args", [])]
        with open(log, "a") as output:
            os.chown(log, user["runAsUser"], -1)
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.pid = child_of(child_of(self.process.pid))
        #: Runs the command that follows it inside the container.
        self.wrapper = ["nsenter", f"--target={self.pid}", "--mount", "--pid", "--net", "--root", "--wd", *confined]
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            wait_until(lambda: not self.is_running or os.stat(f"/proc/{self.pid}").st_uid, 60, "the mounts are ready")

    @staticmethod
    def limits(spec, folder):
        """The cgroup files that show the limits. Nothing enforces them."""
        limits, folder = spec["resources"].get("limits", {}), folder / "cgroup"
        folder.mkdir(exist_ok=True)
        quota = round(quantity(limits["cpu"]) * 100_000) if "cpu" in limits else "max"
        (folder / "cpu.max").write_text(f"{quota} 100000\n")
        (folder / "memory.max").write_text(f"{quantity(limits['memory']) if 'memory' in limits else 'max'}\n")
        return folder

    @property
    def is_running(self):
        return self.process.poll() is None

    def signal(self, number):
        if self.is_running:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self):
        self.signal(signal.SIGKILL)
        self.process.wait()
