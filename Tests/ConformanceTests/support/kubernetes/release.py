"""The chart's release `aviary`, as an operator and its clients see it."""

import contextlib
import itertools
import json
import os
import re
import subprocess
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss

from ..server import CHECKOUT, wait_until
from .pod import http_get

CHART = "Tools/package/chart"
#: `kubectl exec` needs a real kubelet, so it enters the container directly.
KUBECTL = """#!/bin/bash
if [ "$1" != exec ]; then exec PROGRAMS/kubectl "$@"
elif [ "$2" = -i ]; then exec sh "$HOME/$3.exec" "${@:5}"
else exec sh "$HOME/$2.exec" "${@:4}" </dev/null
fi
"""


class Release:
    def __init__(self, nodes):
        self.nodes, self.folder = nodes, nodes.folder
        (self.folder / "Tools").symlink_to(CHECKOUT / "Tools")
        kubectl = self.folder / "bin/kubectl"
        kubectl.parent.mkdir()
        kubectl.write_text(KUBECTL.replace("PROGRAMS", str(nodes.plane.programs)))
        kubectl.chmod(0o755)
        self.environment = {
            "PATH": f"{kubectl.parent}:{nodes.plane.programs}:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "KUBECONFIG": str(nodes.plane.kubeconfig(nodes.namespace)),
        }

    def attempt(self, script):
        command = ["timeout", "600", "bash", "-c", "set -euo pipefail\n" + script]
        return subprocess.run(command, cwd=self.folder, env=self.environment, input="", capture_output=True, text=True)

    def shell(self, script):
        run = self.attempt(script)
        assert run.returncode == 0, f"{script}\n{run.stdout}{run.stderr}\n{self.logs()}"
        return run.stdout

    def refusal(self, script):
        run = self.attempt(script)
        assert run.returncode != 0, f"{script}\n{run.stdout}"
        return run.stderr

    def helm(self, options=""):
        self.shell(f"helm upgrade --install aviary {CHART} --reuse-values {options}")

    def logs(self):
        return "\n".join(f"--- {log.name}\n{log.read_text()[-2000:]}" for log in sorted(self.folder.glob("*.log")))

    def wait(self, condition, what):
        try:
            result = wait_until(lambda: self.nodes.errors or condition(), 180, what, pause=0.3)
            assert not self.nodes.errors, self.nodes.errors[0]
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{self.logs()}") from None
        return result

    @contextlib.contextmanager
    def logging(self, text, *ordinals):
        """Waits after the block until these pods have logged the text again."""

        def counts():
            logs = (self.folder / f"aviary-{ordinal}.log" for ordinal in ordinals)
            return [log.read_text().count(text) if log.exists() else 0 for log in logs]

        before = counts()
        yield
        self.wait(lambda: all(map(int.__gt__, counts(), before)), f"pods {ordinals} log {text!r}")

    def servers(self):
        return self.nodes.call("GET", "pods?labelSelector=app.kubernetes.io/component=server")["items"]

    def get(self, ordinal, path, port=8080):
        pod = self.nodes.pods.get(f"aviary-{ordinal}")
        return http_get(pod.interface.address, port, path, seconds=3)[1] if pod else ""

    def metric(self, ordinal, name):
        found = re.search(rf"^{name} (\S+)$", self.get(ordinal, "/metrics", port=7000), re.M)
        return found and float(found[1])

    def roles(self):
        """Of each member, in the order of the IDs; empty if the cluster does not work."""
        run = self.attempt("kubectl exec aviary-0 -- aviaryctl cluster status /data/aviary --json")
        servers = json.loads(run.stdout)["servers"] if run.returncode == 0 else []
        return [server["role"] for server in servers if server["role"] != "guest"]

    def settle(self, count):
        """Waits for that many ready, up-to-date pods, which are exactly the voters."""

        def is_settled():
            servers = self.nodes.call("GET", "statefulsets/aviary", group="apis/apps/v1")
            status, pods = servers["status"], self.servers()
            return (
                status.get("observedGeneration") == servers["metadata"]["generation"]
                and status.get("readyReplicas") == status.get("updatedReplicas") == len(pods) == count
                and not any("deletionTimestamp" in pod["metadata"] for pod in pods)
                and all(self.get(ordinal, "/readyz") == "ok\n" for ordinal in range(count))
                and self.roles() == ["voter"] * count
            )

        self.wait(is_settled, f"{count} pods are ready voters")

    def scale(self, count):
        self.helm(f"--set replicas={count}")
        self.settle(count)

    def crash(self, *ordinals, losing_volumes=False):
        """Kills pods without their hooks, and waits for their replacements to be scheduled."""
        with self.nodes.lock:
            pods = [self.nodes.pods[f"aviary-{ordinal}"] for ordinal in ordinals]
            for pod in pods:
                pod.gone.set()
            for pod in pods:
                self.nodes.threads[pod].join()
                if losing_volumes:
                    self.nodes.volume(f"data-{pod.name}").rename(pod.folder / "lost")
                self.nodes.call("DELETE", f"pods/{pod.name}", {"gracePeriodSeconds": 0})
        self.wait(lambda: all(self.nodes.pods.get(pod.name, pod) is not pod for pod in pods), "new pods exist")

    def check_no_bootstrap(self, *ordinals):
        def are_waiting():
            return all("to bootstrap the cluster" in self.get(ordinal, "/readyz") for ordinal in ordinals)

        self.wait(are_waiting, "the empty pods run")
        # Longer than servers take to redial, and than a sole voter waits for a former cluster.
        time.sleep(4)
        self.wait(are_waiting, "the empty pods still have no cluster")


class Load(contextlib.ExitStack):
    """Sessions that write through the client Service."""

    def __init__(self, release, **options):
        super().__init__()
        self.release, self.stopping, self.written = release, threading.Event(), {}
        service = release.nodes.call("GET", "services/aviary")["spec"]
        hosts = f"{service['clusterIP']}:{service['ports'][0]['port']}"
        for number in range(5):
            client = KazooClient(hosts, timeout=30, connection_retry={"max_tries": -1, "max_delay": 0.5}, **options)
            client.start(timeout=60)
            self.callback(client.close)
            self.callback(client.stop)
            client.create(f"/sessions/{number}", ephemeral=True, makepath=True)
            client.create(f"/writes/{number}", makepath=True)
            self.written[client] = []
        self.writers = [release.nodes.spawn(lambda pair=pair: self.write(*pair)) for pair in enumerate(self.written)]
        self.callback(self.stopping.set)

    def longest_pause(self, since):
        """The seconds in which no session began a write that was acknowledged, after a monotonic time."""
        times = sorted(int(path.rpartition("/")[2]) / 1e9 for paths in self.written.values() for path in list(paths))
        return max(later - earlier for earlier, later in itertools.pairwise(times) if later > since)

    def write(self, number, client):
        while not self.stopping.wait(0.2):
            with contextlib.suppress(ConnectionLoss):
                self.written[client].append(client.create(f"/writes/{number}/{time.monotonic_ns()}"))

    def check_progress(self):
        goals = {client: len(paths) + 5 for client, paths in self.written.items()}
        self.release.wait(lambda: all(len(self.written[each]) >= goals[each] for each in goals), "all sessions write")

    def verify(self):
        """Ends the load. No acknowledged write and no session may be lost. Returns the number of writes."""
        self.check_progress()
        self.stopping.set()
        self.release.wait(lambda: not any(writer.is_alive() for writer in self.writers), "the writers end")
        for number, (client, paths) in enumerate(self.written.items()):
            client.sync("/")
            assert set(paths) <= {f"/writes/{number}/{name}" for name in client.get_children(f"/writes/{number}")}
            assert client.get(f"/sessions/{number}")[1].ephemeralOwner == client.client_id[0]
        return sum(map(len, self.written.values()))
