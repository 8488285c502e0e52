"""An application pod. Writes to the Service at the given address until the key `stop` is set."""

import math
import sys
import time
from pathlib import Path

import redis

from kvcluster.cli.polling import poll


def main(host: str, port: int) -> None:
    client = redis.Redis(
        host,
        port,
        password=Path("/secrets/password").read_text(),
        ssl=True,
        ssl_ca_certs="/secrets/ca.crt",
        ssl_certfile="/secrets/tls.crt",
        ssl_keyfile="/secrets/tls.key",
        socket_timeout=2,
    )
    acknowledged = []
    last_write, longest_gap = time.monotonic(), 0.0
    for number, _ in enumerate(poll(math.inf, interval=0.05)):
        try:
            client.set(f"write:{number}", number)
            acknowledged.append(f"write:{number}")
            now = time.monotonic()
            last_write, longest_gap = now, max(longest_gap, now - last_write)
            if client.exists("stop"):
                break
        except redis.RedisError as error:
            print(time.strftime("%T"), error)
    print(len(acknowledged), client.exists(*acknowledged), f"{longest_gap:.1f}")
    client.delete("stop", *acknowledged)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
