"""Four shops with one mistake each. All of them work while nothing fails."""

from shop import Shop

UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end"


class RepeatedDecrement(Shop):
    """A retry after a lost reply takes a second item."""

    def sell(self, order: str) -> bool:
        if self.redis.decr("stock") >= 0:
            return True
        self.redis.incr("stock")
        return False


class ExpiredLock(Shop):
    """A process that was paused still writes, although its lock has expired."""

    def deposit(self, amount: int) -> None:
        token = self.lock()
        self.redis.set("balance", self.balance() + amount)
        self.redis.eval(UNLOCK, 1, "lock", token)


class LostJob(Shop):
    """A job is only in the worker's memory, and is gone if the worker crashes."""

    def ship_all(self, worker: str) -> None:
        while job := self.redis.lpop("jobs"):
            self.redis.hset("parcels", job, "1")


class RepeatedJob(Shop):
    """A worker that crashes before it removes the job ships it again."""

    def ship_all(self, worker: str) -> None:
        mine = f"jobs:{worker}"
        while job := self.next_job(mine):
            self.redis.hincrby("parcels", job)
            self.redis.lrem(mine, 1, job)
