"""Passes a secret in a sealed file in memory. No disk or other user ever sees it."""

import ctypes
import fcntl
import os
from typing import BinaryIO

# From <linux/memfd.h> and <linux/fcntl.h>. The Python builds of conda-forge lack these names and
# `os.memfd_create`.
_MFD_ALLOW_SEALING = 2
_F_ADD_SEALS = 1033
_F_GET_SEALS = 1034
_F_SEAL_WRITE = 8


def memory_file(secret: str) -> str:
    """Returns a path with `secret` that survives exec."""
    descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(b"secret", _MFD_ALLOW_SEALING)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "memfd_create")
    os.fchmod(descriptor, 0o600)
    os.write(descriptor, os.fsencode(secret))
    # The seal marks the content as the exact secret, so it is not parsed as a password file.
    fcntl.fcntl(descriptor, _F_ADD_SEALS, _F_SEAL_WRITE)
    return f"/proc/self/fd/{descriptor}"


def is_memory_file(file: BinaryIO) -> bool:
    try:
        return bool(fcntl.fcntl(file, _F_GET_SEALS) & _F_SEAL_WRITE)
    except OSError:  # A file on a disk has no seals.
        return False
