"""etcd, kube-apiserver, kube-controller-manager and kube-scheduler, on this network namespace's loopback."""

import contextlib
import http.client
import json
import secrets
import ssl
import subprocess

from ..server import ENDS_WITH_THE_TESTS, wait_until

ADDRESS = ("127.0.0.1", 6443)
SERVICE_RANGE, API_SERVICE = "10.96.0.0/24", "10.96.0.1"
CONTROLLERS = (
    "statefulset,job,cronjob,disruption,endpointslice,garbagecollector,serviceaccount,root-ca-cert-publisher,"
    "pvc-protection,persistentvolume-binder"
)
#: Uneven, so that spreading over nodes does not also spread over zones.
ZONES = {f"node-{number}": zone for number, zone in enumerate("aaaaaabc")}


def self_signed(key, certificate, names):
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=test", "-addext", f"subjectAltName={names}", "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)


class ControlPlane(contextlib.ExitStack):
    def __init__(self, folder, programs):
        super().__init__()
        self.folder, self.programs, self.token = folder, programs, secrets.token_hex()
        self.key, self.certificate = folder / "api.key", folder / "api.crt"
        self_signed(self.key, self.certificate, f"IP:{ADDRESS[0]},IP:{API_SERVICE}")
        self.tls = ssl.create_default_context(cafile=self.certificate)

    def start(self):
        (self.folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        self.launch("etcd", "--data-dir=etcd", "--unsafe-no-fsync")
        server = self.launch(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={ADDRESS[0]}",
            f"--advertise-address={API_SERVICE}",
            "--endpoint-reconciler-type=none",
            f"--service-cluster-ip-range={SERVICE_RANGE}",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={self.key}",
            f"--service-account-key-file={self.certificate}",
            f"--service-account-signing-key-file={self.key}",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--token-auth-file=tokens",
            "--authorization-mode=RBAC",
            "--disable-admission-plugins=TaintNodesByCondition",
        )

        def is_ready():
            assert server.poll() is None, (self.folder / "kube-apiserver.log").read_text()[-3000:]
            with contextlib.suppress(OSError):
                return self.send("GET", "/readyz")[0] == 200

        wait_until(is_ready, 180, "kube-apiserver is ready", pause=0.3)
        shared = [f"--kubeconfig={self.kubeconfig('default')}", "--leader-elect=false", "--secure-port=0"]
        self.launch("kube-scheduler", *shared)
        self.launch(
            "kube-controller-manager",
            *shared,
            f"--root-ca-file={self.certificate}",
            f"--controllers={CONTROLLERS}",
            "--flex-volume-plugin-dir=plugins",
            "--pvclaimbinder-sync-period=1s",
        )
        for name, zone in ZONES.items():
            labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
            status = {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "100"}}
            self.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        return self

    def launch(self, name, *options):
        with open(self.folder / f"{name}.log", "w") as log:
            command = [*ENDS_WITH_THE_TESTS, self.programs / name, *options]
            process = subprocess.Popen(command, cwd=self.folder, env={}, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def kubeconfig(self, namespace):
        cluster = {"server": "https://{}:{}".format(*ADDRESS), "certificate-authority": str(self.certificate)}
        contents = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
            "current-context": "test",
        }
        path = self.folder / f"{namespace}.kubeconfig"
        path.touch(mode=0o600)
        path.write_text(json.dumps(contents))
        return path

    def send(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        with contextlib.closing(http.client.HTTPSConnection(*ADDRESS, context=self.tls, timeout=60)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read()

    def call(self, method, path, body=None, tolerating=()):
        """Returns the object, or None after a tolerated status."""
        status, text = self.send(method, path, body)
        assert status < 300 or status in tolerating, f"{method} {path}: {text}"
        return json.loads(text) if status < 300 else None
