"""Small files and streams in the formats of Redis."""

import redis

from kvcluster.testing.waiting import wait_until
from tests.harness.resp import pack

EMPTY_RDB = b"REDIS0009\xff" + bytes(8)  # A checksum of 0 is not verified.
MODULE_RDB = b"REDIS0009\x07\x03doc\x81" + bytes(8) + b"\x00" + EMPTY_RDB[9:]


def resp(commands: str) -> bytes:
    """Encodes commands that are separated by semicolons."""
    return pack([command.split() for command in commands.split(";")])


def rewrite_aof(server: redis.Redis) -> None:
    """Makes the current data the base of the append-only file."""
    server.bgrewriteaof()
    wait_until(lambda: not server.info("persistence")["aof_rewrite_in_progress"], "the rewrite")
