// Opens the non-blocking, close-on-exec sockets on which a Listener accepts connections.
#pragma once

#include <sys/types.h>

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "net/ip_address.hpp"

namespace kvcluster::net {

// Asio's TCP classes also hold Unix sockets, because waiting, reading and writing use only the
// descriptor. Their endpoint functions must not be called for a Unix socket.
struct ListeningSocket {
  explicit ListeningSocket(asio::io_context& io) : acceptor(io) {}

  [[nodiscard]] bool is_unix() const { return address.port == 0; }
  // Also removes the file of a Unix socket, unless another process has replaced it.
  void close();

  asio::ip::tcp::acceptor acceptor;
  asio::ip::tcp protocol = asio::ip::tcp::v4();
  Endpoint address;  // a Unix socket has its path and port 0, as in Redis's CLIENT LIST
  ino_t inode = 0;   // of a Unix socket's file
};

// Listens on the same port of all hosts, and returns at least one socket. Port 0 picks a free port.
// Errors: kBusy (the port is in use, or the address is missing), kInvalidArgument, kIo.
[[nodiscard]] Result<std::vector<ListeningSocket>> listen_on_hosts(
    asio::io_context& io, const std::vector<ListenHost>& hosts, std::uint16_t port, int backlog);

// Listens on a Unix socket, and replaces a stale one. With `mode` 0, the umask decides.
// A path that starts with a null byte is an abstract name, which has neither a file nor a mode.
// Errors: kBusy (another process listens there), kInvalidArgument.
[[nodiscard]] Result<ListeningSocket> listen_on_path(asio::io_context& io, const std::string& path,
                                                     mode_t mode, int backlog);

}  // namespace kvcluster::net
