"""Binds a redis-py connection pool to a cluster.

Binding replaces the pool's connection class with one that fails over between the cluster's nodes.

Libraries rebuild a pool from its `connection_class` and `connection_kwargs`, and pass the kwargs to
a plain `redis.Redis`. The kwargs therefore hold only redis-py's options. The addresses and the
retry policy are an attribute of a connection class that is created for each pool.
"""

from __future__ import annotations

import copyreg
from abc import ABCMeta
from collections.abc import Sequence
from dataclasses import fields, replace
from typing import Any, TypeAlias
from urllib.parse import urlsplit

import redis.asyncio
from redis.connection import to_bool

from kvcluster.client.directory import (
    DEFAULT_PORT,
    Address,
    Directory,
    StickyNodeDirectory,
    parse_address,
)
from kvcluster.client.redis_versions import connections, without_maintenance_notifications
from kvcluster.client.request import Request
from kvcluster.client.retry import Policy, Run

Nodes: TypeAlias = str | Sequence[str | Address]

# The default port of a `redis://` URL and of redis-py's own pools.
REDIS_PORT = 6379
_UNLIMITED_CONNECTIONS = 2**31
_UNIX_CONNECTIONS = redis.UnixDomainSocketConnection, redis.asyncio.UnixDomainSocketConnection


class Cluster:
    """The addresses and the retry policy that the clients of a pool share. Thread-safe."""

    def __init__(self, nodes: list[Address], home: str | Address | None, policy: Policy) -> None:
        self.home = home
        self.policy = policy
        self.directory = Directory(nodes) if home is None else StickyNodeDirectory(nodes, home)

    def run(self, requests: Sequence[Request]) -> Run:
        return Run(requests, self.directory, self.policy)

    def replace(self, **options: Any) -> Cluster:
        """Returns a copy with other `nodes`, another `home` or other fields of `Policy`."""
        nodes, home = options.pop("nodes", self.directory.nodes), options.pop("home", self.home)
        return Cluster(nodes, home, replace(self.policy, **options))


class _BoundClass(ABCMeta):
    """The type of a pool's connection class. It lets pickle recreate that class."""

    cluster: Cluster


def _bound_class(bases: tuple[type, ...], cluster: Cluster) -> _BoundClass:
    return _BoundClass(bases[-1].__name__, bases, {"cluster": cluster, "__module__": __name__})


copyreg.pickle(_BoundClass, lambda cls: (_bound_class, (cls.__bases__, cls.cluster.replace())))


def _parse_nodes(nodes: Nodes, port: int) -> list[Address]:
    nodes = [name.strip() for name in nodes.split(",")] if isinstance(nodes, str) else list(nodes)
    # The message must not repeat a URL, which may contain a password.
    if any("://" in str(node) for node in nodes):
        raise ValueError("expected host:port instead of a URL. For a URL, use Client.from_url")
    return [parse_address(node, port) for node in nodes]


def split_options(
    *, is_asyncio: bool = False, **options: Any
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns the cluster options, and the redis-py options with this package's defaults."""
    names = ("nodes", "home", *(field.name for field in fields(Policy)))
    cluster_options = {
        name: value for name in names if (value := options.pop(name, None)) is not None
    }
    # A URL gives these as strings.
    for name, convert in (("attempt_timeout", float), ("exactly_once", to_bool)):
        if name in cluster_options:
            cluster_options[name] = convert(cluster_options[name])
    port = options.setdefault("port", DEFAULT_PORT)
    if "home" in cluster_options:
        cluster_options["home"] = parse_address(cluster_options["home"], port)
    if "nodes" in cluster_options:
        cluster_options["nodes"] = _parse_nodes(cluster_options["nodes"], port)
        if cluster_options["nodes"]:
            options["host"], options["port"] = cluster_options["nodes"][0]
    options["max_connections"] = options.get("max_connections") or _UNLIMITED_CONNECTIONS
    options.setdefault("retry", None)
    return cluster_options, without_maintenance_notifications(is_asyncio) | options


def split_url(url: str) -> tuple[str, dict[str, str]]:
    """Moves a list of addresses, which redis-py cannot parse, from a URL into an option."""
    parts = urlsplit(url.replace("[", "%5B").replace("]", "%5D"))
    credentials, at, hosts = parts.netloc.rpartition("@")
    if "," not in hosts:
        return url, {}
    hosts = hosts.replace("%5B", "[").replace("%5D", "]")
    return parts._replace(netloc=f"{credentials}{at}localhost").geturl(), {"nodes": hosts}


def enable_failover(pool: Any, failover_class: type, options: dict[str, Any]) -> Cluster:
    """Adds `failover_class` to the connections of a pool, unless they have it already.

    Returns:
        The pool's cluster. If the pool was bound before, `options` apply only to the result.

    Raises:
        ValueError: There is no address, or the pool uses an unsupported feature.
    """
    kwargs, base = pool.connection_kwargs, pool.connection_class
    if getattr(pool, "cache", None) is not None:
        raise ValueError("kvcluster.Client does not support client-side caching. Use redis.Redis.")
    if hasattr(pool, "sentinel_manager"):
        raise ValueError("kvcluster.Client does not support Sentinel pools. Pass it the nodes.")
    if "path" in kwargs or issubclass(base, _UNIX_CONNECTIONS):
        raise ValueError("Pools of Unix sockets cannot fail over. Use host:port, or redis.Redis.")
    if isinstance(base, _BoundClass):
        return base.cluster.replace(**options) if options else base.cluster
    address = kwargs.get("host", "localhost"), int(kwargs.get("port", REDIS_PORT))
    policy = Policy(float(kwargs.get("socket_timeout") or Policy().timeout))
    cluster = Cluster([address], None, policy).replace(**options)
    pool.connection_class = _bound_class((failover_class, base), cluster)
    for connection in connections(pool):
        connection.__class__ = pool.connection_class
    return cluster


def node_options(pool: Any, address: str | Address, timeout: float) -> dict[str, Any]:
    """Returns the options of a plain pool for one node, without retries or decoding."""
    host, port = parse_address(address, DEFAULT_PORT)
    inherited = {
        name: value
        for name, value in pool.connection_kwargs.items()
        if not name.startswith(("maint_", "orig_", "retry"))
    }
    return inherited | {
        "connection_class": pool.connection_class.__bases__[-1],
        "host": host,
        "port": port,
        "decode_responses": False,
        "socket_timeout": timeout,
        "socket_connect_timeout": timeout,
        **without_maintenance_notifications(isinstance(pool, redis.asyncio.ConnectionPool)),
    }
