"""Lets one synchronous test drive either the synchronous or the asyncio recipes."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

import kvcluster.recipes
import kvcluster.recipes.asyncio
from kvcluster import LocalCluster
from kvcluster.recipes.asyncio import scripts


def command_name(words: tuple[Any, ...]) -> str:
    """Returns the name of a command, or `ACQUIRE` or `RELEASE` for the scripts of a lock."""
    named = (name for name in ("ACQUIRE", "RELEASE") if getattr(scripts, name) in words)
    return next(named, words[0])


class Blocking:
    """A proxy that runs an object's coroutines on another thread's event loop."""

    def __init__(self, target: Any, loop: asyncio.AbstractEventLoop) -> None:
        self._target = target
        self._loop = loop

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._target, name)
        if not inspect.ismethod(attribute):
            return attribute

        def call(*args: Any) -> Any:
            result = asyncio.run_coroutine_threadsafe(attribute(*args), self._loop).result()
            return Blocking(result, self._loop) if hasattr(result, "__aenter__") else result

        return call

    def __enter__(self) -> Any:
        return self.__aenter__()

    def __exit__(self, *exc_info: object) -> None:
        self.__aexit__(*exc_info)


class Recipes:
    """Creates recipes on one client: `recipes.Lock(name)` calls `Lock(client, name)`."""

    def __init__(self, client: Any, loop: asyncio.AbstractEventLoop | None = None) -> None:
        self.client = client
        self._loop = loop

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def create(*args: Any, **kwargs: Any) -> Any:
            module = kvcluster.recipes.asyncio if self._loop else kvcluster.recipes
            recipe = getattr(module, name)(self.client, *args, **kwargs)
            return Blocking(recipe, self._loop) if self._loop else recipe

        return create

    def before_commands(self, hook: Callable[..., object]) -> None:
        """Calls `hook` with the name and the words of each command before the client sends it."""
        execute = self.client.execute_command

        def intercept(*words: Any, **options: Any) -> Any:
            hook(command_name(words), *words)
            return execute(*words, **options)

        self.client.execute_command = intercept

    def before_next(self, command: str, action: Callable[[], object]) -> None:
        """Calls `action` once, before the client next sends `command`."""
        pending = [action]
        self.before_commands(lambda name, *_: name == command and pending and pending.pop()())

    def after_each(self, command: str, action: Callable[[], object]) -> None:
        """Calls `action` whenever the client has the reply to `command`, before it returns it."""
        execute = self.client.execute_command

        def finish(words: tuple[Any, ...], reply: Any) -> Any:
            if command_name(words) == command:
                action()
            return reply

        def intercept(*words: Any, **options: Any) -> Any:
            return finish(words, execute(*words, **options))

        async def intercept_async(*words: Any, **options: Any) -> Any:
            return finish(words, await execute(*words, **options))

        self.client.execute_command = intercept_async if self._loop else intercept


@contextmanager
def open_recipes(cluster: LocalCluster, api: str, **options: Any) -> Iterator[Recipes]:
    """Connects a client with `options`. `api` is "sync" or "asyncio"."""
    if api == "sync":
        with cluster.client(timeout=60.0, **options) as client:
            yield Recipes(client)
        return
    with closing(asyncio.new_event_loop()) as loop:
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        try:
            async_client = cluster.async_client(timeout=60.0, **options)
            with Blocking(async_client, loop):
                yield Recipes(async_client, loop)
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
