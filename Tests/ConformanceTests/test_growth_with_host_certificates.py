"""A cluster of one grows by reconfig although its certificates name only hosts, as Kubernetes operators issue them."""

import ipaddress

from cryptography import x509
from kazoo.exceptions import NewConfigNoQuorumError

from support.clients import kazoo
from support.cluster import Cluster
from support.server import wait_until
from test_reconfig import SETTINGS, SUPER, begin, entry, voters


def test_only_an_authorized_reconfig_admits_the_new_host(keys, tmp_path):
    def has_added(client) -> bool:
        try:
            return bool(client.reconfig(entry(two), None, None))
        except NewConfigNoQuorumError:
            return False

    host = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    usage = x509.ExtendedKeyUsage([x509.OID_SERVER_AUTH, x509.OID_CLIENT_AUTH])
    tls = {"sslQuorum": "true", "ssl.quorum.trustStore.location": keys.trust}
    with Cluster(tmp_path, 2, settings=SETTINGS | tls) as cluster:
        one, two = cluster
        for replica in cluster:
            replica.settings["ssl.quorum.keyStore.location"] = keys.issue(f"CN=pod-{replica.number}", host, usage)
        begin(cluster, 1)
        with kazoo(one, timeout=30) as anonymous, kazoo(one, timeout=30, auth_data=[SUPER]) as admin:
            assert not has_added(anonymous)
            two.launch()
            one.wait_for_output("this server knows no host name for that ID")
            assert not has_added(admin)
            wait_until(lambda: has_added(admin), 20, "the repeated reconfig succeeds", pause=0.2)
        wait_until(lambda: voters(one) == [1, 2], 20, "both vote")
        cluster.check_no_crash()
