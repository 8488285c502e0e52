#include "kvproxy/relay.hpp"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <utility>

#include "net/tcp.hpp"

namespace kvcluster::kvproxy {
namespace {

using asio::ip::tcp;
using std::chrono::seconds;

// After a longer delay, the client may have sent newer writes on another connection.
constexpr Duration kConnectTimeout = std::chrono::milliseconds(400);
// A node treats its own pause of this length as an outage, too.
constexpr Duration kLongWait = seconds(2);
constexpr Duration kHalfClosedTimeout = std::chrono::minutes(1);
constexpr std::uint32_t kMaxAttempts = 4;

Status configure_node_socket(tcp::socket& socket) {
  // After connecting, Asio keeps asking epoll whether the socket is writable, which would cause a
  // second wakeup for each reply. Registering the descriptor again ends that.
  std::error_code error;
  const tcp protocol = socket.local_endpoint(error).protocol();
  const int descriptor = socket.release(error);
  if (!error) socket.assign(protocol, descriptor, error);
  if (error) {
    ::close(descriptor);
    return fail(ErrorCode::kIo, error.message());
  }
  net::enable_keepalive(socket, seconds(10), seconds(5), 3);
  // Keepalives pause while data is unacknowledged. Without this option, a failure is noticed later.
  const int timeout_ms = 15'000;
  (void)::setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
  return net::configure_socket(socket);
}

}  // namespace

Relay::Relay(RelayOwner& owner, tcp::socket client)
    : owner_(owner), client_(std::move(client)), timer_(client_.socket.get_executor()) {}

void Relay::start() {
  if (!net::configure_socket(client_.socket)) return close(/*has_node_failed=*/false);
  net::enable_keepalive(client_.socket, seconds(30), seconds(10), 6);
  connect();
}

void Relay::connect() {
  auto target = owner_.next_target(tried_);
  if (!target && has_timed_out_) {  // The request may have been lost, so the nodes get another one.
    tried_.clear();
    target = owner_.next_target(tried_);
  }
  if (!target || attempts_ == kMaxAttempts) return close(/*has_node_failed=*/true);
  node_index_ = target->node;
  tried_.push_back(node_index_);
  ++attempts_;
  node_.emplace(tcp::socket(client_.socket.get_executor()));
  node_->socket.async_connect(target->endpoint,
                              std::bind_front(&Relay::on_connected, shared_from_this()));
  set_timer(kConnectTimeout);
}

void Relay::on_connected(std::error_code error) {
  ++timer_number_;
  timer_.cancel();
  has_timed_out_ |= error == asio::error::operation_aborted;
  owner_.on_attempt(node_index_, error);
  if (has_client_given_up()) return close(/*has_node_failed=*/has_timed_out_);
  if (error || !configure_node_socket(node_->socket)) return connect();
  phase_ = Phase::kRelaying;
  tried_ = std::vector<proxy::NodeIndex>();
  advance();
}

// The node cannot know how long the input has waited here, so it would not drop an abandoned write.
// The time since the handshake includes the wait in the listen queue.
bool Relay::has_client_given_up() const {
  return net::has_hung_up(client_.socket) &&
         (has_timed_out_ || net::time_since_sending(client_.socket) >= kLongWait);
}

void Relay::advance() {
  RelaySide& node = *node_;
  const bool has_node_ended = node.has_input_ended() || node.is_broken();
  const bool has_ended = has_node_ended || client_.has_input_ended() || client_.is_broken();
  if (has_ended && !std::exchange(is_ending_, true) && !is_evicted_) {
    set_timer(kHalfClosedTimeout);
    if (has_node_ended) {
      is_reported_ = true;
      owner_.on_closed_by_node(node_index_);
    }
  }
  if (client_.is_broken()) {
    // The node gets the commands that it can take at once, and then sees the reset.
    while (!node.is_blocked() && !node.is_broken()) {
      const BytesView bytes = client_.receive();
      if (bytes.empty()) break;
      node.send(bytes);
    }
    node.reset();
    return close(/*has_node_failed=*/false);
  }
  if (node.has_input_ended() && !client_.is_blocked()) {
    if (node.is_broken() || is_evicted_ || node.has_output_ended())
      return close(/*has_node_failed=*/is_evicted_);
    client_.end_output();
  }
  if (client_.has_input_ended() && !node.is_blocked()) {
    node.end_output();
    if (client_.has_output_ended()) return close(/*has_node_failed=*/false);
  }
  watch(client_, node);
  watch(node, client_);
}

void Relay::watch(RelaySide& side, RelaySide& other) {
  if (side.is_blocked())
    await(side, tcp::socket::wait_write, side.awaits_space, [&side] { side.flush(); });
  if (!side.has_input_ended() && !other.is_blocked()) {
    await(side, tcp::socket::wait_read, side.awaits_input,
          [&side, &other] { other.send(side.receive()); });
  } else {
    // The flag stays set, because a closed socket would report the same event again and again.
    await(side, tcp::socket::wait_error, side.awaits_error, [&side] {
      side.awaits_error = true;
      side.poll_error();
    });
  }
}

template <typename Action>
void Relay::await(RelaySide& side, asio::socket_base::wait_type event, bool& is_waiting,
                  Action action) {
  if (std::exchange(is_waiting, true)) return;
  side.socket.async_wait(event, [self = shared_from_this(), attempt = attempts_, &is_waiting,
                                 action](const std::error_code& error) {
    if (self->phase_ != Phase::kRelaying || self->attempts_ != attempt) return;
    if (error) return self->close(/*has_node_failed=*/false);
    is_waiting = false;
    self->was_active_ = true;
    action();
    self->advance();
  });
}

void Relay::evict(const proxy::Eviction& eviction) {
  if (phase_ != Phase::kRelaying || node_index_ != eviction.node) return;
  if (!std::exchange(is_evicted_, true)) set_timer(eviction.grace);
}

void Relay::set_timer(Duration delay) {
  was_active_ = false;
  timer_.expires_after(delay);
  timer_.async_wait([self = shared_from_this(), number = ++timer_number_](const std::error_code&) {
    if (number == self->timer_number_) self->on_timer();
  });
}

void Relay::on_timer() {
  if (phase_ == Phase::kConnecting) {
    std::error_code ignored;
    node_->socket.cancel(ignored);
    return;
  }
  if (!is_evicted_ && was_active_) return set_timer(kHalfClosedTimeout);
  node_->reset();  // The kernel must not deliver a write later, when the node is reachable again.
  close(/*has_node_failed=*/is_evicted_);
}

void Relay::close(bool has_node_failed) {
  phase_ = Phase::kClosed;
  ++timer_number_;
  timer_.cancel();
  client_.close();
  if (node_) node_->close();
  owner_.on_closed(*this, has_node_failed && !is_reported_);
}

}  // namespace kvcluster::kvproxy
