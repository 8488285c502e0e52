import math
from typing import Any

import redis

from kvcluster.testing.waiting import wait_until
from tests.harness.clients.settings import ROLE, SENTINELS, TIMEOUTS, URL, write_each_line


def connect(**options: Any) -> Any:
    login: dict[str, Any] = {"password": URL.password}
    if SENTINELS:
        return redis.Sentinel(SENTINELS, sentinel_kwargs=login).master_for("mymaster", **login)
    return redis.Redis(str(URL.hostname), URL.port or 6379, password=URL.password, **options)


def push_or_pop(key: str, number: str = "") -> Any:
    if not number:
        return client.lpop(key)
    client.rpush(key, number)
    return None


def listen_until_error() -> None:
    try:
        with client.pubsub(ignore_subscribe_messages=True) as subscriber:
            subscriber.subscribe("news")
            for message in subscriber.listen():
                print(message["data"].decode())
    except redis.RedisError as error:
        print(f"error: {error!r}")


if ROLE == "write":
    client = connect(**TIMEOUTS)
    write_each_line(push_or_pop)
else:
    client = connect(**(TIMEOUTS and TIMEOUTS | {"socket_timeout": None}))
    wait_until(listen_until_error, "the end of the test", timeout=math.inf, interval=0.1)
