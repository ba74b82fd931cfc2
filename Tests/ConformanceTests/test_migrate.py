"""`aviaryctl migrate` with the manual's commands, through sshd in network namespaces."""

import concurrent.futures
import contextlib
import json
import os
import subprocess
import threading
import time

import pytest

from support.machines.machine import AVIARY_USER
from support.machines.site import Site, Witness, manual, settings
from support.network import Network
from support.server import wait_until

FENCE = "txlog/version-2/log.7fffffffffffffff"


@contextlib.contextmanager
def serving_site(folder, old="zk1 zk2 zk3", new=None, port=2181, peer_port=2888):
    names = old.split() + (new or "").split()
    with Network(len(names)) as network, Site(folder) as site:
        for number, name in enumerate(names, 1):
            site.add(name, f"10.0.0.{number}", network.wrapper(number))
        site.network, site.old = network, site.machines[: len(old.split())]
        site.new = site.machines[len(site.old) :] or site.old
        for number, machine in enumerate(site.new, 1):
            machine.install_aviary(number, settings(site.new, port, peer_port))
        site.start_zookeeper(site.old)
        addresses = {f"{each.address}:2181" for each in site.old} | {f"{each.address}:{port}" for each in site.new}
        site.witness = site.enter_context(Witness(addresses))
        yield site


@contextlib.contextmanager
def changed(path, old, new):
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new))
    yield
    path.write_text(text)


def systems(machines, port=2181):
    return {machine.system_at(port) for machine in machines}


def settle(site, command, statuses):
    """Repeats the command, as it asks, while ZooKeeper's election lasts. A failed round takes initLimit, a minute."""
    for _ in range(3):
        output = site.run(command, [*statuses, 69])
        if "wait for its election" not in output:
            break
    assert "incomplete:" not in output and "unreachable:" not in output, output
    return output


def assert_fenced(site):
    site.start("zookeeper", site.old)
    for machine in site.old:
        site.run(f"ssh {machine.name} flock --timeout 90 /run/zookeeper.lock true")


def test_the_same_machines(tmp_path, report):
    with serving_site(tmp_path) as site:
        assert "which are equal" in site.run(manual("rehearse"))
        assert systems(site.old) == {"zookeeper"} and not list(tmp_path.glob("*/lib/txlog/version-2/aviary*"))
        assert "moved:" in site.run(manual("move"))
        assert systems(site.old) == {"aviary"}
        report(f"migrate: writes paused for {site.witness.verify():.2f} s")
        assert json.loads(site.run(manual("move") + " --json").splitlines()[-1])["outcome"] == "moved"


@pytest.mark.campaign
def test_new_machines(tmp_path):
    with serving_site(tmp_path, new="new1 new2 new3") as site:
        site.network.set_faults(blocked=[[4, 6]])
        assert "peer links do not work" in site.run(manual("new machines") + " --timeout 5", [1])
        site.network.set_faults()
        site.run(manual("new machines"))
        assert systems(site.new) == {"aviary"}
        # Without --to, these empty directories must not pass for the ones that serve.
        for number, machine in enumerate(site.old, 1):
            machine.install_aviary(number, settings(site.old, 2181, 2888))
        assert "other data directories" in site.run(manual("move"), [69])
        assert_fenced(site)
        site.witness.verify()


def test_a_standalone_server_returns_after_a_failure_and_is_fenced_after_the_move(tmp_path):
    command = "ssh zk1 aviaryctl migrate localhost --reach env --accept clientPort"
    with serving_site(tmp_path, old="zk1", port=2182) as site:
        (machine,) = site.old
        old, new = machine.etc / "zookeeper/conf/zoo.cfg", machine.etc / "aviary/zoo.cfg"
        for path, line, replacement, text in [
            (new, "jute.maxbuffer=2000000", "", "jute.maxbuffer would change from 2000000 to 1048575"),
            (new, "initLimit=30", "zookeeper.skipACL=yes", "skipACL would change from no to yes"),
            (new, "initLimit=30", "java.security.auth.login.config=/etc/passwd", "aviaryd --check failed"),
            (new, "initLimit=30", "dataLogDir=/var/lib/log", "cannot write there"),
            (new, "initLimit=30", "aviary.auditFile=/dev/null", "ReadWritePaths"),
            (new, "initLimit=30", "noSuchFile=/home" + "/secret", "hides /home"),
            (new, "=0.0.0.0", "=127.0.0.1", "from network to loopback"),
            (new, "initLimit=30", "dataDir=/var/lib/zookeeper", "is ZooKeeper's"),
            (new, "=2182", "=22", "could not listen"),
            (old, "dataLogDir", "#", "writes would be missing"),
        ]:
            with changed(path, line, replacement):
                assert text in site.run(command, [1])
        assert "not installed" in site.run(command + " --start-zookeeper no-such-program", [1])
        site.run("ssh zk1 cp /etc/aviary/zoo.cfg /etc/aviary/other.cfg")
        assert "reads /etc/aviary/zoo.cfg" in site.run(command + " --aviary-config /etc/aviary/other.cfg", [1])
        with changed(machine.etc / "aviary/command", "exec setpriv", "exec sleep 600 #"):
            # The service's shell may read the command at any time until it is stopped.
            site.start("aviary", [machine])
            assert "running already" in site.run(command + " --rehearse", [1])
            assert "ActiveState=active" in site.run("ssh zk1 systemctl show aviary")
            site.run("ssh zk1 systemctl stop aviary")
        assert "restored:" in site.run(command + " --start-aviary false", [1])
        assert "incomplete restore" in site.run("ssh zk1 sh /etc/aviary/command", [73])
        site.run(command)
        assert_fenced(site)
        site.witness.verify()


@pytest.mark.campaign
def test_mistakes_in_a_cluster_are_found_while_zookeeper_serves(tmp_path):
    with serving_site(tmp_path) as site:
        secret = site.old[1].etc / "aviary/secret"
        assert "list every server's host" in site.run("aviaryctl migrate zk1 zk2", [1])
        with changed(site.old[1].lib / "aviary/myid", "2", "3"):
            assert "check myid" in site.run(manual("move"), [1])
        with changed(secret, "these", "other"):
            assert "peer links do not work" in site.run(manual("move") + " --timeout 5", [1])
        os.chown(secret, 0, 0)
        assert "Permission denied" in site.run(manual("move"), [1])
        os.chown(secret, AVIARY_USER, AVIARY_USER)
        site.run("ssh zk3 'cd /var/lib; mount -t tmpfs -o size=100m small aviary; echo 3 > aviary/myid'")
        assert "does not fit" in site.run(manual("move"), [1])
        site.witness.verify()
        assert site.witness.client.last_zxid >> 32 == site.witness.client.exists("/lock").czxid >> 32, "no election"


def test_a_service_with_another_configuration_starts_no_separate_trees(tmp_path):
    with serving_site(tmp_path) as site:
        for machine in site.new:
            lines = (machine.etc / "aviary/zoo.cfg").read_text().splitlines(keepends=True)
            machine.write("etc/aviary/alone.cfg", "".join(line for line in lines if not line.startswith("server.")))
            command = machine.etc / "aviary/command"
            command.write_text(command.read_text().replace("zoo.cfg", "alone.cfg"))
        assert "restored:" in settle(site, manual("move") + " --timeout 40", [1])
        assert "prepared this copy for the servers [1,2,3]" in (site.new[0].lib / "aviary.log").read_text()
        site.witness.verify()


@pytest.mark.campaign
def test_connections_that_break_during_the_pause_are_made_again(tmp_path):
    with serving_site(tmp_path) as site:
        site.hold_step("start", "zk2")
        move = site.launch(manual("move"))
        wait_until((tmp_path / "reached").exists, 240, "the copies are complete")
        site.hold_step(None)
        site.run("ssh zk2 pkill -f migrate-agent", [0, 255])
        site.release_step("deliver")
        output = move.communicate(timeout=240)[0]
        assert move.returncode in (0, 1) and "reconnecting" in output, output
        site.witness.verify()


@pytest.mark.campaign
def test_a_zookeeper_that_is_slow_to_stop_does_not_count_as_restarted(tmp_path):
    command = "ssh zk1 aviaryctl migrate localhost --reach env --timeout 10 --stop-zookeeper true"
    with serving_site(tmp_path, old="zk1") as site:
        assert "has not ended" in site.run(command, [69])
        site.witness.verify()
        # A starting ZooKeeper can leave a connection unanswered, and the witness has no other server to try.
        site.witness.close()
        site.run("ssh zk1 systemctl stop zookeeper")
        assert "restored:" in site.run(command.replace("--timeout 10", "--timeout 60"), [1])
        assert systems(site.old) == {"zookeeper"}


@pytest.mark.campaign
def test_the_rehearsal_finds_the_settings_that_a_copied_file_changes(tmp_path):
    with serving_site(tmp_path) as site:
        for machine in site.old:
            for name in ("zookeeper/conf", "aviary"):
                lines = (machine.etc / name / "zoo.cfg").read_text().splitlines(keepends=True)
                servers = [line for line in lines if line.startswith("server.")]
                machine.write("etc/zookeeper/conf/servers", "".join(servers))
                kept = [line for line in lines if not line.startswith(("server.", "admin.enableServer"))]
                machine.write(f"etc/{name}/zoo.cfg", "".join(kept) + "dynamicConfigFile=/etc/zookeeper/conf/servers\n")
        assert "dynamicConfigFile is ZooKeeper's" in site.run(manual("rehearse"), [1])
        assert "only on loopback" in site.run(manual("rehearse") + " --accept dynamicConfigFile")


@pytest.mark.parametrize("copies", [False, True])
def test_the_rollback_keeps_the_fence_until_the_snapshots_have_arrived(tmp_path, copies):
    fence = tmp_path / "version-2/log.7fffffffffffffff"
    fence.parent.mkdir()
    fence.touch()
    copy = "touch $2/snapshot.1" if copies else "false"
    stand_ins = f'scp() {{ {copy}; }}; chown() {{ :; }}; systemctl() {{ echo "$*"; }}\n'
    script = stand_ins + manual("rollback").replace("/var/lib/zookeeper", str(tmp_path))
    output = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=60).stdout
    assert "disable aviary" in output and fence.exists() != copies
    assert ("start zookeeper" in output) == (tmp_path / "version-2/snapshot.1").exists() == copies


def watch_systems(site, stopped):
    """ZooKeeper must never serve once Aviary has served."""
    has_moved = False
    while not stopped.wait(0.1):
        has_moved = has_moved or "aviary" in systems(site.new, 2182)
        assert not (has_moved and "zookeeper" in systems(site.old))


FORWARD = ["follow", "rehearse", "stop", "tail", "plan", "cutOver", "start", "ready"]
BACKWARD = ["hold", "invalidate", "restart", "forget"]
FAULTS = [
    pytest.param(step, fault, marks=[] if (step, fault) == ("cutOver", "crash") else [pytest.mark.campaign])
    for step in FORWARD + BACKWARD
    for fault in ("fail", "kill", "crash")
]


@pytest.mark.parametrize(("step", "fault"), FAULTS)
def test_a_fault_at_any_step_leaves_one_system(tmp_path, step, fault):
    """The step fails on one host, the coordinator is killed, or that host crashes. The systems have separate ports."""
    command, stopped = manual("move") + " --accept clientPort --timeout 60", threading.Event()
    with serving_site(tmp_path, port=2182, peer_port=2988) as site, concurrent.futures.ThreadPoolExecutor() as pool:
        watcher = pool.submit(watch_systems, site, stopped)
        try:
            interrupt(site, command, step, fault)
            output = settle(site, command, [0, 1])
            if "stop it if it serves nothing" in output:
                assert systems(site.old) == {"zookeeper"} and "aviary" not in systems(site.new, 2182), output
                for machine in site.new:
                    site.run(f"ssh {machine.name} systemctl stop aviary")
                output = site.run(command)
            if "moved:" not in output:
                assert "restored:" in output and systems(site.old) == {"zookeeper"}, output
                assert not list(tmp_path.glob(f"*/lib/{FENCE}"))
                for machine in site.new:
                    assert "\nbase none\n" in (machine.lib / "aviary/identity").read_text()
                site.run(command)
            assert systems(site.new, 2182) == {"aviary"}
            assert_fenced(site)
            site.witness.verify()
        finally:
            stopped.set()
        watcher.result()


def interrupt(site, command, step, fault):
    victim, obstacle = site.old[1], site.old[2].lib / "fail-start-aviary"
    if step in BACKWARD:
        obstacle.touch()
    site.hold_step(step, victim.name)
    move = site.launch(f"exec {command}")
    wait_until(lambda: (site.folder / "reached").exists() or move.poll() is not None, 240, f"the step {step}")
    assert move.poll() is None, move.stdout.read()
    if fault == "kill":
        move.kill()
    site.release_step({"fail": "fail", "kill": "drop", "crash": "deliver"}[fault])
    if fault == "crash":
        # Either outcome must be safe: the step is done by now, or it is cut short.
        time.sleep(0.03)
        victim.crash()
    output = move.communicate(timeout=240)[0]
    print(output)
    obstacle.unlink(missing_ok=True)
    if fault != "crash":
        return
    if step in ("cutOver", "start"):
        assert move.returncode == 69 and all((each.lib / FENCE).exists() for each in site.old), output
    victim.boot()
    # A reboot or a configuration manager starts whatever it can.
    for unit in ("zookeeper", "aviary"):
        site.start(unit, site.old)
    if not list(site.folder.glob(f"*/lib/{FENCE}")):
        wait_until(lambda: systems(site.old) == {"zookeeper"}, 120, "ZooKeeper rejoins", pause=0.2)


@pytest.mark.campaign
@pytest.mark.parametrize("count", [1, 3])
def test_a_failed_stop_leaves_zookeeper_serving(tmp_path, count):
    with serving_site(tmp_path) as site:
        for machine in site.old[:count]:
            (machine.lib / "fail-stop-zookeeper").touch()
        assert "restored:" in settle(site, manual("move"), [1])
        assert systems(site.old) == {"zookeeper"}
        site.witness.verify()


@pytest.mark.campaign
def test_a_silent_host_does_not_keep_zookeeper_down(tmp_path):
    with serving_site(tmp_path) as site:
        site.hold_step("tail", "zk2")
        move = site.launch(manual("move"))
        wait_until((tmp_path / "reached").exists, 240, "ZooKeeper has stopped")
        site.run("ip route add blackhole 10.0.0.2")
        site.release_step("deliver")
        assert "silent" in move.communicate(timeout=240)[0] and move.returncode == 69
        site.witness.verify()
        site.run("ip route delete blackhole 10.0.0.2")
        assert "restored:" in settle(site, manual("move"), [1])


@pytest.mark.campaign
def test_a_supervisor_cannot_bring_zookeeper_back(tmp_path):
    with serving_site(tmp_path, new="new1") as site:
        for machine in site.old:
            site.launch(f"exec ssh {machine.name} 'while sleep 0.2; do systemctl start zookeeper; done'")
        site.run("aviaryctl migrate zk1 zk2 zk3 --to new1 --stop-zookeeper 'pkill java' --start-zookeeper true")
        for machine in site.old:
            site.run(f"ssh {machine.name} flock --timeout 90 /run/zookeeper.lock true")
        site.witness.verify()
        assert systems(site.old) == {None}
