"""The parts that the Python programs share."""

import os
import socket
import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

ROLE = sys.argv[1]
URL = urlsplit(os.environ["REDIS_URL"])
SENTINELS = [(host, 26379) for host in os.environ.get("SENTINELS", "").split(",") if host]
TIMEOUTS: dict[str, Any] = {}
if "TIMEOUTS" in os.environ:
    TIMEOUTS = {
        "socket_connect_timeout": 2,
        "socket_timeout": 15,
        "socket_keepalive": True,
        "socket_keepalive_options": {socket.TCP_KEEPIDLE: 5, socket.TCP_KEEPINTVL: 1},
    }


def write_each_line(write: Callable[..., bytes | None]) -> None:
    """Calls `write` with the words of each line. It returns the element that it popped, if any."""
    for line in sys.stdin:
        try:
            print("ok", (write(*line.split()) or b"").decode())
        except Exception as error:
            print(repr(error))
