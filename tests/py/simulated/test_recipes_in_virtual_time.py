"""The cost of a contended lock, its longest stalls, and its safety under random faults."""

import random
import time
from contextlib import suppress

import pytest

from kvcluster.recipes import Election, Lock, NotHeld

LONG_TTL = 600.0  # A lease that does not expire during a test.
AT_ONCE = 0.1  # A few round trips, in virtual seconds.
CHECK_INTERVAL = 1.0


def acquire(cluster, ttl=LONG_TTL):
    lock = Lock(cluster.client(), "l", ttl=ttl)
    assert lock.acquire()
    return lock


def start_waiters(cluster, count):
    """Returns tasks that wait for the lock in this order."""
    tasks = []
    for _ in range(count):
        tasks.append(cluster.spawn(acquire, cluster))
        cluster.sleep(AT_ONCE)
    return tasks


def commands(cluster):
    return [sent for sent in cluster._connections.sent if not sent.command.is_auxiliary]


@pytest.mark.parametrize("kind", ["lock", "election"])
def test_release_wakes_one_waiter_at_once(kv_sim, kind):
    def hold(client):
        with Lock(client, "l") if kind == "lock" else Election(client, "l", "").campaign():
            time.sleep(0.002)

    count, start = 32, kv_sim.now
    for task in [kv_sim.spawn(hold, kv_sim.client()) for _ in range(count)]:
        task.result()
    assert len(commands(kv_sim)) <= 4 * count, "two attempts, a pop and a release"
    assert kv_sim.now - start < CHECK_INTERVAL
    kv_sim.sleep(CHECK_INTERVAL + AT_ONCE)
    assert kv_sim.client().keys() == []


def test_waiter_writes_nothing_while_the_holder_renews(kv_sim):
    holder = acquire(kv_sim, ttl=3)
    [waiter] = start_waiters(kv_sim, 1)
    before = len(commands(kv_sim))
    for _ in range(5):
        holder.renew()
        kv_sim.sleep(1.1)
    names = {sent.command.name for sent in commands(kv_sim)[before:]}
    assert names == {"PEXPIRE", "BLPOP", "PTTL"}
    holder.release()
    waiter.result(AT_ONCE)


def test_waiter_takes_over_when_the_lease_expires(kv_sim):
    acquire(kv_sim, ttl=2.5)
    kv_sim.spawn(acquire, kv_sim).result(2.5 + AT_ONCE)


@pytest.mark.parametrize(("fault", "delay"), [("kill", 0), ("pause", CHECK_INTERVAL)])
def test_failed_waiters_do_not_stall_another(kv_sim, fault, delay):
    holder = acquire(kv_sim)
    *failing, last = start_waiters(kv_sim, 4)
    for task in failing:
        getattr(task, fault)()
    holder.release()
    last.result(delay + AT_ONCE).release()
    kv_sim.sleep(CHECK_INTERVAL + AT_ONCE)
    assert kv_sim.client().keys() == []


def test_acquisition_ends_at_its_timeout(kv_sim):
    acquire(kv_sim)
    start = kv_sim.now
    assert not Lock(kv_sim.client(), "l").acquire(2.5)
    assert 2.5 <= kv_sim.now - start < 2.5 + AT_ONCE


def test_waiter_leaves_a_silent_node_long_before_its_timeout(kv_sim):
    holder = acquire(kv_sim)
    waiter = kv_sim.spawn(Lock(kv_sim.client(timeout=60), "l").acquire)
    kv_sim.sleep(AT_ONCE)
    kv_sim.cut_power(kv_sim.wait_for_leader())
    assert holder.release()
    assert waiter.result(5)


def test_release_with_a_reply_that_outlasts_its_wake_up_succeeds(kv_sim):
    holder = Lock(kv_sim.client(timeout=60, attempt_timeout=3), "l", ttl=LONG_TTL)
    assert holder.acquire()
    [waiter] = start_waiters(kv_sim, 1)
    kv_sim.on_command("EVAL").hold_reply(10)
    assert holder.release()
    assert waiter.done


class Resource:
    """Checks that the holders who may rely on their leases never overlap, and that fences rise."""

    def __init__(self):
        self.user, self._fence, self._until = None, 0, 0.0

    def use(self, user, fence, seconds_left):
        if seconds_left > 0:
            now = time.monotonic()
            assert fence == self._fence or (fence > self._fence and now >= self._until)
            self.user, self._fence, self._until = user, fence, now + seconds_left

    def leave(self, fence):
        if fence == self._fence:
            self.user, self._until = None, 0.0


def hold_lock(client, resource, user, ttl):
    with suppress(NotHeld), Lock(client, "l", ttl=ttl) as lock:
        fence = lock.fence
        for _ in range(2):
            resource.use(user, fence, lock.seconds_left)
            time.sleep(random.uniform(0, 0.3))
            lock.renew()
        resource.leave(fence)


def lead(client, resource, user, ttl):
    with Election(client, "l", "", ttl=ttl).campaign() as leadership:
        for _ in range(2):
            resource.use(user, leadership.term, leadership.holds and leadership.seconds_left)
            leadership.wait_until_lost(random.uniform(0, 0.6))
        resource.leave(leadership.term)


@pytest.mark.kv_seeds(10)
@pytest.mark.parametrize("hold", [hold_lock, lead])
def test_paused_and_killed_holders_never_overlap_and_stall_nobody(kv_sim, hold):
    resource, ttl = Resource(), 2.0

    def work(number):
        client = kv_sim.client(timeout=60)
        for _ in range(2):
            hold(client, resource, number, ttl)

    kv_sim.inject_random_faults(max_faults=5)
    tasks = [kv_sim.spawn(work, number, restartable=True) for number in range(3)]
    for fault in random.sample(["pause", "kill"], 2):
        while resource.user is None and not all(task.done for task in tasks):
            kv_sim.sleep(0.1)
        if resource.user is not None and not (holder := tasks[resource.user]).done:
            if fault == "pause":
                holder.pause(ttl * random.uniform(0.8, 1.2))
            else:
                holder.restart()
            resource.user = None
    for task in tasks:
        task.result(60)
    kv_sim.recover()
    kv_sim.spawn(work, 0).result(10)  # This also removes the key of a dead holder.
    kv_sim.sleep(ttl)
    assert kv_sim.client().keys() == []
