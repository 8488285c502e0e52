"""Runs the tests of the methods that both kinds of cluster have against each kind."""

import pytest

from kvcluster import SimulatedCluster
from tests.py.support.clusters import PatientCluster


@pytest.fixture(params=[PatientCluster, SimulatedCluster], ids=["local", "simulated"])
def cluster_type(request):
    return request.param


@pytest.fixture
def any_cluster(cluster_type):
    with cluster_type() as cluster:
        yield cluster
