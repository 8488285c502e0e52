#include "kvproxy/node_link.hpp"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <asio/post.hpp>
#include <chrono>
#include <utility>

#include "net/tcp.hpp"
#include "proxy/proxy.hpp"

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

void NodeLink::connect(const tcp::endpoint& node, const Source& source) {
  connect_from(source, side_.socket, node, [self = shared_from_this()](std::error_code error) {
    if (self->is_closed_) return;
    if (!error) error = configure_node_socket(self->side_.socket);
    if (error) return self->finish_connecting(error);
    self->has_socket_ = true;
    net::shorten_send_queue(self->side_.socket);
    if (self->tls_ != nullptr) self->side_.start_tls(self->tls_->dial());
    self->watch();
  });
}

void NodeLink::await_connection(OnConnected done) {
  was_unused_ = false;
  if (!is_connected_) return waiting_.push_back(std::move(done));
  asio::post(side_.socket.get_executor(), std::bind_front(std::move(done), std::error_code()));
}

void NodeLink::finish_connecting(const std::error_code& error) {
  is_connected_ = !error;
  if (error) close();
  for (const OnConnected& done : std::exchange(waiting_, {})) done(error);
  schedule_flush();
}

// The kernel repeats a lost connection request less and less often.
bool NodeLink::is_usable(Instant now) const {
  return !is_closed_ && (has_socket_ || now - opened_at_ < proxy::kConnectTimeout);
}

void NodeLink::close_if_unused() {
  if (std::exchange(was_unused_, size() == 0) && was_unused_) close();
}

void NodeLink::on_check(bool is_answered, Instant now) {
  if (!is_answered) {
    may_be_stalled_ = is_connected_;
    echo_due_at_.reset();
  } else if (std::exchange(may_be_stalled_, false)) {
    probe();
    echo_due_at_ = now + 2 * proxy::kCheckInterval;
  } else if (echo_due_at_ && now >= *echo_due_at_) {
    echo_due_at_.reset();
    if (awaits_echo()) close();
  }
}

// A reset also discards what the kernel has not sent.
void NodeLink::close() {
  if (std::exchange(is_closed_, true)) return;
  if (!side_.tls_error().empty()) tls_->verify_again();
  side_.reset();
  if (is_connected_) reset_channels(refusal_.text());
}

void NodeLink::flush() {
  if (!is_connected_ || is_closed_) return;
  const auto self = shared_from_this();
  while (!side_.is_blocked()) {
    const Bytes batch = take_batch();
    if (batch.empty()) return;
    side_.send(batch);
  }
  watch();
}

void NodeLink::read() {
  do {
    const BytesView bytes = side_.receive();
    if (side_.has_input_ended()) return close();
    if (bytes.empty()) return;
    if (refusal_.take(bytes) ? refusal_.is_complete() : !receive(bytes)) return close();
  } while (side_.has_buffered_input());
}

void NodeLink::watch() {
  if (!is_connected_ && !side_.is_handshaking())
    finish_connecting(side_.is_broken() ? asio::error::connection_reset : std::error_code());
  const auto await = [this](asio::socket_base::wait_type event, bool& is_waiting, auto action) {
    if (is_closed_ || std::exchange(is_waiting, true)) return;
    side_.socket.async_wait(event, [self = shared_from_this(), &is_waiting, action](auto error) {
      if (error || self->is_closed_) return;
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
  if (is_connected_) await(tcp::socket::wait_read, side_.awaits_input, [this] { read(); });
}

}  // namespace kvcluster::kvproxy
