"""JAAS files for SASL DIGEST-MD5 with the user "app"."""

import pathlib

MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"


def login_flags(path: pathlib.Path, password: str) -> list[str]:
    """Writes the JAAS file, and returns the flags with which a server or a Java client uses it."""
    path.touch(mode=0o600)
    path.write_text(
        f'Server {{ {MODULE} user_app="{password}"; }};\n'
        f'Client {{ {MODULE} username="app" password="{password}"; }};\n'
    )
    return [f"-Djava.security.auth.login.config={path}", "-Dzookeeper.fips-mode=false"]


def accept_password(server, password: str) -> dict[str, str]:
    """Enables SASL on aviaryd or ZooKeeper, and returns the environment to start it with."""
    server.settings["authProvider.1"] = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    flags = login_flags(server.folder / "server.jaas", password)
    return dict.fromkeys(["JAVA_TOOL_OPTIONS", "JVMFLAGS"], " ".join(flags))
