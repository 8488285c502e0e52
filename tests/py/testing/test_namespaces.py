"""Clusters in network namespaces, and the errors when namespaces are unavailable."""

import os
import shutil
import subprocess

import pytest

from kvcluster import LocalCluster, NodeFailed
from kvcluster.testing.guard import Guard
from kvcluster.testing.namespaces import NamespaceNetwork
from tests.py.support.clusters import PatientCluster
from tests.py.support.outages import namespaces_available


def list_bridges() -> str:
    if shutil.which("ip") is None:
        return ""
    argv = ["ip", "-o", "link", "show", "type", "bridge"]
    return subprocess.run(argv, capture_output=True, text=True, check=False).stdout


def test_partition_works_or_namespaces_are_unavailable() -> None:
    before = list_bridges()
    if not namespaces_available():
        with pytest.raises(NodeFailed, match=r"namespaces (need|cannot)"):
            LocalCluster(network="namespaces").start()
        return
    with PatientCluster(network="namespaces") as cluster, cluster.client() as client:
        client.put("k", "old")
        leader = cluster.wait_for_leader()
        others = [node for node in cluster.ids if node != leader]
        cluster.partition([leader], others)
        cluster.wait_for_leader(among=others)
        with cluster.client() as fresh:
            fresh.put("k", "new")
        cluster.heal()
        cluster.wait_for_convergence()
        cluster.assert_hashes_equal()
        assert client.get("k") == b"new"
        with pytest.raises(ValueError, match="proxy"):
            cluster.delay(10)
    assert list_bridges() == before


def test_namespaces_require_root(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    guard = Guard()
    try:
        with pytest.raises(NodeFailed, match="need root"):
            NamespaceNetwork([1], guard)
    finally:
        guard.close()


def test_guard_removes_bridges_after_owner_exit() -> None:
    before = list_bridges()
    guard = Guard()
    try:
        NamespaceNetwork([1, 2], guard)
    except NodeFailed:
        return
    finally:
        guard.close()  # Simulates the exit of the owning process.
    assert list_bridges() == before
