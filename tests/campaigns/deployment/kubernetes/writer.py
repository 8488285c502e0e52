"""An application pod. Each named client appends numbers to its own list, and logs the outcomes."""

import math
import sys
from pathlib import Path
from threading import Thread
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster.cli.polling import poll


def connect(kind: str, host: str, port: int) -> Any:
    options: dict[str, Any] = {
        "password": Path("/secrets/password").read_text(),
        "ssl": True,
        "ssl_ca_certs": "/secrets/ca.crt",
        "ssl_certfile": "/secrets/tls.crt",
        "ssl_keyfile": "/secrets/tls.key",
    }
    match kind:
        case "sentinel":
            sentinel: Any = redis.Sentinel
            return sentinel([(host, port)], sentinel_kwargs=options, **options).master_for(
                "mymaster"
            )
        case "cluster":
            return redis.RedisCluster(host, port, **options)
        case "default":
            return redis.Redis(host, port, **options)
    # Like many libraries, the other clients wait for a reply forever. They report every error.
    options.update(socket_timeout=None, socket_keepalive=False, retry=Retry(NoBackoff(), 0))
    return redis.Redis(host, port, **options)


def write(kind: str, host: str, port: int) -> None:
    """The client `reconnecting` uses a new connection for each write, as PHP does."""
    client, reconnects = connect(kind, host, port), kind == "reconnecting"
    for number, _ in enumerate(poll(math.inf, interval=0.5 if reconnects else 0.03)):
        try:
            client.rpush(f"writes:{kind}", number)
            sys.stdout.write(f"{kind} {number}\n")
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            sys.stdout.write(f"{kind}-error {number} {error}\n")
        if reconnects:
            client.connection_pool.disconnect()


if __name__ == "__main__":
    for name in sys.argv[3:]:
        Thread(target=write, args=(name, sys.argv[1], int(sys.argv[2]))).start()
