"""A small service on plain redis-py, with a counter, a lock and a job queue.

redis-py repeats a command after a connection error, although the first attempt may have been
applied. Every write here is therefore safe to repeat. bugs.py has the usual mistakes.
"""

import time
import uuid

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

LOCK_MS = 1000

# Sells one item to an order that has none yet.
SELL = """
if redis.call('SISMEMBER', KEYS[2], ARGV[1]) == 1 then return 1 end
if tonumber(redis.call('GET', KEYS[1])) <= 0 then return 0 end
redis.call('DECR', KEYS[1])
return redis.call('SADD', KEYS[2], ARGV[1])
"""
# Writes and unlocks only for the holder of the lock. A repetition finds the token in KEYS[3].
COMMIT = """
if redis.call('SISMEMBER', KEYS[3], ARGV[1]) == 1 then return 1 end
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[2], ARGV[2])
redis.call('DEL', KEYS[1])
return redis.call('SADD', KEYS[3], ARGV[1])
"""
# Counts a parcel only if the job is still in the worker's list.
FINISH = """
if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 1 then redis.call('HINCRBY', KEYS[2], ARGV[1], 1) end
"""


class Shop:
    def __init__(self, url: str) -> None:
        self.redis = redis.from_url(
            url,
            decode_responses=True,
            socket_timeout=2,
            retry=Retry(ConstantBackoff(0.1), 100),
        )

    def sell(self, order: str) -> bool:
        """Takes one item from the stock. Returns False if it is sold out."""
        return bool(self.redis.eval(SELL, 2, "stock", "orders", order))

    def deposit(self, amount: int) -> None:
        """Adds to the balance. The new balance is computed here, so this needs a lock."""
        while True:
            token = self.lock()
            balance = self.balance() + amount
            if self.redis.eval(COMMIT, 3, "lock", "balance", "deposits", token, balance):
                return

    def balance(self) -> int:
        balance = int(self.redis.get("balance") or 0)
        time.sleep(0.02)  # This stands for a call of another service.
        return balance

    def lock(self) -> str:
        token = uuid.uuid4().hex
        while not self.redis.set("lock", token, nx=True, px=LOCK_MS):
            time.sleep(0.01)
        return token

    def ship_all(self, worker: str) -> None:
        """Ships one parcel for each job, until none is left. The worker may crash and restart."""
        mine = f"jobs:{worker}"
        while job := self.next_job(mine):
            self.redis.eval(FINISH, 2, mine, "parcels", job)

    def next_job(self, mine: str) -> str | None:
        """A crash or a lost reply may have left a job in the worker's list, so that comes first."""
        if not self.redis.exists(mine):
            self.redis.lmove("jobs", mine)
        return self.redis.lindex(mine, 0)
