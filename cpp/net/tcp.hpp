// TCP socket options and name resolution.
#pragma once

#include <asio/ip/tcp.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace kvcluster::net {

// Sets non-blocking mode, TCP_NODELAY and close-on-exec.
[[nodiscard]] Status configure_socket(asio::ip::tcp::socket& socket);
// Like configure_socket(), but also detects a dead host within seconds, whether the connection is
// idle or saturated. If this process is killed, the socket is closed before the client sockets.
// Requires: no operation is pending.
[[nodiscard]] Status configure_peer_socket(asio::ip::tcp::socket& socket);

// Sends a TCP keepalive probe every `interval` once the connection has been inactive for `idle`.
// The kernel closes the connection after `probes` unanswered probes.
void enable_keepalive(asio::ip::tcp::socket& socket, std::chrono::seconds idle,
                      std::chrono::seconds interval, int probes);

void set_close_on_exec(int descriptor);

// Returns the IP addresses of the host. Blocks if a DNS lookup is needed.
// Errors: kInvalidArgument if the host is unknown, kBusy if the lookup failed temporarily.
[[nodiscard]] Result<std::vector<asio::ip::tcp::endpoint>> resolve(const Endpoint& endpoint);

// Returns a lower bound on the time since this end last sent data, or else since it first answered
// the connection request. Returns zero for a Unix socket.
[[nodiscard]] Duration time_since_sending(const asio::ip::tcp::socket& socket);
// Acknowledges the received data without the usual delay. Returns the round-trip time, or zero for
// a Unix socket.
[[nodiscard]] Duration acknowledge_now(const asio::ip::tcp::socket& socket);
// Limits the output that the kernel takes but cannot send yet, which would delay all later output.
void shorten_send_queue(const asio::ip::tcp::socket& socket);
// Returns the number of written bytes that the remote end has not acknowledged.
[[nodiscard]] std::size_t unacknowledged_bytes(const asio::ip::tcp::socket& socket);
struct Retransmissions {
  int unanswered = 0;  // in a row. The kernel doubles its wait after each.
  Duration round_trip{};
};
// A remote process that is busy or paused does not count, because its kernel still answers.
[[nodiscard]] Retransmissions retransmissions(const asio::ip::tcp::socket& socket);
// Returns true if the remote end has closed, half-closed or reset the connection.
[[nodiscard]] bool has_hung_up(const asio::ip::tcp::socket& socket);

// Returns the remote address, such as "127.0.0.1:41234", or "" if the connection is closed.
[[nodiscard]] std::string remote_address(const asio::ip::tcp::socket& socket);
// Returns the address to which the remote end has connected.
[[nodiscard]] std::string local_address(const asio::ip::tcp::socket& socket);

}  // namespace kvcluster::net
