#include "net/listening_socket.hpp"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <asio/error.hpp>
#include <asio/ip/v6_only.hpp>
#include <asio/local/stream_protocol.hpp>
#include <cerrno>
#include <cstring>
#include <utility>

#include "net/tcp.hpp"

namespace kvcluster::net {
namespace {

using asio::ip::tcp;
using UnixEndpoint = asio::local::stream_protocol::endpoint;

constexpr int kUnixSocketType = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
constexpr std::size_t kMaxSocketPathBytes = sizeof(sockaddr_un::sun_path) - 1;

std::unexpected<Error> listen_error(const Endpoint& address, const std::error_code& error) {
  if (error == asio::error::address_in_use) {
    return fail(
        ErrorCode::kBusy,
        fmt::format(
            "port {} on {} is in use by another process; stop that process or choose another port",
            address.port, address.host));
  }
  // Asio's error category does not map its codes to std::errc.
  if (error == std::error_code(EADDRNOTAVAIL, asio::system_category())) {
    return fail(ErrorCode::kBusy,
                fmt::format("the address {} is not currently assigned to this machine. Assign it, "
                            "or correct --host (Redis's bind)",
                            address.host));
  }
  if (error == asio::error::access_denied) {
    return fail(ErrorCode::kIo,
                fmt::format("permission denied for port {} on {}; choose a port above 1023",
                            address.port, address.host));
  }
  return fail(ErrorCode::kIo,
              fmt::format("cannot listen on {}: {}", address.text(), error.message()));
}

// Prefers IPv4, even if a name such as localhost resolves to IPv6 first. Clients that dial an IP
// address typically use IPv4, and clients that dial the name try both.
Result<asio::ip::address> address_to_bind(const ListenHost& host) {
  const auto endpoints = resolve({host.name, 0});
  if (!endpoints) return std::unexpected(endpoints.error());
  const auto ipv4 = std::ranges::find(*endpoints, tcp::v4(), &tcp::endpoint::protocol);
  return (ipv4 == endpoints->end() ? endpoints->front() : *ipv4).address();
}

// Returns true if the address is repeated, or a wildcard includes it. Binding both would fail.
bool is_redundant(const std::vector<asio::ip::address>& addresses, std::size_t index) {
  const asio::ip::address& own = addresses[index];
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    const asio::ip::address& other = addresses[i];
    if (other == own ? i < index : other.is_unspecified() && other.is_v4() == own.is_v4())
      return true;
  }
  return false;
}

std::error_code open_acceptor(tcp::acceptor& acceptor, const tcp::endpoint& local,
                              bool is_dual_stack, int backlog) {
  std::error_code error;
  acceptor.open(local.protocol(), error);
  if (error) return error;
  set_close_on_exec(acceptor.native_handle());
  acceptor.set_option(tcp::acceptor::reuse_address(true), error);
  if (!error && local.address().is_v6() && !is_dual_stack)
    acceptor.set_option(asio::ip::v6_only(true), error);
  if (!error) acceptor.bind(local, error);
  if (!error) acceptor.listen(backlog, error);
  if (!error) acceptor.non_blocking(true, error);
  return error;
}

std::unexpected<Error> socket_path_error(const std::string& path, const std::string& reason) {
  return fail(
      ErrorCode::kInvalidArgument,
      fmt::format(
          "cannot create the Unix socket {}: {}. Choose a short, unused path in a directory to "
          "which user {} can write",
          path, reason, ::geteuid()));
}

// Redis removes any file. This function keeps a socket that is in use, and a file that has data.
Status remove_stale_socket(const std::string& path) {
  struct stat file{};
  if (::lstat(path.c_str(), &file) != 0) return {};
  if (!S_ISSOCK(file.st_mode) && !(S_ISREG(file.st_mode) && file.st_size == 0))
    return socket_path_error(path, "another kind of file has that name");
  const int probe = ::socket(AF_UNIX, kUnixSocketType, 0);
  if (probe < 0) return socket_path_error(path, std::strerror(errno));
  const UnixEndpoint endpoint(path);
  const bool is_in_use =
      ::connect(probe, endpoint.data(), static_cast<socklen_t>(endpoint.size())) == 0 ||
      errno == EAGAIN;
  ::close(probe);
  if (is_in_use) {
    return fail(ErrorCode::kBusy,
                fmt::format("the Unix socket {} is in use by another process; stop that process "
                            "or choose another path",
                            path));
  }
  if (::unlink(path.c_str()) != 0) return socket_path_error(path, std::strerror(errno));
  return {};
}

ino_t inode_of(const std::string& path) {
  struct stat file{};
  return ::lstat(path.c_str(), &file) == 0 ? file.st_ino : 0;
}

}  // namespace

void ListeningSocket::close() {
  if (inode != 0 && inode == inode_of(address.host))
    static_cast<void>(::unlink(address.host.c_str()));  // the next start replaces a stale file
  // A forked child may share the socket. Without shutdown(), the kernel would keep accepting
  // connections that are never served.
  static_cast<void>(::shutdown(acceptor.native_handle(), SHUT_RDWR));
  std::error_code ignored;
  acceptor.close(ignored);
}

Result<std::vector<ListeningSocket>> listen_on_hosts(asio::io_context& io,
                                                     const std::vector<ListenHost>& hosts,
                                                     std::uint16_t port, int backlog) {
  std::vector<asio::ip::address> addresses;
  for (const ListenHost& host : hosts) {
    const auto address = address_to_bind(host);
    if (!address) return std::unexpected(address.error());
    addresses.push_back(*address);
  }
  std::vector<ListeningSocket> sockets;
  auto failure = fail(ErrorCode::kInvalidArgument, "there is no address to listen on");
  for (std::size_t i = 0; i < hosts.size(); ++i) {
    if (is_redundant(addresses, i)) continue;
    const ListenHost& host = hosts[i];
    const tcp::endpoint local(addresses[i], port);
    ListeningSocket socket(io);
    if (const auto error = open_acceptor(socket.acceptor, local, host.is_dual_stack, backlog)) {
      failure = listen_error({host.name, port}, error);
      // As in Redis, every IPv6 address is optional on a kernel without IPv6.
      if (error.value() == EAFNOSUPPORT || (host.is_optional && error.value() == EADDRNOTAVAIL))
        continue;
      return failure;
    }
    port = socket.acceptor.local_endpoint().port();
    socket.protocol = local.protocol();
    socket.address = {host.name, port};
    sockets.push_back(std::move(socket));
  }
  if (sockets.empty()) return failure;
  return sockets;
}

Result<ListeningSocket> listen_on_path(asio::io_context& io, const std::string& path, mode_t mode,
                                       int backlog) {
  if (path.size() > kMaxSocketPathBytes)
    return socket_path_error(path, fmt::format("the path exceeds {} bytes", kMaxSocketPathBytes));
  KV_TRY(remove_stale_socket(path));
  const int descriptor = ::socket(AF_UNIX, kUnixSocketType, 0);
  if (descriptor < 0) return socket_path_error(path, std::strerror(errno));
  ListeningSocket socket(io);
  std::error_code error;
  socket.acceptor.assign(socket.protocol, descriptor, error);
  if (error) {
    ::close(descriptor);
    return socket_path_error(path, error.message());
  }
  // No client can connect before listen(), so none can evade the mode.
  const UnixEndpoint endpoint(path);
  if (::bind(descriptor, endpoint.data(), static_cast<socklen_t>(endpoint.size())) != 0 ||
      (mode != 0 && ::chmod(path.c_str(), mode) != 0) || ::listen(descriptor, backlog) != 0) {
    return socket_path_error(path, std::strerror(errno));
  }
  socket.address = {path, 0};
  socket.inode = inode_of(path);
  return socket;
}

}  // namespace kvcluster::net
