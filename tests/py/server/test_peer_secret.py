"""A node that requires credentials from clients admits no new member without a peer secret."""

import shutil
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.health import fetch

REFUSAL = "admits no new or emptied member"


def set_password(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "default", ">long-secret")
    cluster.client_options["password"] = "long-secret"


def wait_for_refusal(cluster: LocalCluster, node: int) -> None:
    cluster.wait_for(
        lambda: any(e.node == node and REFUSAL in e.message for e in cluster.timeline()),
        what="the refusal",
    )


def test_stranger_cannot_join_after_a_password_is_set(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    set_password(cluster)
    wait_for_refusal(cluster, cluster.start_joining())
    with cluster.node_client(1) as client:
        assert client.set("card", "4111")
        assert len(client.execute_command("KV.MEMBER", "LIST")) == 1


@pytest.mark.parametrize("rules", ["off", "-@all", "-@admin", "-kv.member", "-acl resetkeys ~a:*"])
def test_restricted_default_user_requires_the_secret(
    start_cluster: StartCluster, rules: str
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.node_client(1) as client:
        client.execute_command("ACL", "SETUSER", "default", *rules.split())
    wait_for_refusal(cluster, cluster.start_joining())


def test_cluster_grows_while_anybody_may_administer_it(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.node_client(1) as client:
        client.execute_command("ACL", "SETUSER", "default", "-flushall", "-keys")
    assert cluster.add_node() == 2


def test_client_certificate_also_excludes_strangers(start_cluster: StartCluster) -> None:
    source = start_cluster(nodes=1, faults=False, tls=True)
    certificate = source.authority.issue("node", hosts=["127.0.0.1"])
    cluster = start_cluster(nodes=1, faults=False)
    options = {"tls-cert-file": str(certificate.file), "tls-key-file": str(certificate.key)}
    cluster.restart(1, options={**options, "tls-ca-file": str(certificate.file), "tls-port": 0})
    wait_for_refusal(cluster, cluster.start_joining())


def test_existing_cluster_serves_and_warns_but_admits_no_empty_member(
    start_cluster: StartCluster, peer_secret: dict[str, str]
) -> None:
    cluster = start_cluster(faults=False, options={"replace-lost-disk-seconds": 1})
    set_password(cluster)
    cluster.wait_for(
        lambda: {e.node for e in cluster.timeline() if e.name == "no_peer_secret"} == {1, 2, 3},
        what="the warnings",
    )
    with cluster.client() as client:
        assert "not from peers" in str(client.execute_command("KV.STATUS"))
        assert client.set("card", "4111")
    cluster.kill(3)
    shutil.rmtree(cluster.data_dir(3))
    cluster.restart(3)
    cluster.wait_for(
        lambda: any(e.name == "peer_refused" and REFUSAL in e.message for e in cluster.timeline()),
        what="the refusal",
    )

    for node in cluster.ids:
        cluster.restart(node, options=peer_secret)
    cluster.wait_for(
        lambda: any(e.node == 3 and e.name == "repaired" for e in cluster.timeline()),
        what="the rejoin",
    )
    with cluster.node_client(3) as client:
        assert "not from peers" not in str(client.execute_command("KV.STATUS"))


def test_empty_node_without_a_password_does_not_warn(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=2, faults=False, options={"http-port": 0})
    for node in cluster.ids:
        cluster.kill(node)
    shutil.rmtree(cluster.data_dir(1))
    cluster.restart(1)
    cluster.wait_for(lambda: cluster.log(1).read_text().count("HTTP port") == 2, what="the port")
    assert 'kvcluster_warning{name="no_peer_secret"} 0' in fetch(cluster, "metrics")


def test_local_cluster_with_password_grows(start_cluster: StartCluster, tmp_path: Path) -> None:
    password = tmp_path / "password"
    password.write_text("long-secret")
    cluster = start_cluster(nodes=1, faults=False, options={"requirepass-file": str(password)})
    assert cluster.add_node() == 2


def test_new_member_does_not_repeat_the_first_password_warning(
    start_cluster: StartCluster, peer_secret: dict[str, str]
) -> None:
    cluster = start_cluster(faults=False, options=peer_secret)

    def warned() -> list[int]:
        return sorted(e.node or 0 for e in cluster.timeline() if e.name == "first_password")

    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "spy")
    cluster.wait_for_convergence()
    set_password(cluster)
    cluster.wait_for(lambda: warned() == [1, 2, 3], what="the warnings")
    new = cluster.start_joining()
    cluster.wait_for(
        lambda: any(e.node == new and e.name == "repaired" for e in cluster.timeline()),
        what="the join",
    )
    with cluster.node_client(new) as client:
        assert client.set("card", "4111")
    assert warned() == [1, 2, 3]
