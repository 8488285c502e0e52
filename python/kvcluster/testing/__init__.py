"""Local and simulated clusters, fault injection and history checking for tests.

>>> from kvcluster.testing import History, LocalCluster, RecordedClient, assert_linearizable
>>> history = History()
>>> with LocalCluster() as cluster, cluster.client() as client:  # doctest: +SKIP
...     recorded = RecordedClient(history, client, process=1)
...     recorded.incr("n")
...     cluster.kill(cluster.wait_for_leader())
...     recorded.incr("n")
>>> assert_linearizable(history)

Names are imported on first use, because pytest loads this package's plugin in every run.
"""

from typing import TYPE_CHECKING

from kvcluster._lazy import lazy_exports

if TYPE_CHECKING:
    from kvcluster.certificates import Authority
    from kvcluster.native.check import NotLinearizable, assert_linearizable
    from kvcluster.native.history import History
    from kvcluster.process.timeline import Event
    from kvcluster.testing.chaos import ChaosOptions, run_chaos
    from kvcluster.testing.cluster_commands import Trial
    from kvcluster.testing.cluster_proxy import ClusterProxy
    from kvcluster.testing.command_faults import CommandFault, CommandTarget, FaultNotFired
    from kvcluster.testing.key_contents import ContentHash
    from kvcluster.testing.link_faults import LinkQuality
    from kvcluster.testing.local_cluster import LocalCluster
    from kvcluster.testing.recorded_client import RecordedClient
    from kvcluster.testing.samples import Sampler
    from kvcluster.testing.simulated.cluster import SimulatedCluster
    from kvcluster.testing.simulated.coverage import Coverage
    from kvcluster.testing.simulated.errors import SimulationError, TaskKilled
    from kvcluster.testing.simulated.seed_search import search_seeds
    from kvcluster.testing.simulated.task import Task
    from kvcluster.testing.waiting import wait_until
else:
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "kvcluster.native.check": ["NotLinearizable", "assert_linearizable"],
            "kvcluster.native.history": ["History"],
            "kvcluster.certificates": ["Authority"],
            "kvcluster.testing.chaos": ["ChaosOptions", "run_chaos"],
            "kvcluster.testing.cluster_commands": ["Trial"],
            "kvcluster.testing.cluster_proxy": ["ClusterProxy"],
            "kvcluster.testing.command_faults": ["CommandFault", "CommandTarget", "FaultNotFired"],
            "kvcluster.testing.key_contents": ["ContentHash"],
            "kvcluster.testing.link_faults": ["LinkQuality"],
            "kvcluster.testing.local_cluster": ["LocalCluster"],
            "kvcluster.testing.recorded_client": ["RecordedClient"],
            "kvcluster.testing.samples": ["Sampler"],
            "kvcluster.testing.simulated.cluster": ["SimulatedCluster"],
            "kvcluster.testing.simulated.coverage": ["Coverage"],
            "kvcluster.testing.simulated.errors": ["SimulationError", "TaskKilled"],
            "kvcluster.testing.simulated.seed_search": ["search_seeds"],
            "kvcluster.testing.simulated.task": ["Task"],
            "kvcluster.testing.waiting": ["wait_until"],
            "kvcluster.process.timeline": ["Event"],
        },
    )

__all__ = [
    "Authority",
    "ChaosOptions",
    "ClusterProxy",
    "CommandFault",
    "CommandTarget",
    "ContentHash",
    "Coverage",
    "Event",
    "FaultNotFired",
    "History",
    "LinkQuality",
    "LocalCluster",
    "NotLinearizable",
    "RecordedClient",
    "Sampler",
    "SimulatedCluster",
    "SimulationError",
    "Task",
    "TaskKilled",
    "Trial",
    "assert_linearizable",
    "run_chaos",
    "search_seeds",
    "wait_until",
]
