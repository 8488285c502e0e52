"""The errors with which a check of a campaign fails."""

from kvcluster.errors import NodeFailed, Timeout
from tests.harness import HarnessError

# A wait raises the last two.
FAILURES = (HarnessError, NodeFailed, Timeout)
