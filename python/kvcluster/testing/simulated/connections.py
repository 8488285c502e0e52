"""The connections between the clients and a simulated cluster."""

from __future__ import annotations

import errno
import itertools
import os
import select
import socket
import threading
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

from kvcluster._core.sim import ScriptedCluster
from kvcluster.client.directory import Address
from kvcluster.testing.command_faults import Command, CommandFault, CommandFaults, Stage
from kvcluster.testing.conversation import Conversation
from kvcluster.testing.simulated.places import Callers, Place, find_callers
from kvcluster.testing.simulated.scheduler import Scheduler, ThreadGroup

DOMAIN = "kvcluster.invalid"
PORT = 6379
PROXY_ADDRESS = f"proxy.{DOMAIN}", PORT
_PROXY = -1  # In place of a node's ID.
_ROUND_TRIP_SECONDS = 0.0003
_CONNECT_SECONDS = 127.0  # Linux gives up on a silent host after this time.
_POLL_SECONDS = 0.005
_FAULTS = ThreadGroup("fault", -1)
# No real file has such a descriptor, and no later simulation reuses it.
_file_numbers = itertools.count(2**30)


def node_address(node: int) -> Address:
    return f"node{node}.{DOMAIN}", PORT


def _os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


@dataclass(slots=True)
class Sent:
    """A command in the timeline."""

    time_us: int
    sender: ThreadGroup
    command: Command
    socket: Socket
    callers: Callers
    proxy_node: int = 0  # The node that the proxy was using, if the command went through it.
    reply: bytes | None = None  # Its start.
    reply_end: int = 0  # The client has the reply once it has read this many bytes.
    was_sent: bool = True

    @property
    def place(self) -> Place:
        return Place(self.command.name, self.callers.innermost)


class Connections:
    """All connections of a cluster, and the faults of `url`. Its members are as in `ClientProxy`.

    Attributes:
        sent: The commands of the application.
        on_command: Receives each of them, and may arm a fault for it.
        powered_off: The nodes whose machine does not answer.
        by_file: The sockets that their clients have not closed, by file descriptor.
    """

    def __init__(
        self,
        core: ScriptedCluster,
        scheduler: Scheduler,
        faults: CommandFaults,
        choose_node: Callable[[], Address | None],
    ) -> None:
        self.core, self.scheduler, self.faults = core, scheduler, faults
        self.delay_seconds = 0.0
        self.sent: list[Sent] = []
        self.on_command: Callable[[Sent], None] = lambda sent: None
        self.powered_off: set[int] = set()
        self.by_id: dict[int, Socket] = {}
        self.by_file: dict[int, Socket] = {}
        self.is_closed = False
        self._choose_node = choose_node
        self._nodes = {node_address(node): node for node in range(1, 8)}
        self._is_url_silent = False
        self._silenced: list[Socket] = []

    def route(self, address: Address) -> int | None:
        """Returns the node that accepts a connection, 0 for a refusal, or None for no answer."""
        if address == PROXY_ADDRESS and self.core.proxy_node():
            return _PROXY
        target: Address | None = address
        if address == (DOMAIN, PORT):
            try:
                target = None if self._is_url_silent else self._choose_node()
            except ConnectionRefusedError:
                return 0
        if target is None or (node := self._nodes.get(target, 0)) in self.powered_off:
            return None
        return node if node and self.core.is_running(node) else 0

    def silence(self, *, new: bool) -> None:
        self._is_url_silent |= new
        self._silence(lambda each: each.is_url)

    def heal(self) -> None:
        self.delay_seconds, self._is_url_silent = 0.0, False
        self._end_silence(lambda each: each.is_url)

    def cut_all(self) -> None:
        self.cut_except(())

    def cut_except(self, nodes: Collection[Address]) -> None:
        self.cut_where(lambda each: each.is_url and node_address(each.node) not in nodes)

    def cut_where(self, is_lost: Callable[[Socket], bool]) -> None:
        for each in list(filter(is_lost, self.by_id.values())):
            each.cut()

    def power_off(self, node: int) -> None:
        """The node's direct connections stay silent until its machine is back."""
        self.powered_off.add(node)
        self._silence(lambda each: each.node == node and not each.is_url)

    def power_on(self, node: int) -> None:
        self.powered_off.discard(node)
        self._end_silence(lambda each: each.node == node and not each.is_url)

    def close(self) -> None:
        self.is_closed = True

    def _silence(self, is_affected: Callable[[Socket], bool]) -> None:
        for each in list(filter(is_affected, self.by_id.values())):
            each.unlink()
            self._silenced.append(each)

    def _end_silence(self, is_affected: Callable[[Socket], bool]) -> None:
        for each in list(filter(is_affected, self._silenced)):
            self._silenced.remove(each)
            each.cut()


class Socket:
    """The methods of a client's `socket.socket`, and the relay between it and a node.

    Attributes:
        node: 0 until it is connected.
        user: The task that has used it last.
        is_observed: Whether its commands are recorded and get faults.
    """

    def __init__(self, hub: Connections, timeout: float | None) -> None:
        self.node, self.is_url, self.user, self.is_observed = 0, False, hub.scheduler.group, True
        self._hub, self._scheduler, self._timeout = hub, hub.scheduler, timeout
        self._talk = Conversation(hub.faults, self._on_command, self._on_reply)
        self._unanswered: dict[Command, Sent] = {}
        self._running: dict[Stage, CommandFault] = {}
        self._input = bytearray()
        self._delayed_until = 0.0
        self._has_ended = self.is_closed = False
        self._empty_polls = self._connect_error = self.bytes_read = 0
        self._callers = Callers()
        self._id, self._file = -1, next(_file_numbers)
        hub.by_file[self._file] = self

    @property
    def is_left_over(self) -> bool:
        """Whether it has outlived its cluster."""
        return self._hub.is_closed

    @property
    def events(self) -> int:
        """What `poll` reports."""
        is_writable = self.node or self._connect_error
        return select.POLLIN * self._is_readable() | select.POLLOUT * bool(is_writable)

    def connect(self, address: Address) -> None:
        deadline = self._scheduler.after(_CONNECT_SECONDS)
        self.is_url = address == (DOMAIN, PORT)

        def attempt() -> None:
            if self.is_closed:
                return
            if node := self._hub.route(address):
                self._link(node)
            elif node is None and self._scheduler.now() < deadline:
                self._scheduler.call_later(_POLL_SECONDS, attempt)
            else:
                self._connect_error = errno.ETIMEDOUT if node is None else errno.ECONNREFUSED

        self._scheduler.call_later(_ROUND_TRIP_SECONDS, attempt)
        if self._timeout == 0:
            raise _os_error(errno.EINPROGRESS)
        if not self._scheduler.wait(lambda: self.events, self._timeout):
            raise TimeoutError("timed out")
        if self._connect_error:
            raise _os_error(self._connect_error)

    def send(self, data: bytes, flags: int = 0) -> int:
        self.sendall(data := bytes(data))
        return len(data)

    def sendmsg(self, buffers: Iterable[bytes]) -> int:
        return self.send(b"".join(buffers))

    def sendall(self, data: bytes, flags: int = 0) -> None:
        self._check_open()
        if self.is_left_over:  # As in TCP, only the next read fails.
            return
        self._scheduler.check_alive()
        self.user, self._empty_polls = self._scheduler.group, 0
        if self.is_observed:
            self._callers = find_callers()
            self._talk.requests.feed(bytes(data))
            self._forward_requests()
        elif self._is_linked:
            self._hub.core.write(self._id, bytes(data))

    def recv(self, size: int, flags: int = 0) -> bytes:
        if not self._is_readable():
            timeout = self.count_empty_poll() if self._timeout == 0 else self._timeout
            if timeout == 0 or not self._scheduler.wait(self._is_readable, timeout):
                raise _os_error(errno.EAGAIN) if self._timeout == 0 else TimeoutError("timed out")
        self._check_open()
        data = bytes(self._input[:size])
        if not flags & socket.MSG_PEEK:
            del self._input[:size]
            self.bytes_read += len(data)
        return data

    def recv_into(self, buffer: bytearray, nbytes: int = 0, flags: int = 0) -> int:
        data = self.recv(nbytes or len(buffer), flags)
        buffer[: len(data)] = data
        return len(data)

    def count_empty_poll(self) -> float:
        """Returns how long a non-blocking poll waits. A loop of such polls must let time pass."""
        self._empty_polls += 1
        return 0 if self._empty_polls <= 2 else _POLL_SECONDS  # A pool polls before each command.

    def fileno(self) -> int:
        return -1 if self.is_closed else self._file

    def setsockopt(self, *option: object) -> None:
        pass

    def getsockopt(self, level: int, option: int) -> int:
        return self._connect_error if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR) else 0

    def setblocking(self, flag: bool) -> None:
        self._timeout = None if flag else 0

    def settimeout(self, timeout: float | None) -> None:
        self._timeout = timeout

    def gettimeout(self) -> float | None:
        return self._timeout

    def getsockname(self) -> Address:
        return "192.0.2.100", self._id

    def getpeername(self) -> Address:
        return "127.0.0.1" if self.node == _PROXY else f"192.0.2.{self.node}", PORT

    def shutdown(self, how: int) -> None:
        if how != socket.SHUT_WR:
            self.close()

    def close(self) -> None:
        self.is_closed = True
        self._hub.by_file.pop(self._file, None)
        if not self._talk.has_late_request:
            self.unlink()

    def on_news(self) -> None:
        data, has_ended = self._hub.core.read(self._id)
        if self.is_observed:
            self._talk.replies.feed(data)
            self._forward_replies()
        else:
            self._input += data
        if has_ended:
            self.cut()

    def cut(self) -> None:
        """Closes the connection. The client notices once a `before_reply` function has returned."""
        self.unlink()
        self._deliver(None)

    def unlink(self) -> None:
        """Closes the node's end only."""
        if self._hub.by_id.pop(self._id, None):
            self._hub.core.close(self._id)
            self._talk.end()

    @property
    def _is_linked(self) -> bool:
        return self._id in self._hub.by_id

    def _link(self, node: int) -> None:
        core, self.node = self._hub.core, node
        if node == _PROXY:
            faults = CommandFaults(lambda fault: None)
            self._talk = Conversation(faults, self._on_command, self._on_reply)
        self._id = core.connect_to_proxy() if node == _PROXY else core.connect(node)
        self._hub.by_id[self._id] = self

    def _is_readable(self) -> bool:
        if self._input or self.is_closed or self.is_left_over:
            return True
        return self._has_ended and not any(each.calls_function for each in self._running.values())

    def _check_open(self) -> None:
        if self.is_closed:
            raise _os_error(errno.EBADF)

    def _forward_requests(self) -> None:
        if self._is_linked and Stage.REQUEST not in self._running:
            data, fault = self._talk.take_requests()
            if data:
                self._hub.core.write(self._id, data)
            self._continue_after(fault, self._forward_requests)

    def _forward_replies(self) -> None:
        if self._is_linked and Stage.REPLY not in self._running:
            data, fault = self._talk.take_replies()
            self._deliver(data)
            self._continue_after(fault, self._forward_replies)

    def _continue_after(self, fault: CommandFault | None, forward: Callable[[], None]) -> None:
        if fault is None:
            if self._talk.is_lost or (self.is_closed and not self._talk.has_late_request):
                self.cut()
            return

        def run() -> None:
            fault.run()
            self._scheduler.wait(None, 0)  # The function may have ended the connection.
            del self._running[fault.stage]
            forward()

        self._running[fault.stage] = fault
        self._scheduler.start(threading.Thread(target=run), _FAULTS)

    def _deliver(self, data: bytes | None) -> None:
        """Passes bytes, or the end of the stream, to the client."""

        def arrive() -> None:
            self._input += data or b""
            self._has_ended |= data is None

        now = self._scheduler.now()
        if data and self.is_url and self._hub.delay_seconds:
            due = self._scheduler.after(self._hub.delay_seconds)
            self._delayed_until = max(self._delayed_until, due)
        if self._delayed_until > now:
            self._delayed_until += 1  # This preserves the order.
            self._scheduler.call_later((self._delayed_until - now) / 1e6, arrive)
        else:
            arrive()

    def _on_command(self, command: Command) -> None:
        if not command.is_auxiliary:
            proxy_node = self._hub.core.proxy_node() if self.node == _PROXY else 0
            sent = Sent(self._scheduler.now(), self.user, command, self, self._callers, proxy_node)
            self._unanswered[command] = sent
            self._hub.sent.append(sent)
            self._hub.on_command(sent)

    def _on_reply(self, command: Command, reply: bytes) -> None:
        if sent := self._unanswered.pop(command, None):
            sent.reply, sent.reply_end = reply[:100], self._talk.reply_bytes
