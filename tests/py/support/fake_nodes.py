"""Stand-ins for nodes, whose answers a test controls."""

import socket
import socketserver
import struct
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from queue import Queue

# See cpp/wire/link.hpp and probe_report.cpp.
_HEADER = struct.Struct("<BQI")
_OPEN, _REPORT = 0x90, 0x97


def _serve(stack: ExitStack, server: socketserver.TCPServer) -> int:
    """Runs the server until `stack` closes. Returns its port."""
    stack.enter_context(server)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    stack.callback(server.shutdown)
    return int(server.server_address[1])


class _TcpServer(socketserver.ThreadingTCPServer):
    daemon_threads = True
    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, host: str, port: int, handle: Callable[[socket.socket], None]) -> None:
        super().__init__((host, port), socketserver.BaseRequestHandler)
        self._handle = handle

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        with suppress(OSError):
            self._handle(request)


class FakeNode:
    """Answers each byte with its number. Its probes and its `/readyz` follow `is_ready`.

    Attributes:
        is_old: Rejects probes, as version 0.8.0 does.
        clients: If set, it gets the connections of the clients instead.
    """

    def __init__(
        self,
        stack: ExitStack,
        number: int,
        host: str = "127.0.0.1",
        ports: tuple[int, int] = (0, 0),
    ) -> None:
        self.number = number
        self.is_ready = True
        self.is_old = False
        self.clients: Queue[socket.socket] | None = None
        self.reason = b"no leader"
        self.checks = 0
        self.received = bytearray()
        self._is_stopping = False
        self._client_port = stack.enter_context(ExitStack())
        self.port = _serve(self._client_port, _TcpServer(host, ports[0], self._answer_client))
        self._http = stack.enter_context(ExitStack())
        self.http_port = _serve(self._http, _TcpServer(host, ports[1], self._answer_check))

    def stop_listening(self) -> None:
        """Refuses new clients and keeps the others, as a stopping node does."""
        self._is_stopping = True
        self._client_port.close()

    def stop_http(self) -> None:
        self._http.close()

    def answer_in_background(self, link: socket.socket) -> None:
        """Answers the probes on a connection that the test has accepted."""

        def answer() -> None:
            with suppress(OSError):
                self._answer_probes(link)

        threading.Thread(target=answer, daemon=True).start()

    def _answer_probes(self, link: socket.socket) -> None:
        while (message := link.recv(_HEADER.size, socket.MSG_WAITALL)) and not self.is_old:
            if message[0] == _OPEN:
                self.checks += 1
                problem = b"" if self.is_ready else self.reason
                report = struct.pack("<Ix?xB", 0, self._is_stopping, len(problem)) + problem
                link.sendall(_HEADER.pack(_REPORT, 0, len(report) + 2) + report + bytes(2))

    def _answer_client(self, client: socket.socket) -> None:
        if client.recv(1, socket.MSG_PEEK) == bytes([_OPEN]):
            self._answer_probes(client)
            return
        if self.clients is not None:
            self.clients.put(socket.socket(fileno=client.detach()))
            return
        while byte := client.recv(1):
            self.received += byte
            client.sendall(bytes([self.number]))

    def _answer_check(self, client: socket.socket) -> None:
        if client.recv(4096).startswith(b"GET /readyz "):
            self.checks += 1
            status, body = (200, b"ok\n") if self.is_ready else (503, self.reason + b"\n")
            head = b"HTTP/1.0 %d Status\r\nContent-Length: %d\r\n\r\n" % (status, len(body))
            client.sendall(head + body)
