"""The C++ core from Python: node, Raft, write-ahead log, state machine, simulator and checker.

>>> from kvcluster.native import Bench, Node, Simulation, StateMachine, Wal

Each of these classes has a submodule with its supporting types. Names are imported on first use,
so that `binaries` and `history` work without the extension module.
"""

from typing import TYPE_CHECKING

from kvcluster._lazy import lazy_exports

if TYPE_CHECKING:
    from kvcluster.native.node import Node
    from kvcluster.native.raft import Bench
    from kvcluster.native.sim import Simulation
    from kvcluster.native.state import StateMachine
    from kvcluster.native.voter import Voter
    from kvcluster.native.wal import Wal
else:
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "kvcluster.native.node": ["Node"],
            "kvcluster.native.raft": ["Bench"],
            "kvcluster.native.sim": ["Simulation"],
            "kvcluster.native.state": ["StateMachine"],
            "kvcluster.native.voter": ["Voter"],
            "kvcluster.native.wal": ["Wal"],
        },
    )

__all__ = ["Bench", "Node", "Simulation", "StateMachine", "Voter", "Wal"]
