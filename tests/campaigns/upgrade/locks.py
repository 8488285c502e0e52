"""Checks that the Python recipes of the last release and of this build share a lock."""

import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import permutations
from pathlib import Path

from kvcluster import LocalCluster
from kvcluster.testing.waiting import wait_until
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import ROOT, HarnessError
from tests.harness.processes import Process

_ROUNDS = 30
# Prints the value of each line of its input. A `Lock` and an `Election` use the same keys here.
_PROGRAM = """
import sys
from kvcluster import Client
from kvcluster.recipes import Election, Lock

client = Client(sys.argv[1], timeout=60)
lock = Lock(client, "election:shared", ttl=600)
election = Election(client, "shared", "candidate", ttl=600)

def count(rounds):
    for number in range(rounds):
        with election.campaign() if number % 2 else lock as held:
            client.set("count", int(client.get("count") or 0) + 1)
            client.rpush("fences", held.term if number % 2 else held.fence)

for line in sys.stdin:
    print(eval(line), flush=True)
"""


class _Application:
    def __init__(self, process: Process) -> None:
        assert process.child.stdin is not None and process.child.stdout is not None
        self._input, self._output = process.child.stdin, process.child.stdout

    def start(self, expression: str) -> None:
        self._input.write(f"{expression}\n".encode())

    def expect(self, value: object, expression: str = "") -> None:
        """Checks the value of the expression, by default of the one that was started."""
        if expression:
            self.start(expression)
        if (printed := self._output.readline().decode().strip()) != str(value):
            raise HarnessError(f"a lock returned {printed!r} instead of {value}: {expression}")


@contextmanager
def _application(source: Path, cluster: LocalCluster) -> Iterator[_Application]:
    # Without -S, an editable installation would take precedence over `source`.
    command = sys.executable, "-S", "-P", "-c", _PROGRAM, ",".join(cluster.nodes)
    env = {"PYTHONPATH": f"{source / 'python'}:{sysconfig.get_path('purelib')}"}
    with Process(*command, env=env, pipes=True) as process:
        yield _Application(process)


def share_a_lock() -> None:
    print(f"share a lock with a client of {LAST_RELEASE.version}", flush=True)
    with (
        LocalCluster(faults=False) as cluster,
        cluster.client(timeout=60) as client,
        _application(LAST_RELEASE.source(), cluster) as old,
        _application(ROOT, cluster) as new,
    ):

        def is_waiting() -> bool:
            infos = map(cluster.info, cluster.ids)
            return any(int(info["watches"]) + int(info["blocked_clients"]) for info in infos)

        for holder, waiter in permutations((old, new)):
            for expires in (False, True):
                holder.expect(True, "lock.acquire(60)")
                waiter.expect(False, "lock.acquire(0)")
                waiter.start("lock.acquire(60)")
                wait_until(is_waiting, "a waiter")
                holder.expect(None, "lock.renew()")
                if expires:
                    client.pexpire(*client.keys("lock:*:lease:*"), 1)
                else:
                    holder.expect(True, "lock.release()")
                waiter.expect(True)
                if expires:
                    holder.expect(False, "lock.release()")
                waiter.expect(True, "lock.release()")

        for application in (old, new):
            application.start(f"count({_ROUNDS})")
        for application in (old, new):
            application.expect(None)
        fences = list(map(int, client.lrange("fences", 0, -1)))
        if client.get("count") != b"%d" % (2 * _ROUNDS) or fences != sorted(set(fences)):
            raise HarnessError(f"two clients held the lock together. The fences were {fences}")
        wait_until(lambda: not client.keys("lock:*"), "the removal of the lock's keys")
