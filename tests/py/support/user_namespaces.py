"""The only reason to skip a test: the system refuses user namespaces, as Ubuntu 24.04 does."""

from functools import cache

import pytest

from tests.harness.commands import UNSHARE, capture
from tests.py.support.effort import sized

REASON = "needs user namespaces"
ADVICE = (
    "This system refuses user namespaces. To allow them on Ubuntu until the next reboot, run:\n"
    "  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0\n"
    "A container needs the option --privileged."
)


@cache
def _refusal() -> str | None:
    probe = capture(*UNSHARE, "true")
    return probe.stderr if probe.returncode else None


def require_user_namespaces() -> None:
    """Skips the test without them. A full run, as in CI, fails instead."""
    __tracebackhide__ = True
    if _refusal() is None:
        return
    if sized(brief=False, full=True):
        pytest.fail(f"{_refusal()}{ADVICE}", pytrace=False)
    pytest.skip(REASON)
