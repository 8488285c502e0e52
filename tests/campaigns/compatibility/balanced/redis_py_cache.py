"""Three redis-py clients read from their caches until another client overwrites the keys."""

from functools import partial

import redis
from redis.cache import CacheConfig

from kvcluster.testing.waiting import wait_until
from tests.campaigns.compatibility.balanced.rounds import NODES, PORT, TIMEOUT_SECONDS, rounds

KEYS = [f"key:{number}" for number in range(20)]


def reads(reader: redis.Redis, value: bytes) -> bool:
    return [reader.get(key) for key in KEYS] == [value] * len(KEYS)


def get_calls(reader: redis.Redis) -> int:
    """Returns the number of GET commands that the reader's node has received."""
    return int(reader.info("commandstats")["cmdstat_get"]["calls"])


def main() -> None:
    connect = partial(redis.Redis, "127.0.0.1", PORT, protocol=3)
    writer = connect()
    readers = [connect(cache_config=CacheConfig()) for _ in range(NODES)]
    for round_number in rounds():
        # A reconnect clears the cache, so only the second write is certain to need invalidation.
        for value in (b"first %d" % round_number, b"second %d" % round_number):
            writer.mset(dict.fromkeys(KEYS, value))
            for reader in readers:
                wait_until(
                    partial(reads, reader, value),
                    f"{value!r} in the cache",
                    timeout=TIMEOUT_SECONDS,
                )
                before = get_calls(reader)
                assert reads(reader, value)
                assert get_calls(reader) == before, "the values were not cached"


if __name__ == "__main__":
    main()
