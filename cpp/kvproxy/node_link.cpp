#include "kvproxy/node_link.hpp"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <asio/post.hpp>
#include <chrono>
#include <utility>

#include "kvproxy/clock.hpp"
#include "net/tcp.hpp"

namespace kvcluster::kvproxy {

using asio::ip::tcp;

std::error_code configure_node_socket(tcp::socket& socket) {
  using std::chrono::seconds;
  // After connecting, Asio keeps asking epoll whether the socket is writable, which would cause a
  // second wakeup for each reply. Registering the descriptor again ends that.
  std::error_code error;
  const tcp protocol = socket.local_endpoint(error).protocol();
  const int descriptor = socket.release(error);
  if (!error) socket.assign(protocol, descriptor, error);
  if (error) {
    ::close(descriptor);
    return error;
  }
  net::enable_keepalive(socket, seconds(10), seconds(5), 3);
  // Keepalives pause while data is unacknowledged. Without this option, a failure is noticed later.
  const int timeout_ms = 15'000;
  (void)::setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
  return net::configure_socket(socket) ? std::error_code() : asio::error::connection_reset;
}

proxy::Outcome outcome_of(const std::error_code& error) {
  if (!error) return proxy::Outcome::kPassed;
  return error == asio::error::connection_refused ? proxy::Outcome::kRefused
                                                  : proxy::Outcome::kUnreachable;
}

void NodeLink::connect(const tcp::endpoint& node, const Source& source) {
  connect_from(source, side_.socket, node, [self = shared_from_this()](std::error_code error) {
    if (self->is_closed()) return;
    if (!error) error = configure_node_socket(self->side_.socket);
    if (error) return self->finish_connecting(error);
    net::shorten_send_queue(self->side_.socket);
    if (self->tls_ != nullptr) self->side_.start_tls(self->tls_->dial());
    self->watch();
  });
}

void NodeLink::await_connection(OnConnected done) {
  if (!has_connected()) return waiting_.push_back(std::move(done));
  asio::post(side_.socket.get_executor(), std::bind_front(std::move(done), std::error_code()));
}

void NodeLink::finish_connecting(const std::error_code& error) {
  const std::vector<OnConnected> waiting = std::exchange(waiting_, {});
  const Instant now = monotonic_now();
  error ? on_closed(outcome_of(error), error.message(), now) : on_connected(now);
  for (const OnConnected& done : waiting) done(error);
  schedule_flush();
}

void NodeLink::reset_socket() {
  if (tls_ != nullptr) tls_->on_tls_error(side_.tls_error(), monotonic_now());
  side_.reset();
  for (OnConnected& done : std::exchange(waiting_, {})) {
    asio::post(side_.socket.get_executor(),
               std::bind_front(std::move(done), make_error_code(asio::error::timed_out)));
  }
}

void NodeLink::flush() {
  if (!has_connected() || is_closed()) return;
  const auto self = shared_from_this();
  while (!side_.is_blocked()) {
    const Bytes batch = take_batch();
    if (batch.empty()) return;
    on_sent(batch.size());
    side_.send(batch);
  }
  watch();
}

void NodeLink::read() {
  do {
    const BytesView bytes = side_.receive();
    if (side_.has_input_ended())
      return on_closed(proxy::Outcome::kRejected, "connection closed", monotonic_now());
    if (bytes.empty()) return;
    on_input(bytes, monotonic_now());
  } while (!is_closed() && side_.has_buffered_input());
}

void NodeLink::watch() {
  if (!has_connected() && !is_closed() && !side_.is_handshaking())
    finish_connecting(side_.is_broken() ? asio::error::connection_reset : std::error_code());
  const auto await = [this](asio::socket_base::wait_type event, bool& is_waiting, auto action) {
    if (is_closed() || std::exchange(is_waiting, true)) return;
    side_.socket.async_wait(event, [self = shared_from_this(), &is_waiting, action](auto error) {
      if (error || self->is_closed()) return;
      is_waiting = false;
      action();
      self->watch();
    });
  };
  if (side_.is_blocked()) {
    await(side_.flush_event(), side_.awaits_space, [this] {
      side_.flush();
      schedule_flush();
    });
  }
  if (has_connected()) await(tcp::socket::wait_read, side_.awaits_input, [this] { read(); });
}

}  // namespace kvcluster::kvproxy
