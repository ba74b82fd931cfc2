"""The Helm chart on a real Kubernetes control plane, with its pods in namespaces. See `Tools/test chart`."""

import contextlib
import json
import os
import pathlib
import re
import secrets
import shutil
import time

import pytest

from support.control import aviaryctl
from support.kubernetes.control_plane import ADDRESS, ZONES, ControlPlane, self_signed
from support.kubernetes.nodes import Nodes
from support.kubernetes.pod_network import Interface, node_network
from support.kubernetes.release import CHART, Load, Release
from support.machines.site import Site, Witness, manual
from support.server import CHECKOUT

MANUAL = CHECKOUT / "docs/operating/kubernetes.md"


@pytest.fixture(scope="module")
def plane(request, tmp_path_factory):
    programs = pathlib.Path(request.config.getoption("--kubernetes")).resolve() / "bin"
    with node_network(), ControlPlane(tmp_path_factory.mktemp("kubernetes"), programs) as plane:
        yield plane.start()


@pytest.fixture
def release(plane, tmp_path):
    with namespace(plane, tmp_path) as release:
        yield release


@contextlib.contextmanager
def namespace(plane, folder):
    labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
    name = f"test-{secrets.token_hex(3)}"
    plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    with Nodes(plane, name, folder) as nodes:
        release = Release(nodes.start())
        for path in ("serviceaccounts/default", "configmaps/kube-root-ca.crt"):
            release.wait(lambda path=path: nodes.call("GET", path, tolerating=(404,)), "the controllers run")
        yield release
        assert not nodes.errors


def define_monitoring_kinds(plane):
    """The Prometheus Operator's kinds, without its schemas."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind in ("ServiceMonitor", "PrometheusRule"):
        plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}}
        spec["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)


def test_objects_are_valid(plane, release):
    define_monitoring_kinds(plane)
    values = {
        "tlsSecret": "tls",
        "image": {"pullSecrets": ["registry"]},
        "config": {"jute.maxbuffer": 4194304, "aviary.holdUpgrades": False},
        "storage": {"className": "fast"},
        "tolerations": [{"operator": "Exists"}],
        "podAnnotations": {"team": "a"},
        "podLabels": {"team": "b", "app.kubernetes.io/name": "other"},
        "extraVolumes": [{"name": "extra", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
        "global": {"imageRegistry": "registry.example.com", "storageClass": "slow"},
        "monitoring": {"enabled": True, "labels": {"release": "prometheus"}},
        "backup": {"enabled": True, "reader": True},
    }
    (release.folder / "values.json").write_text(json.dumps(values))
    release.shell(f"helm lint --strict {CHART} -f values.json; kubectl wait --for=condition=Established crd --all")
    validate = "kubectl apply --dry-run=server --validate=strict --warnings-as-errors -o json -f -"
    items = json.loads(release.shell(f"helm template pinot {CHART} -f values.json | {validate}"))["items"]
    objects = {item["kind"]: item for item in items}
    (container,) = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    assert {"jute.maxbuffer=4194304", "aviary.holdUpgrades=false"} < set(container["env"][-1]["value"].split())
    assert container["image"].split(":")[1] in aviaryctl("--version").replace(",", "").split()
    assert container["image"].startswith("registry.example.com/aviary:")
    assert container["volumeMounts"][-1]["mountPath"] == "/extra"
    servers, policy = objects["StatefulSet"]["spec"], objects["NetworkPolicy"]["spec"]
    assert servers["template"]["metadata"]["labels"] == servers["selector"]["matchLabels"] | {"team": "b"}
    assert servers["volumeClaimTemplates"][0]["spec"]["storageClassName"] == "fast"
    assert objects["PersistentVolumeClaim"]["spec"]["storageClassName"] == "slow"
    assert policy["ingress"][0] == {"from": [{"podSelector": servers["selector"]}]}
    assert [rule["ports"][0]["port"] for rule in policy["ingress"][1:]] == [2281, 7000]

    monitor, rules = objects["ServiceMonitor"]["spec"], objects["PrometheusRule"]["spec"]
    services, labels = (item for item in items if item["kind"] == "Service"), monitor["selector"]["matchLabels"]
    (scraped,) = (service for service in services if labels.items() <= service["metadata"]["labels"].items())
    (endpoint,) = monitor["endpoints"]
    assert endpoint["port"] in [port["name"] for port in scraped["spec"]["ports"]]
    assert set(re.findall(r'\bjob="(.*?)"', str(rules))) == {endpoint["relabelings"][0]["replacement"]}
    (release.folder / "rules.json").write_text(json.dumps(rules))
    count = (CHECKOUT / "Tools/monitoring/alerts.yml").read_text().count("- alert:")
    assert f"{count + 1} rules found" in release.shell("promtool check rules rules.json")

    for wrong in ("replicas=-1", "replicaCount=5", "backup.keep=0", "config.dataDir=/tmp", "maintenance={b-1}"):
        assert re.search(r"(\w+)=", wrong)[1] in release.refusal(f"helm template a {CHART} --set {wrong}")
    for name in re.findall(r"^(\w+):", (CHECKOUT / CHART / "values.yaml").read_text(), re.M):
        assert f"`{name}" in MANUAL.read_text()


def test_life_cycle_under_load(release, report):
    nodes = release.nodes
    nodes.stale_records = {}
    with release.logging("cannot resolve", 0, 1, 2):
        release.helm("--set resources.limits.cpu=500m")
    nodes.stale_records = None
    release.settle(3)
    assert {ZONES[pod["spec"]["nodeName"]] for pod in release.servers()} == {"a", "b", "c"}
    assert (release.metric(0, "available_cpus"), release.metric(0, "available_memory_bytes")) == (1, 2**30)
    assert "Read-only file system" in release.refusal("kubectl exec aviary-0 -- touch /file")
    secret, first = nodes.call("GET", "secrets/aviary")["data"], set(nodes.pods.values())
    with Load(release) as load:
        for count in (5, 3):
            release.scale(count)
            load.check_progress()
        assert first <= set(nodes.pods.values()), "scaling restarts no pod"

        with release.logging("maxClientCnxns", 2):
            release.helm("--set config.maxClientCnxns=many")
        load.check_progress()
        release.shell("helm rollback aviary")
        release.settle(3)

        began = time.monotonic()
        with release.logging("the server is drained", 0, 1, 2):
            release.helm("--set config.maxClientCnxns=100")
        release.settle(3)
        report(f"chart: a rollout paused writes for {load.longest_pause(began):.2f} s, including 0.2 s between writes")
        assert not first & set(nodes.pods.values())
        assert nodes.call("GET", "secrets/aviary")["data"] == secret
        for command in ("rebalance /data/aviary", "finalize /data/aviary --yes"):
            release.shell(f"kubectl exec aviary-0 -- aviaryctl cluster {command}")

        with release.logging("replaces a lost one", 0):
            release.shell("kubectl delete pvc/data-aviary-0 pod/aviary-0")
        release.settle(3)
        load.check_progress()

        # All addresses change at once, while DNS keeps the former ones and the Kubernetes API is unreachable.
        nodes.stale_records, nodes.api_proxy.endpoints = nodes.records, []
        with release.logging("server is not ready", 0, 1, 2):
            release.crash(0, 1, 2)
        nodes.stale_records = None
        release.settle(3)
        nodes.api_proxy.endpoints = [ADDRESS]
        report(f"chart: {load.verify()} acknowledged writes and all sessions were kept")


def test_stopping_pods_keep_the_quorum(release):
    nodes = release.nodes
    release.scale(5)
    with Load(release) as load:
        nodes.partition("aviary-0")
        release.wait(lambda: not release.roles(), "pod 0 is cut off")
        with release.logging("is still a member", 1, 2, 3, 4):
            release.helm("--set replicas=1")
        load.check_progress()
        assert len(release.servers()) == 5
        nodes.partition()
        release.settle(1)
        load.check_progress()

        # The volumes of the removed members were retained.
        release.scale(3)
        nodes.partition("aviary-2")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "aviary-1"}}
        release.wait(
            lambda: not nodes.call("POST", "pods/aviary-1/eviction?dryRun=All", eviction, tolerating=(429,)),
            "the disruption budget refuses an eviction",
        )
        release.wait(lambda: release.get(2, "/readyz") != "ok\n" and release.roles(), "two pods are the quorum")
        with release.logging("the quorum needs server 2", 1):
            nodes.call("DELETE", "pods/aviary-1")
        held = nodes.pods["aviary-1"]
        # A brief outage does not release it.
        held.interface.route("add", nodes.pods["aviary-0"].interface)
        release.wait(lambda: release.get(1, "/readyz") != "ok\n", "pod 1 has no quorum")
        time.sleep(3)
        held.interface.route("delete", nodes.pods["aviary-0"].interface)
        load.check_progress()
        assert held.container.is_running

        # Pods that are deleted together stop one at a time.
        with release.logging("the quorum needs server 1", 0):
            nodes.call("DELETE", "pods/aviary-0")
        both = (held, nodes.pods["aviary-0"])
        nodes.partition()
        release.wait(lambda: not any(pod.container.is_running for pod in both), "both have stopped")
        assert any(nodes.pods.get(pod.name, pod) is not pod and nodes.pods[pod.name].container for pod in both)
        release.settle(3)

        release.shell("kubectl scale statefulset/aviary --replicas=1")
        release.settle(1)
        load.verify()
    release.crash(0, losing_volumes=True)
    release.check_no_bootstrap(0)
    assert "data-aviary-1 may hold" in release.refusal("kubectl exec aviary-0 -- aviary-pod restore")


def test_an_upgrade_takes_no_pod_that_the_quorum_needs(release):
    release.scale(3)
    release.helm("--set maintenance={aviary-0}")
    release.shell("kubectl delete pod aviary-0")
    ready = "kubectl get statefulset aviary -o jsonpath={.status.readyReplicas}"
    release.wait(lambda: release.shell(ready).strip() == "2", "two pods are ready")
    change = "--set resources.limits.memory=2Gi"
    assert "the quorum needs all others" in release.refusal(f"helm upgrade aviary {CHART} --reuse-values {change}")
    patch = re.search(r"^kubectl patch statefulset.*OnDelete.*", MANUAL.read_text(), re.M)[0]
    release.shell(patch)
    release.helm(change)
    release.shell("kubectl delete pod aviary-0")
    limits = "kubectl get pods -o jsonpath={.items[*].spec.containers[0].resources.limits.memory}"
    release.wait(lambda: release.shell(limits).split() == ["2Gi", "1Gi", "1Gi"], "only pod 0 is replaced")


def test_raising_replicas_undoes_a_scale_down_that_lost_its_quorum(release):
    release.scale(3)
    release.shell("kubectl exec aviary-0 -- aviaryctl create /kept hello")
    release.nodes.partition("aviary-0")
    release.wait(lambda: not release.roles(), "pod 0 is cut off")
    with release.logging("is still a member", 1, 2):
        release.helm("--set replicas=1")
    release.shell("kubectl delete pod aviary-1 aviary-2 --force --grace-period=0")
    release.wait(lambda: set(release.nodes.pods) == {"aviary-0"}, "the surplus pods are gone")
    release.nodes.partition()
    for count in (3, 1):
        release.scale(count)
    assert release.shell("kubectl exec aviary-0 -- aviaryctl get /kept").strip() == "hello"


def test_a_nearly_full_volume_keeps_the_newest_backups(release):
    def back_up(job):
        release.shell(f"kubectl create job {job} --from=cronjob/aviary-backup")
        release.shell(f"kubectl wait --for=condition=Complete job/{job} --timeout=90s")

    release.helm("--set replicas=1,backup.enabled=true,backup.suspend=true,backup.keep=10")
    release.settle(1)
    back_up("first")
    volume = release.nodes.volume("aviary-backup")
    older = [volume / f"aviary-2020010{day}T000000Z.snapshot" for day in range(1, 5)]
    for path in older:
        path.touch()
    # A sparse file makes the free space look small.
    os.truncate(volume / "latest", shutil.disk_usage(volume).total)
    back_up("second")
    assert [path.exists() for path in older] == [False, False, True, True]
    aviaryctl("verify", volume / "latest")


def test_empty_pods_bootstrap_no_second_cluster(release):
    """Deploys as GitOps tools do, for which every rendering is a first install."""
    nodes = release.nodes

    def deploy(count):
        return f"helm template aviary {CHART} --set replicas={count} | kubectl apply -f -"

    release.shell(deploy(1))
    release.settle(1)
    with Load(release) as load:
        nodes.partition("aviary-0")
        assert "immutable" in release.refusal(deploy(3)), "the peer secret survives"
        release.check_no_bootstrap(1, 2)
        release.wait(lambda: release.roles() == ["voter", "observer", "observer"], "the new pods have no vote")
        load.check_progress()
        nodes.partition()
        release.settle(3)
        load.verify()

    nodes.partition("aviary-2")
    release.crash(0, 1, losing_volumes=True)
    release.check_no_bootstrap(0, 1)
    release.shell("kubectl exec aviary-2 -- tar -cSC /data aviary | tar -x --one-top-level=survivor")
    aviaryctl("recover-quorum", "survivor/aviary", "--to", "survivor.snapshot", "--lossy", cwd=release.folder)
    assert "/writes/4" in aviaryctl("snapshot", "dump", release.folder / "survivor.snapshot")
    release.crash(2, losing_volumes=True)
    nodes.partition()
    release.check_no_bootstrap(0, 1, 2)
    assert "snapshot" in release.refusal(
        "head -c 200 survivor.snapshot | kubectl exec -i aviary-0 -- aviary-pod restore"
    )

    assert "delete the ConfigMap aviary-bootstrapped and this pod" in nodes.pods["aviary-0"].log.read_text()
    release.shell("kubectl delete configmap/aviary-bootstrapped pod/aviary-0")
    release.settle(3)

    # Kubernetes deletes a namespace's pods before its StatefulSets.
    release.shell(f"kubectl delete namespace {nodes.namespace} --wait=false; kubectl delete pods --all")


def test_manual_from_install_to_restored_backup(release):
    blocks = re.findall(r"<!-- tested with the chart -->\n```sh\n(.*?)```", MANUAL.read_text(), re.S)
    install, backup, download, verify, erase, restore = blocks
    release.shell("IMAGE=aviary\n" + install)

    def handshakes():
        return sum(float(release.metric(ordinal, "tls_handshake_count")) for ordinal in range(3))

    before = handshakes()
    release.shell("IMAGE=aviary\n" + backup + download + verify)
    assert handshakes() > before, "the backup was not encrypted"
    release.shell("kubectl exec aviary-0 -- aviaryctl set /greeting mistake")
    assert "second cluster" in release.refusal(restore)
    assert "hello" in release.shell(erase + restore)
    release.settle(3)

    release.shell("helm uninstall aviary")
    release.wait(lambda: not release.servers(), "the pods stop")
    assert (release.nodes.volume("aviary-backup") / "latest").exists()
    release.scale(3)
    assert release.shell("kubectl exec aviary-2 -- aviaryctl get /greeting").strip() == "hello"


def test_tls(release):
    nodes, folder = release.nodes, release.folder
    domain = f"{nodes.namespace}.svc.cluster.local"
    self_signed(folder / "ca.key", folder / "ca.crt", "DNS:ca")

    def issue(days):
        release.shell(f"""
            openssl req -x509 -CA ca.crt -CAkey ca.key -newkey rsa:2048 -nodes -days {days} -subj /CN=aviary \
                -addext 'subjectAltName=DNS:aviary.{domain},DNS:*.aviary-headless.{domain}' \
                -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
                -keyout tls.key -out tls.crt
            kubectl create secret generic tls --from-file=tls.key,tls.crt,ca.crt --dry-run=client -o json |
                kubectl apply -f -""")

    issue(days=1)
    keys = " ".join(f"--from-literal={key}={secrets.token_hex()}" for key in ("peer-secret", "admin-password"))
    aviaryctl("user", "add", folder / "users", "billing", input=secrets.token_hex())
    release.shell(f"kubectl create secret generic own {keys} --from-file=users")
    release.helm("--set replicas=1,tlsSecret=tls,existingSecret=own,backup.enabled=true,backup.keep=1")
    release.settle(1)
    assert "billing" in release.shell("kubectl exec aviary-0 -- aviaryctl user list /tmp/users")
    assert "tlsSecret cannot" in release.refusal(f"helm upgrade aviary {CHART} --reuse-values --set tlsSecret=")
    release.shell(f"kubectl exec aviary-0 -- aviaryctl ls --server aviary.{domain}:2281 --tls /tmp/tls")
    assert "refused" in release.get(0, "/", port=2181)
    files = {"ca": "ca.crt", "certfile": "tls.crt", "keyfile": "tls.key"}
    with Load(release, use_ssl=True, **{key: str(folder / name) for key, name in files.items()}) as load:
        release.scale(3)
        issue(days=2)
        nodes.pods["aviary-0"].mount_volumes()
        for job in ("first", "second"):
            release.shell(f"kubectl create job {job} --from=cronjob/aviary-backup")
            release.shell(f"kubectl wait --for=condition=Complete job/{job} --timeout=90s")
        (backup,) = nodes.volume("aviary-backup").glob("*.snapshot")
        aviaryctl("verify", backup)
        release.wait(lambda: (release.metric(0, "certificate_seconds_left") or 0) > 86400, "the new key is in use")
        release.scale(1)
        load.verify()


def test_the_chart_replaces_a_zookeeper_subchart(release):
    parent = release.folder / "parent"
    shutil.copytree(CHECKOUT / CHART, parent / "charts/aviary")
    dependencies = [{"name": "aviary", "alias": "zookeeper", "version": "*"}]
    (parent / "Chart.yaml").write_text(
        json.dumps({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": dependencies})
    )
    values = {"fullnameOverride": "aviary", "replicaCount": 1, "containerPorts": {"client": 2182}, "heapSize": "1024"}
    values |= {"resources": {"requests": {"memory": "1.25Gi"}}, "jvmFlags": "-Xss1m -Djute.maxbuffer=4000000"}
    (parent / "values.yaml").write_text(json.dumps({"zookeeper": values | {"persistence": {"size": "2Gi"}}}))
    for wrong, text in (("auth.client.enabled=true", "no effect"), ("image.repository=bitnami/zookeeper", "image")):
        assert text in release.refusal(f"helm template app parent --set zookeeper.{wrong}")
    release.shell("helm install app parent")
    release.settle(1)
    release.shell(
        f"kubectl exec aviary-0 -- aviaryctl ls --server aviary.{release.nodes.namespace}.svc.cluster.local:2182"
    )
    assert "2Gi" in release.shell("kubectl get pvc")
    assert "jute.maxbuffer=4000000" in release.shell("kubectl exec aviary-0 -- cat /tmp/zoo.cfg")
    # Kubernetes would refuse another class for the existing volumes.
    release.shell("helm upgrade app parent --set global.storageClass=other")


def test_every_wait_of_a_stopping_pod_ends(release):
    nodes = release.nodes

    def wait_for_end(pod):
        release.wait(lambda: not pod.container.is_running, f"{pod.name} stops")

    release.scale(3)
    nodes.api_proxy.endpoints, pod = [], nodes.pods["aviary-2"]
    nodes.call("DELETE", "pods/aviary-2")
    wait_for_end(pod)
    nodes.api_proxy.endpoints = [ADDRESS]
    release.settle(3)

    pods = [nodes.pods[f"aviary-{ordinal}"] for ordinal in range(3)]
    nodes.partition("aviary-0")
    release.wait(lambda: not release.roles(), "pod 0 is cut off")
    with release.logging("is still a member", 1, 2):
        release.helm("--set replicas=1")
    with release.logging("server 3 remains a member", 2):
        release.shell("kubectl delete pod aviary-2 --now")
    release.shell("helm uninstall aviary")
    for pod in pods:
        wait_for_end(pod)


def test_volumes_move_to_another_namespace_and_are_repaired_there(plane, tmp_path):
    with namespace(plane, tmp_path / "old") as old:
        old.scale(3)
        old.shell("kubectl exec aviary-0 -- aviaryctl create /kept hello")
        volumes = [old.nodes.volume(f"data-aviary-{ordinal}") for ordinal in range(3)]
        old.wait(lambda: all("version" in (volume / "servers").read_text() for volume in volumes), "a list is stored")
    with namespace(plane, tmp_path / "new") as new:
        with new.logging("in maintenance", 0, 1, 2):
            new.helm("--set 'maintenance={aviary-0,aviary-1,aviary-2}'")
        for ordinal, volume in enumerate(volumes):
            new.shell(f"cp -a {volume}/. {new.nodes.volume(f'data-aviary-{ordinal}')}")
        new.helm("--set-json 'maintenance=[]'")
        for pod in new.nodes.pods.values():
            pod.mount_volumes()
        new.settle(3)
        status = "kubectl exec aviary-0 -- aviaryctl cluster status /data/aviary"
        new.wait(lambda: new.attempt(status).stdout.count(new.nodes.namespace) == 3, "the new names are stored")

        first = new.nodes.pods["aviary-0"]
        new.shell(re.search(r"<!-- tested: maintenance -->\n```sh\n(.*?)```", MANUAL.read_text(), re.S)[1])
        assert new.get(1, "/readyz").startswith("in maintenance") and new.get(1, "/livez")
        new.nodes.pods["aviary-1"].mount_volumes()
        new.settle(3)
        assert first.container.is_running
        assert new.shell("kubectl exec aviary-1 -- aviaryctl get /kept") == "hello"


def test_a_move_from_zookeeper_keeps_sessions(release, report):
    (release.folder / "site").mkdir()
    config = {"jute.maxbuffer": 2000000, "maxSessionTimeout": 300000, "tickTime": 2000}
    (release.folder / "settings.yaml").write_text(json.dumps({"config": config}))
    with Site(release.folder / "site") as site:
        for name in ("zk1", "zk2", "zk3"):
            interface = Interface()
            interface.connect()
            site.callback(interface.close)
            site.add(name, interface.address, interface.wrapper)
        site.start_zookeeper(site.machines)
        release.environment["PATH"] = f"{site.folder}/bin:{release.environment['PATH']}"
        install, move = manual("chart").split("aviaryctl migrate")
        release.shell("IMAGE=aviary\n" + install)
        service = release.nodes.call("GET", "services/aviary")["spec"]["clusterIP"]
        with Witness(
            [f"{address}:2181" for address in [service, *(each.address for each in site.machines)]]
        ) as witness:
            release.shell("aviaryctl migrate" + move)
            release.settle(3)
            with release.logging("stopped cleanly", 0):
                release.shell("kubectl delete pod aviary-0")
            release.settle(3)
            report(f"chart: a move from ZooKeeper paused writes for {witness.verify():.2f} s")
