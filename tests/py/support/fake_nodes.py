"""Stand-ins for nodes, whose answers a test controls."""

import socket
import socketserver
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress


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
    """Answers each byte with its number. Its `/readyz` follows `is_ready`."""

    def __init__(
        self,
        stack: ExitStack,
        number: int,
        host: str = "127.0.0.1",
        ports: tuple[int, int] = (0, 0),
    ) -> None:
        self.number = number
        self.is_ready = True
        self.reason = b"no leader"
        self.checks = 0
        self.received = bytearray()
        self._client_port = stack.enter_context(ExitStack())
        self.port = _serve(self._client_port, _TcpServer(host, ports[0], self._answer_client))
        self.http_port = _serve(stack, _TcpServer(host, ports[1], self._answer_check))

    def stop_listening(self) -> None:
        """Refuses new clients and keeps the others, as a stopping node does."""
        self._client_port.close()

    def _answer_client(self, client: socket.socket) -> None:
        while byte := client.recv(1):
            self.received += byte
            client.sendall(bytes([self.number]))

    def _answer_check(self, client: socket.socket) -> None:
        if client.recv(4096).startswith(b"GET /readyz "):
            self.checks += 1
            status, body = (200, b"ok\n") if self.is_ready else (503, self.reason + b"\n")
            head = b"HTTP/1.0 %d Status\r\nContent-Length: %d\r\n\r\n" % (status, len(body))
            client.sendall(head + body)
