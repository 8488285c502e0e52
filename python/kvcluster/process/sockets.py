"""Finds the process at the other end of a local TCP connection."""

import contextlib
import os
import socket
import stat
import struct
from pathlib import Path

from kvcluster.client.directory import Address

# See sock_diag(7).
_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_NLM_F_REQUEST = 1
_ANY = -1
_HEADER = struct.Struct("=IHH8x")  # length, type, flags
_FILTER = struct.Struct("=BBxxi")  # family, protocol, states
_SOCKET_ID = struct.Struct("!HH16s16s4xq")  # ports, hosts, cookie
_REPLY = struct.Struct("=84xI")  # inode


def socket_inode(local: Address, remote: Address) -> int:
    """Returns the inode of the IPv4 socket with these addresses, or 0 if it is closed."""
    hosts = socket.inet_aton(local[0]), socket.inet_aton(remote[0])
    body = _FILTER.pack(socket.AF_INET, socket.IPPROTO_TCP, _ANY)
    body += _SOCKET_ID.pack(local[1], remote[1], *hosts, _ANY)
    header = _HEADER.pack(_HEADER.size + len(body), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST)
    with (
        contextlib.suppress(OSError),
        socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel,
    ):
        kernel.send(header + body)
        reply = kernel.recv(4096)
        if _HEADER.unpack_from(reply)[1] == _SOCK_DIAG_BY_FAMILY:
            return int(_REPLY.unpack_from(reply)[0])
    return _search_all_sockets(local, remote)


def has_socket(pid: int, inode: int) -> bool:
    """Returns whether the process has the socket open. An exited process has none."""
    with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as files:
        for file in files:
            with contextlib.suppress(OSError):  # The descriptor was just closed.
                if file.stat().st_ino == inode and stat.S_ISSOCK(file.stat().st_mode):
                    return True
    return False


def _search_all_sockets(local: Address, remote: Address) -> int:
    """For kernels without sock_diag. On a busy machine, this can outlast a peer's handshake."""
    endpoints = f"{_proc_address(local)} {_proc_address(remote)}"
    lines = Path("/proc/net/tcp").read_text().splitlines()
    # sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode
    return max((int(line.split()[9]) for line in lines if endpoints in line), default=0)


def _proc_address(address: Address) -> str:
    host, port = address
    return f"{int.from_bytes(socket.inet_aton(host), 'little'):08X}:{port:04X}"
