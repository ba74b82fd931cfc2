"""Runs the pods, volumes, DNS records and Services of one Kubernetes namespace, with faults."""

import contextlib
import itertools
import threading
import time
import traceback

from .container import image
from .control_plane import ADDRESS, API_SERVICE
from .pod import Pod
from .pod_network import NameServer, ServiceProxy, serving


class Nodes(contextlib.ExitStack):
    def __init__(self, plane, namespace, folder):
        super().__init__()
        self.plane, self.namespace, self.folder, self.image = plane, namespace, folder, image(folder / "image")
        self.pods, self.threads, self.records, self.proxies, self.errors = {}, {}, {}, {}, []
        self.stopping, self.lock = threading.Event(), threading.RLock()
        self.separated, self.blocked = set(), set()
        #: While set, DNS answers from these records, which lack newer pods or have their former addresses.
        self.stale_records = None
        #: Like CoreDNS, the resolver caches addresses for 30 s, and unknown names for 5 s.
        self.cache = {}

    def start(self):
        self.enter_context(serving(NameServer(self.resolve)))
        self.api_proxy = self.enter_context(serving(ServiceProxy((API_SERVICE, 443), [ADDRESS])))
        self.callback(self.spawn(self.run).join)
        self.callback(self.stopping.set)
        return self

    def call(self, method, path, body=None, tolerating=(), group="api/v1"):
        return self.plane.call(method, f"/{group}/namespaces/{self.namespace}/{path}", body, tolerating)

    def spawn(self, work):
        def guarded():
            try:
                work()
            except Exception:
                self.errors.append(traceback.format_exc())

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def run(self):
        try:
            while not self.stopping.wait(0.3):
                with self.lock:
                    self.update_pods(self.call("GET", "pods")["items"])
                self.update_services()
        finally:
            self.update_pods([])

    def update_pods(self, manifests):
        scheduled = {pod["metadata"]["uid"]: pod for pod in manifests if "nodeName" in pod["spec"]}
        if len(scheduled) < len(manifests):
            self.provision()
        for pod in [pod for pod in self.pods.values() if pod.uid not in scheduled]:
            pod.gone.set()
            self.threads.pop(pod).join()
            self.pods.pop(pod.name).interface.close()
        for manifest in scheduled.values():
            if (name := manifest["metadata"]["name"]) not in self.pods:
                pod = self.pods[name] = Pod(self, manifest)
                self.partition(*self.separated)
                pod.interface.connect()
                self.threads[pod] = self.spawn(pod.run)
            self.pods[name].manifest = manifest

    def partition(self, *names):
        """Separates the present and future pods with these names from the other pods. No names heal the network."""
        with self.lock:
            self.separated, pairs = set(names), set(itertools.permutations(self.pods.values(), 2))
            wanted = {(one, other) for one, other in pairs if (one.name in names) != (other.name in names)}
            for one, other in (wanted ^ self.blocked) & pairs:
                one.interface.route("add" if (one, other) in wanted else "delete", other.interface)
            self.blocked = wanted

    def volume(self, claim):
        return self.folder / self.call("GET", f"persistentvolumeclaims/{claim}")["metadata"]["uid"]

    def provision(self):
        for claim in self.call("GET", "persistentvolumeclaims")["items"]:
            if "volumeName" in claim["spec"]:
                continue
            owner = {key: claim["metadata"][key] for key in ("name", "namespace", "uid")}
            spec = {"capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"]}
            spec |= {"claimRef": owner, "hostPath": {"path": str(self.folder / owner["uid"])}}
            volume = {"metadata": {"name": owner["uid"]}, "spec": spec}
            self.plane.call("POST", "/api/v1/persistentvolumes", volume, tolerating=(409,))

    def resolve(self, name):
        stale = self.stale_records
        if time.monotonic() >= self.cache.get(name, (None, 0))[1]:
            address = (self.records if stale is None else stale).get(name)
            self.cache[name] = address, time.monotonic() + (30 if address else 5)
        return self.cache[name][0]

    def update_services(self):
        records, slices = {}, self.call("GET", "endpointslices", group="apis/discovery.k8s.io/v1")["items"]
        for service in self.call("GET", "services")["items"]:
            name, address = service["metadata"]["name"], service["spec"]["clusterIP"]
            domain = f"{name}.{self.namespace}.svc.cluster.local"
            endpoints = [
                (endpoint, part["ports"])
                for part in slices
                if part["metadata"]["labels"]["kubernetes.io/service-name"] == name
                for endpoint in part["endpoints"] or []
            ]
            ready = [each for each in endpoints if each[0]["conditions"]["ready"]]
            if address == "None":
                records |= {f"{endpoint['hostname']}.{domain}": endpoint["addresses"][0] for endpoint, _ in ready}
                continue
            # Like kube-proxy, fall back to terminating pods.
            ready = ready or [each for each in endpoints if each[0]["conditions"]["serving"]]
            records[domain], (port,) = address, service["spec"]["ports"]
            if address not in self.proxies:
                self.proxies[address] = self.enter_context(serving(ServiceProxy((address, port["port"]))))
            self.proxies[address].endpoints = [(point["addresses"][0], ports[0]["port"]) for point, ports in ready]
        self.records = records
