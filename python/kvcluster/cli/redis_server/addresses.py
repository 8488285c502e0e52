"""Maps Redis's `bind`, which is a list, to the one address on which `kvstore` listens."""

import ipaddress
import socket

_WILDCARDS = {"*": "0.0.0.0", "::*": "::"}
ALL_INTERFACES = "* -::*"  # Redis's default. A leading dash marks an address as optional.


def choose_host(bind: str) -> tuple[str, list[str]]:
    """Returns the address to listen on, and the addresses of `bind` that it does not cover."""
    hosts: list[str] = []
    for number, word in enumerate(words := bind.split(), 1):
        host = _WILDCARDS.get(word.removeprefix("-"), word.removeprefix("-"))
        if len(words) > 1 and not _is_address(host):  # It may be a misspelled option.
            raise ValueError(f"value {number} of bind is neither an address nor a known host name")
        if host not in hosts and (not word.startswith("-") or _is_available(host)):
            hosts.append(host)
    if "::" in hosts and "0.0.0.0" in hosts and _has_dual_stack():
        return "::", []
    if "0.0.0.0" in hosts:
        return "0.0.0.0", [host for host in hosts if ":" in host]
    # Clients that connect to localhost try both 127.0.0.1 and ::1.
    needed = [host for host in hosts if host not in ("::1", "localhost")] or hosts[:1]
    if len(needed) != 1:
        raise ValueError(
            f"bind {bind!r} names {len(needed)} usable addresses, but a node listens on exactly "
            "one. Choose one of them, or use 0.0.0.0 for all"
        )
    if _is_ipv6_wildcard(needed[0]) and _has_dual_stack():
        raise ValueError(
            f"bind {bind!r} excludes IPv4, but a node on :: also accepts IPv4 clients. Name one "
            "address, or use 0.0.0.0 :: for all"
        )
    return needed[0], [host for host in hosts if host != needed[0]]


def is_wildcard(host: str) -> bool:
    return host in _WILDCARDS.values()


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _is_ipv6_wildcard(host: str) -> bool:
    return ":" in host and not host.strip(":0")


def _is_address(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except (OSError, UnicodeError):
        return False


def _is_available(host: str) -> bool:
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return True


def _has_dual_stack() -> bool:
    """Whether a listener on :: also accepts IPv4 clients."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            return not probe.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
    except OSError:
        return False
