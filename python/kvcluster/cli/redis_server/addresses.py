"""Interprets a list of addresses, as in Redis's `bind` and in `kvstore --host`."""

import ipaddress
import socket

_WILDCARDS = {"*": "0.0.0.0", "::*": "::"}
ALL_INTERFACES = "* -::*"  # Redis's default. A leading dash marks an address as optional.


def hosts(bind: str) -> list[str]:
    names = [word.removeprefix("-") for word in bind.replace(",", " ").split()]
    return [_WILDCARDS.get(name, name) for name in names]


def host_flag(bind: str) -> str:
    """Returns the value of --host that has the meaning of Redis's `bind`."""
    for number, host in enumerate(names := hosts(bind), 1):
        if len(names) > 1 and not _is_address(host):  # It may be a misspelled option.
            raise ValueError(f"value {number} of bind is neither an address nor a known host name")
    return "::*" if _is_ipv6_wildcard(bind) else bind  # To kvstore, :: alone includes IPv4.


def local_host(flag: str) -> str:
    """Returns the address at which this machine reaches a node that has this --host."""
    names = [
        "::1" if _is_ipv6_wildcard(host) else "127.0.0.1" if is_wildcard(host) else host
        for host in hosts("*" if flag == "::" else flag)
    ]
    return max(names, key=lambda host: (_is_available(host), is_loopback(host)))


def advertised_host(flag: str) -> str:
    """Chooses an address that this machine has. `kvstore` would choose before it binds them."""
    return min(
        hosts(flag),
        key=lambda host: (not _is_available(host), is_loopback(host), host in ("::1", "localhost")),
    )


def is_local(flag: str) -> bool:
    return all(map(is_loopback, hosts(flag)))


def is_wildcard(host: str) -> bool:
    return host == "0.0.0.0" or _is_ipv6_wildcard(host)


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
