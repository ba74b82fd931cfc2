"""What operators do without zkCli, and the identities that their tools bring."""

import json
import re
import time
import urllib.error
import urllib.request

import pytest
from cryptography import x509
from kazoo.exceptions import InvalidACLError, NoAuthError, RolledBackError
from kazoo.security import CREATOR_ALL_ACL, OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from support import unit
from support.certificates import Keys
from support.clients import kazoo
from support.control import aviaryctl, aviaryctl_json, superuser
from support.server import free_port
from test_outages import http


def test_acls_files_and_recursive_lists_with_settings_from_the_environment(server, tmp_path):
    def run(*words, login="", **options):
        variables = [f"AVIARY_SERVER={server.secure_hosts}", f"AVIARY_TLS={keys.app.parent}", f"AVIARY_LOGIN={login}"]
        return aviaryctl(*words, wrapper=["env", *variables], **options)

    keys, login = Keys(tmp_path / "keys"), superuser(tmp_path, server)[1]
    keys.secure(server).start()
    (tmp_path / "value").write_bytes(bytes(range(256)))
    run("create", "-p", "/a/b/c", "--file", tmp_path / "value")
    run("create", "/a/d")
    run("set", "/a/d", "--file", "-", input="two\nlines\n")
    run("set", "/a/d", "--file", tmp_path / "missing", status=73)
    run("set", "/a/d", status=64)
    with kazoo(server) as client:
        assert [client.get(path)[0] for path in ("/a/b/c", "/a/d")] == [bytes(range(256)), b"two\nlines\n"]
    run("acl", "set", "/a/b", "user:ops:cdrwa,world:anyone:r", status=64)
    run("acl", "set", "/a/b", "digest:bob:x:cdrwa", status=64)
    run("acl", "set", "/a/b", "x509:CN=a,O=b:cdrwa", "ip:192.0.2.1:r")
    run("acl", "set", "/a/b", "world:anyone:r", "--version", 0, login=login, status=1)
    assert run("acl", "get", "/a/b", login=login).split() == ["x509:CN=a,O=b:cdrwa", "ip:192.0.2.1:r"]
    assert json.loads(run("acl", "get", "/a/b", "--json", login=login))["version"] == 1
    assert run("ls", "-R", "/a", login=login).split() == ["/a", "/a/b", "/a/b/c", "/a/d"]
    assert run("ls", "-R", "/a", status=1).startswith("/a\n/a/b\n/a/d\naviaryctl: /a/b: not authorized")
    run("ls", "-R", "/missing", status=66)
    assert run("cluster", "health", login=login) == run("cluster", "health", server.data) == "healthy\n"
    assert "standalone" in run("cluster", "ok-to-stop", server.data, status=1)


def test_the_units_reload_names_the_keys_that_need_a_restart(server):
    server.settings |= {"dataDir": server.data, "tickTime": 2000}
    server.start()
    server.settings |= {"maxClientCnxns": 77, "aviary.maxUnauthenticated": 50, "tickTime": 1000}
    command = server.command()
    _, *words = (
        unit.SERVICE["ExecReload"].replace("/etc/aviary/zoo.cfg", command[command.index("--config") + 1]).split()
    )
    assert aviaryctl_json(*words)["needs_restart"] == ["tickTime"]
    assert "need a restart: tickTime" in aviaryctl(*words)
    server.settings["tickTime"] = 2000
    server.command()
    assert aviaryctl_json(*words) == {"changed": [], "needs_restart": []}


def test_certificates_without_a_subject_have_separate_identities(server, tmp_path):
    def connect(*names):
        key = keys.issue(x509.Name([]), x509.SubjectAlternativeName(map(x509.DNSName, names)))
        return kazoo(server, hosts=server.secure_hosts, **keys.for_kazoo(key))

    keys = Keys(tmp_path / "keys")
    keys.secure(server).start()
    with connect("localhost", "billing") as client:
        client.create("/own", acl=CREATOR_ALL_ACL)
    with connect("billing", "localhost") as renewed:
        assert renewed.get_acls("/own")[0][0].id.id == "DNS:billing,DNS:localhost"
    for names in (["localhost", "other"], ["billing"], ["billing,DNS:localhost"]):
        with connect(*names) as client, pytest.raises(NoAuthError):
            client.get("/own")


def test_the_http_snapshot_needs_a_configured_identity_and_is_audited(server, tmp_path):
    def download(login):
        url, headers = f"http://127.0.0.1:{port}/commands/snapshot", {"Authorization": f"digest {login}"}
        try:
            with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=60) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    superuser(tmp_path, server)
    aviaryctl("user", "add", tmp_path / "users", "app", input="another password\n")
    server.settings["audit.enable"], port = "true", free_port()
    with kazoo(server.start(["--admin-port", str(port)])) as client:
        client.set_acls("/", [make_digest_acl("guest", "guest", all=True), *OPEN_ACL_UNSAFE])
    logins = {"guest:guest": 403, "app:another password": 403, "ops:wrong": 401, "ops:a long password": 200}
    assert {login: download(login) for login in logins} == logins
    server.wait_for_output("command=snapshot.*result=refused.*user=guest", "command=snapshot.*result=success.*user=ops")


def test_malformed_sasl_ids_are_refused(server):
    with kazoo(server.start()) as client:
        for name in ("a", "a/b/c", "a@R", "a/b@R"):
            client.create("/valid-", acl=[make_acl("sasl", name, all=True)], sequence=True)
        for name in ("a@b@c", "a/b/c@R", "a@R/b"):
            acl = [*OPEN_ACL_UNSAFE, make_acl("sasl", name, all=True)]
            with pytest.raises(InvalidACLError):
                client.set_acls("/", acl)
            transaction = client.transaction()
            transaction.create("/first")
            transaction.create("/second", acl=acl)
            assert list(map(type, transaction.commit())) == [RolledBackError, InvalidACLError]


def test_the_status_page_shows_free_space_times_and_acls(server):
    port, digest = free_port(), make_digest_acl("<b>", "secret", all=True)
    server.settings["aviary.showZnodes"] = "true"
    with kazoo(server.start(["--admin-port", str(port)])) as client:
        created = client.create("/shown", acl=[digest, *OPEN_ACL_UNSAFE], include_data=True)[1].ctime // 1000
        client.create("/hidden", acl=[digest])
    assert re.search(r"Free disk, data / log</dt><dd>\d+ .iB / \d+ .iB", http(port, "/")[1])
    page = http(port, "/tree?path=/shown")[1]
    assert "<td>&lt;b&gt;:x</td><td>cdrwa" in page and time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(created)) in page
    assert "digest" not in http(port, "/tree?path=/hidden")[1]
