"""Runs the asyncio recipes on a synchronous client, without an event loop.

The recipes await nothing but their client. The coroutines of an adapted client block instead of
suspending, so a recipe's coroutine completes in a single step.
"""

from collections.abc import Callable, Coroutine
from contextlib import closing
from typing import Any, TypeVar, cast

from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.sync import Client

T = TypeVar("T")


class _Adapter:
    """Exposes the commands of a client as coroutine functions."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._cluster = client._cluster
        self.connection_pool = client.connection_pool
        self.get_encoder = client.get_encoder

    def __getattr__(self, name: str) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def call(*args: Any, **kwargs: Any) -> Any:
            return getattr(self._client, name)(*args, **kwargs)

        return call


def adapt(client: Client) -> AsyncClient:
    """Gives a synchronous client the interface of the asyncio client."""
    if isinstance(client, AsyncClient):
        raise TypeError("use kvcluster.recipes.asyncio with an asyncio client")
    return cast(AsyncClient, _Adapter(client))


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Returns the result of a coroutine that never suspends."""
    with closing(coroutine):
        try:
            coroutine.send(None)
        except StopIteration as stop:
            return cast(T, stop.value)
    raise RuntimeError("a recipe awaited something other than its client")
