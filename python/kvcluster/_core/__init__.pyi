# Type stubs for the extension module in bindings/. Times are in microseconds unless a name gives a
# unit. The docstrings are in the module itself: help("kvcluster._core.raft").
from kvcluster._core import backup as backup
from kvcluster._core import check as check
from kvcluster._core import digest as digest
from kvcluster._core import migrate as migrate
from kvcluster._core import node as node
from kvcluster._core import raft as raft
from kvcluster._core import resp as resp
from kvcluster._core import sim as sim
from kvcluster._core import state as state
from kvcluster._core import wal as wal
