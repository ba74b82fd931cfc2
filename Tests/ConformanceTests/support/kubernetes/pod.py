"""The life of one pod, as a kubelet runs it: volumes, probes, restarts, the preStop hook and the status."""

import base64
import contextlib
import datetime
import http.client
import os
import shlex
import signal
import subprocess
import threading
import time

from .container import Container, mount
from .pod_network import Interface

WRONG_CONFIGURATION = 78


def http_get(address, port, path, seconds=10):
    """The status and the body; 0 and the error without a response."""
    try:
        with contextlib.closing(http.client.HTTPConnection(address, port, timeout=seconds)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)


class Probe:
    def __init__(self, container, kind, address):
        self.spec, self.address = container.get(kind), address
        self.ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self.due, self.failures = 0, 0
        #: None until it has passed, or has reached its failure threshold.
        self.result = None if self.spec else True

    def check(self):
        if self.spec and time.monotonic() >= self.due:
            self.due, target = time.monotonic() + self.spec["periodSeconds"], self.spec["httpGet"]
            status, _ = http_get(self.address, self.ports[target["port"]], target["path"], self.spec["timeoutSeconds"])
            self.failures = 0 if 200 <= status < 400 else self.failures + 1
            if self.failures in (0, self.spec["failureThreshold"]):
                self.result = self.failures == 0
        return self.result


class Pod:
    def __init__(self, node, manifest):
        self.node, self.manifest = node, manifest
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        (self.spec,) = manifest["spec"]["containers"]
        self.folder, self.log = node.folder / self.uid, node.folder / f"{self.name}.log"
        self.interface, self.gone = Interface(), threading.Event()
        self.container = self.reported = None

    @property
    def is_deleted(self):
        return "deletionTimestamp" in self.manifest["metadata"]

    def run(self):
        mounts = self.node.image + self.mount_volumes()
        code = 0
        while not self.is_deleted and not self.gone.is_set():
            self.container = Container(self.manifest, self.folder, mounts, self.interface, self.log)
            (self.node.folder / f"{self.name}.exec").write_text(f'exec {shlex.join(self.container.wrapper)} "$@"\n')
            try:
                self.supervise()
            finally:
                (self.node.folder / f"{self.name}.exec").unlink(missing_ok=True)
                self.container.kill()
            code = self.container.process.returncode
            assert code in (0, WRONG_CONFIGURATION) or self.gone.is_set() or "lifecycle" not in self.spec, self.name
            if self.manifest["spec"]["restartPolicy"] == "Never":
                break
            self.report("Running", is_ready=False)
            self.gone.wait(1 if code else 0)
        self.report("Failed" if code else "Succeeded", is_ready=False)
        while not self.gone.wait(0.1):
            if self.is_deleted:
                options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
                self.node.call("DELETE", f"pods/{self.name}", options, tolerating=(404, 409))

    def supervise(self):
        kinds = ("startupProbe", "livenessProbe", "readinessProbe")
        startup, liveness, readiness = (Probe(self.spec, kind, self.interface.address) for kind in kinds)
        hook, deadline, is_signalled = None, float("inf"), False
        while self.container.is_running and time.monotonic() < deadline and not self.gone.wait(0.1):
            has_started = startup.result or startup.check()
            assert (has_started and liveness.check()) is not False, f"a probe would have killed {self.name}"
            self.report("Running", is_ready=bool(has_started and readiness.check()))
            if self.is_deleted and not hook:
                deadline = time.monotonic() + self.manifest["metadata"]["deletionGracePeriodSeconds"]
                command = self.spec["lifecycle"]["preStop"]["exec"]["command"] if "lifecycle" in self.spec else ["true"]
                hook = subprocess.Popen(self.container.wrapper + command, stdin=subprocess.DEVNULL)
            if hook and hook.poll() is not None and not is_signalled:
                assert hook.returncode <= 0, f"the hook of {self.name} failed"
                self.container.signal(signal.SIGTERM)
                is_signalled = True

    def report(self, phase, is_ready):
        if self.reported == (phase, is_ready) or self.gone.is_set():
            return
        self.reported, address = (phase, is_ready), self.interface.address
        now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        status = {"phase": phase, "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions}
        patch = {"metadata": {"uid": self.uid}, "status": status}
        self.node.call("PATCH", f"pods/{self.name}/status", patch, tolerating=(404, 409, 422))

    def mount_volumes(self):
        """Creates or updates the volumes, and returns the options that mount them."""
        folders = {volume["name"]: self.prepare(volume) for volume in self.manifest["spec"]["volumes"]}
        return [
            word
            for entry in self.spec["volumeMounts"]
            for word in mount(folders[entry["name"]], entry["mountPath"], entry.get("readOnly"))
        ]

    def prepare(self, volume):
        (kind,) = volume.keys() - {"name"}
        source, folder = volume[kind], self.folder / volume["name"]
        if kind == "persistentVolumeClaim":
            folder = self.node.volume(source["claimName"])
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, 0, self.manifest["spec"]["securityContext"]["fsGroup"])
        folder.chmod(0o2775)
        for name, contents in self.files(kind, source).items():
            (folder / ".new").write_bytes(contents)
            (folder / ".new").chmod(source["defaultMode"])
            (folder / ".new").rename(folder / name)
        return folder

    def files(self, kind, source):
        if kind == "secret":
            data = self.node.call("GET", f"secrets/{source['secretName']}")["data"]
            items = source.get("items") or [{"key": key, "path": key} for key in data]
            return {item["path"]: base64.b64decode(data[item["key"]]) for item in items}
        if kind == "configMap":
            data = self.node.call("GET", f"configmaps/{source['name']}")["data"]
            return {name: text.encode() for name, text in data.items()}
        if kind == "projected":
            request = {"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": self.name}}}
            path = f"serviceaccounts/{self.manifest['spec']['serviceAccountName']}/token"
            token = self.node.call("POST", path, request)["status"]["token"]
            authority = self.node.call("GET", "configmaps/kube-root-ca.crt")["data"]["ca.crt"]
            return {"token": token.encode(), "ca.crt": authority.encode()}
        assert kind in ("emptyDir", "persistentVolumeClaim"), kind
        return {}
