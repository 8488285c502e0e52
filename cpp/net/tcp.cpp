#include "net/tcp.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <asio/error.hpp>
#include <asio/ip/address.hpp>

namespace kvcluster::net {
namespace {

using asio::ip::tcp;

// Returns a descriptor number above those that clients normally use, even if RLIMIT_NOFILE is low.
int min_peer_descriptor() {
  constexpr rlim_t kDefault = 1U << 14U;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return kDefault;
  return static_cast<int>(std::min(kDefault, limit.rlim_cur - limit.rlim_cur / 8));
}

std::unexpected<Error> socket_option_error(const std::error_code& error) {
  return fail(ErrorCode::kIo, fmt::format("cannot set a socket option: {}", error.message()));
}

void set_int_option(const tcp::socket& socket, int level, int name, int value) {
  // Best effort. Without the option, a dead host is only detected later.
  (void)::setsockopt(const_cast<tcp::socket&>(socket).native_handle(), level, name, &value,
                     sizeof(value));
}

// Moves the socket to a high descriptor, so that peers detect a crash sooner. Linux closes the
// descriptors of a killed process in descending order, at roughly 10 microseconds per client.
Status move_to_high_descriptor(tcp::socket& socket) {
  std::error_code error;
  const tcp protocol = socket.local_endpoint(error).protocol();
  if (error) return socket_option_error(error);
  const int moved = ::fcntl(socket.native_handle(), F_DUPFD_CLOEXEC, min_peer_descriptor());
  if (moved < 0) return {};  // no high descriptor is free
  socket.close(error);
  socket.assign(protocol, moved, error);
  if (error) {
    ::close(moved);
    return socket_option_error(error);
  }
  return {};
}

}  // namespace

void set_close_on_exec(int descriptor) {
  const int flags = ::fcntl(descriptor, F_GETFD);
  if (flags >= 0) (void)::fcntl(descriptor, F_SETFD, flags | FD_CLOEXEC);
}

Status configure_socket(tcp::socket& socket) {
  std::error_code error;
  set_close_on_exec(socket.native_handle());
  socket.non_blocking(true, error);
  if (error) return socket_option_error(error);
  socket.set_option(tcp::no_delay(true), error);
  if (error) return socket_option_error(error);
  return {};
}

Status configure_peer_socket(tcp::socket& socket) {
  KV_TRY(move_to_high_descriptor(socket));
  KV_TRY(configure_socket(socket));
  enable_keepalive(socket, std::chrono::seconds(5), std::chrono::seconds(1), 5);
  set_int_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, 10'000);  // milliseconds to wait for an ACK
  return {};
}

void enable_keepalive(tcp::socket& socket, std::chrono::seconds idle, std::chrono::seconds interval,
                      int probes) {
  set_int_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_int_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, static_cast<int>(idle.count()));
  set_int_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, static_cast<int>(interval.count()));
  set_int_option(socket, IPPROTO_TCP, TCP_KEEPCNT, probes);
}

Result<std::vector<tcp::endpoint>> resolve(const Endpoint& endpoint) {
  std::error_code error;
  const auto literal = asio::ip::make_address(endpoint.host, error);
  if (!error) return std::vector{tcp::endpoint(literal, endpoint.port)};
  asio::io_context io;
  tcp::resolver resolver(io);
  std::vector<tcp::endpoint> endpoints;
  for (const auto& entry : resolver.resolve(endpoint.host, std::to_string(endpoint.port), error)) {
    endpoints.push_back(entry.endpoint());
  }
  if (error || endpoints.empty()) {
    // DNS may become available only after this node starts.
    const bool is_temporary = error == asio::error::host_not_found_try_again;
    return fail(is_temporary ? ErrorCode::kBusy : ErrorCode::kInvalidArgument,
                fmt::format("cannot resolve the host '{}': {}", endpoint.host, error.message()));
  }
  return endpoints;
}

namespace {

int descriptor_of(const tcp::socket& socket) {
  return const_cast<tcp::socket&>(socket).native_handle();
}

// All fields are zero for a Unix socket.
::tcp_info info_of(const tcp::socket& socket) {
  ::tcp_info info{};
  ::socklen_t size = sizeof(info);
  if (::getsockopt(descriptor_of(socket), IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  return info;
}

std::string endpoint_text(const tcp::endpoint& endpoint) {
  asio::ip::address address = endpoint.address();
  // A listener on "::" may also accept IPv4 clients.
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    address = make_address_v4(asio::ip::v4_mapped, address.to_v6());
  return Endpoint{address.to_string(), endpoint.port()}.text();
}

}  // namespace

std::size_t unacknowledged_bytes(const tcp::socket& socket) {
  int bytes = 0;
  const bool is_known = ::ioctl(descriptor_of(socket), SIOCOUTQ, &bytes) == 0 && bytes > 0;
  return is_known ? static_cast<std::size_t>(bytes) : 0;
}

Duration time_since_sending(const tcp::socket& socket) {
  constexpr std::uint32_t kMaxTickMs = 10;  // the resolution of the kernel's value
  const ::tcp_info info = info_of(socket);
  // Only the SYN-ACK can have been retransmitted, after 1, 3, 7 seconds and so on.
  const std::uint32_t handshake_ms = 1000 * ((1U << std::min(info.tcpi_total_retrans, 6U)) - 1);
  return std::chrono::milliseconds(handshake_ms + std::max(info.tcpi_last_data_sent, kMaxTickMs) -
                                   kMaxTickMs);
}

Duration acknowledge_now(const tcp::socket& socket) {
  set_int_option(socket, IPPROTO_TCP, TCP_QUICKACK, 1);
  return std::chrono::microseconds(info_of(socket).tcpi_rtt);
}

void shorten_send_queue(const tcp::socket& socket) {
  set_int_option(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 128 << 10);
}

// The kernel sends probes instead if it could not send the data at all, as without a route.
Retransmissions retransmissions(const tcp::socket& socket) {
  const ::tcp_info info = info_of(socket);
  return {std::max(info.tcpi_retransmits, info.tcpi_probes),
          std::chrono::microseconds(info.tcpi_rtt)};
}

bool has_hung_up(const tcp::socket& socket) {
  ::pollfd request{.fd = descriptor_of(socket), .events = POLLRDHUP, .revents = 0};
  return ::poll(&request, 1, 0) > 0;  // POLLHUP and POLLERR are always reported
}

// Unlike getpeername(), the option also works after a reset. A client's commands can precede that.
std::string remote_address(const tcp::socket& socket) {
  std::error_code error;
  tcp::endpoint remote = socket.local_endpoint(error);  // The option requires the exact size.
  auto size = static_cast<socklen_t>(remote.size());
  if (error ||
      ::getsockopt(descriptor_of(socket), SOL_SOCKET, SO_PEERNAME, remote.data(), &size) != 0)
    return {};
  return endpoint_text(remote);
}

std::string local_address(const tcp::socket& socket) {
  std::error_code error;
  const auto local = socket.local_endpoint(error);
  return error ? std::string() : endpoint_text(local);
}

}  // namespace kvcluster::net
