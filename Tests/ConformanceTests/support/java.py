"""ZooKeeper's Java client with properties of a test's own, as zkCli and under Curator."""

import os
import pathlib
import subprocess

from .server import ZooKeeper

_NETTY = "buffer codec common handler resolver transport transport-native-epoll transport-native-unix-common"
_JARS = ["curator-client", "curator-framework", "guava", *(f"netty-{name}" for name in _NETTY.split())]
#: Debian's, or those of a folder, such as `pyspark/jars`.
CLASSPATH = (
    os.environ["JAVA_CLIENT_JARS"] + "/*"
    if "JAVA_CLIENT_JARS" in os.environ
    else ":".join([ZooKeeper.classpath, *(f"/usr/share/java/{name}.jar" for name in _JARS)])
)


def _run(properties: dict, *arguments, input: str = "") -> str:
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", CLASSPATH, *(f"-D{key}={value}" for key, value in properties.items())]
    ran = subprocess.run([*command, *map(str, arguments)], input=input, capture_output=True, text=True, timeout=90)
    return ran.stdout + ran.stderr


def zkcli(hosts: str, properties: dict, *lines: str) -> str:
    return _run(properties, "org.apache.zookeeper.ZooKeeperMain", "-server", hosts, input="\n".join([*lines, "quit", ""]))


def curator(hosts: str, properties: dict) -> str:
    return _run(properties, pathlib.Path(__file__).parents[1] / "clients" / "CuratorCheck.java", hosts)
