"""Makes `select`, `poll` and `epoll` accept simulated sockets, and wait in virtual time.

asyncio's standard event loop runs in a simulation because its selector is one of these.
"""

from __future__ import annotations

import asyncio
import errno
import select
import socket
import weakref
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from types import SimpleNamespace
from typing import Any

from kvcluster.testing.simulated.connections import Connections, Socket
from kvcluster.testing.simulated.patches import Function, Patches, caller, simulate
from kvcluster.testing.simulated.scheduler import Killed

_Events = list[tuple[int, int]]
_Peers = weakref.WeakValueDictionary[int, socket.socket]  # The other end of a socket pair.
_ALL_EVENTS = select.POLLIN | select.POLLPRI | select.POLLOUT
# The other events for which Linux's `select` reports a file as readable or writable.
_ALSO_SELECTED = Counter(
    {select.POLLIN: select.POLLHUP | select.POLLERR, select.POLLOUT: select.POLLERR}
)
# An event loop that is never idle lets a millisecond pass after this many iterations.
_BUSY_ITERATIONS = 100
# The coroutines of a killed event loop are cancelled this often before they are abandoned.
_MAX_CANCELLATIONS = 20


class _Poller:
    """The simulated sockets of a `poll` or `epoll` object. The real object has the other files."""

    def __init__(self, hub: Connections, peers: _Peers) -> None:
        self._hub, self._scheduler, self._peers = hub, hub.scheduler, peers
        self._sockets: dict[int, tuple[Socket, int]] = {}
        self._real_files: set[int] = set()
        self._busy_iterations = self._cancellations = 0

    def register(self, original: Function, fd: Any, eventmask: int = _ALL_EVENTS) -> None:
        if (end := self._hub.by_file.get(_number(fd))) is not None:
            self._sockets[end.fileno()] = end, eventmask
        else:
            original(fd, eventmask)
            self._real_files.add(_number(fd))

    def unregister(self, original: Function, fd: Any) -> None:
        if self._sockets.pop(_number(fd), None) is None:
            self._real_files.discard(_number(fd))
            original(fd)

    def forget_closed(self) -> None:
        """`epoll` does this, whereas `poll` reports a closed file."""
        self._sockets = {fd: each for fd, each in self._sockets.items() if fd in self._hub.by_file}

    def poll(self, poll_real: Callable[[float | None], _Events], seconds: float | None) -> _Events:
        def look() -> _Events:
            events = [(fd, end.events & mask) for fd, (end, mask) in self._sockets.items()]
            return [each for each in events if each[1]] + poll_real(0)

        seconds = None if seconds is None or seconds < 0 else seconds
        if (loop := asyncio._get_running_loop()) is not None and caller() == "asyncio":
            return self._poll_for_loop(loop, look, seconds)
        is_real = self._has_real_io(self._real_files)
        if is_real and not self._sockets:  # Like other real I/O, it takes no virtual time.
            return poll_real(seconds)
        if events := look():
            return events
        if seconds == 0:
            seconds = max((end.count_empty_poll() for end, _ in self._sockets.values()), default=0)
        if seconds != 0:
            self._scheduler.wait(look, seconds, is_real=is_real)
            return look()
        return []

    def _poll_for_loop(self, loop: Any, look: Callable[[], _Events], seconds: Any) -> _Events:
        is_real = self._has_real_io(loop._selector.get_map().keys() - {loop._ssock.fileno()})
        try:
            if not (events := look()) and seconds != 0:
                self._busy_iterations = 0
                self._scheduler.wait(look, seconds, is_real=is_real)
                return look()
            self._busy_iterations += 1
            if self._busy_iterations % _BUSY_ITERATIONS == 0:
                self._scheduler.wait(None, 0.001, is_real=is_real)
            return events
        except Killed:  # Otherwise the garbage collector would end the coroutines in a later test.
            self._cancellations += 1
            if self._cancellations > _MAX_CANCELLATIONS or not asyncio.all_tasks(loop):
                raise
            for task in asyncio.all_tasks(loop):
                task.cancel()
            return []

    def _has_real_io(self, files: Iterable[int]) -> bool:
        """Ignores the pairs of non-blocking sockets through which threads wake a loop."""
        peers = (self._peers.get(fd) for fd in files if fd not in self._sockets)
        return any(peer is None or peer.fileno() < 0 or peer.getblocking() for peer in peers)


def simulate_polling(hub: Connections, patches: Patches) -> None:
    epolls: dict[object, _Poller] = {}
    peers = _Peers()

    def create_pair(original: Function, *args: Any, **kwargs: Any) -> Any:
        left, right = original(*args, **kwargs)
        peers.update({left.fileno(): right, right.fileno(): left})
        return left, right

    def poller_of(method: Any) -> _Poller:
        if method.__self__ not in epolls:
            epolls[method.__self__] = _Poller(hub, peers)
        return epolls[method.__self__]

    def poll_epoll(original: Any, timeout: float | None = None, maxevents: int = -1) -> _Events:
        if original.__self__ not in epolls and caller() != "asyncio":  # It has only older files.
            return list(original(timeout, maxevents))
        poller_of(original).forget_closed()
        events = poller_of(original).poll(lambda seconds: original(seconds, maxevents), timeout)
        return events[:maxevents] if maxevents > 0 else events

    def create_poll(original: Function) -> Any:
        real, poller = original(), _Poller(hub, peers)
        return SimpleNamespace(
            register=partial(poller.register, real.register),
            modify=partial(poller.register, real.modify),
            unregister=partial(poller.unregister, real.unregister),
            poll=lambda ms=None: poller.poll(lambda s: real.poll(s and s * 1e3), ms and ms / 1e3),
        )

    def select_files(_: Function, read: Any, write: Any, error: Any, seconds: Any = None) -> Any:
        wanted = {select.POLLIN: [*read], select.POLLOUT: [*write], select.POLLPRI: [*error]}
        poller, masks = select.poll(), Counter[int]()
        for event, files in wanted.items():
            for fd in map(_number, files):
                masks[fd] |= event
                poller.register(fd, masks[fd])
        ready = Counter(dict(poller.poll(seconds and seconds * 1e3)))
        if any(events & select.POLLNVAL for events in ready.values()):
            raise OSError(errno.EBADF, "Bad file descriptor")
        return tuple(
            [each for each in files if ready[_number(each)] & (event | _ALSO_SELECTED[event])]
            for event, files in wanted.items()
        )

    with select.epoll() as sample:
        for method in (sample.register, sample.modify):
            simulate(method, lambda real, *args, **kw: poller_of(real).register(real, *args, **kw))
        simulate(sample.unregister, lambda real, fd: poller_of(real).unregister(real, fd))
        simulate(sample.poll, poll_epoll)
    simulate(select.poll, create_poll)
    simulate(select.select, select_files)
    patches.wrap(socket, "socketpair", create_pair)


def _number(file: Any) -> int:
    return file if isinstance(file, int) else int(file.fileno())
