"""Stand-ins for nodes and for a DNS server, whose answers a test controls."""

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
        self.checks = 0
        self.port = _serve(stack, _TcpServer(host, ports[0], self._answer_client))
        self.http_port = _serve(stack, _TcpServer(host, ports[1], self._answer_check))

    def _answer_client(self, client: socket.socket) -> None:
        while client.recv(1):
            client.sendall(bytes([self.number]))

    def _answer_check(self, client: socket.socket) -> None:
        if client.recv(4096).startswith(b"GET /readyz "):
            self.checks += 1
            status, body = (200, b"ok\n") if self.is_ready else (503, b"no leader\n")
            head = b"HTTP/1.0 %d Status\r\nContent-Length: %d\r\n\r\n" % (status, len(body))
            client.sendall(head + body)


class FakeDns:
    """Gives the IPv4 addresses in `addresses`. Every other query fails with `error_code`."""

    SERVER_FAILURE, NO_SUCH_NAME = 2, 3

    def __init__(self, stack: ExitStack) -> None:
        self.addresses: dict[str, str] = {}
        self.error_code = self.NO_SUCH_NAME
        dns = self

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                query, server = self.request
                server.sendto(dns.answer(query), self.client_address)

        self.port = _serve(stack, socketserver.UDPServer(("127.0.0.1", 0), Handler))

    def answer(self, query: bytes) -> bytes:
        """Returns the response to a query with one question (RFC 1035, section 4.1)."""
        labels, at = [], 12
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode())
            at += 1 + length
        question, address = query[12 : at + 5], self.addresses.get(".".join(labels))
        record = b""
        if address and question.endswith(b"\0\1\0\1"):  # Type A, class IN.
            record = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton(address)
        flags = bytes([0x81, 0x80 | (0 if address else self.error_code)])
        return query[:2] + flags + bytes([0, 1, 0, bool(record), 0, 0, 0, 0]) + question + record
