"""Sends connections to Redis's usual port to the server under test.

Many tests know no other address than localhost:6379. Python imports this file at its start when
the folder is on `PYTHONPATH`, so it also covers the workers that those tests start.
"""

import os
import socket
from typing import Any

_USUAL_PORT = 6379
_PORT = int(os.environ["COMPATIBILITY_PORT"])
_connect = socket.socket.connect


def _redirected_connect(self: socket.socket, address: Any) -> None:
    if isinstance(address, tuple) and address[1] == _USUAL_PORT:
        address = (address[0], _PORT, *address[2:])
    _connect(self, address)


socket.socket.connect = _redirected_connect  # type: ignore[assignment,method-assign]
