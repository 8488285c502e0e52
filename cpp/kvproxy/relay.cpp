#include "kvproxy/relay.hpp"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <asio/post.hpp>
#include <chrono>
#include <functional>
#include <utility>

#include "kvproxy/node_checker.hpp"
#include "net/tcp.hpp"

namespace kvcluster::kvproxy {
namespace {

using asio::ip::tcp;
using std::chrono::seconds;

// A closed client gets this long to read more of its output, and to close its own end.
constexpr Duration kCloseTimeout = seconds(10);
constexpr Duration kHandshakeTimeout = seconds(10);
// After a longer handshake with the node, a client that has hung up may have sent newer writes.
constexpr Duration kMaxPromptHandshake = std::chrono::milliseconds(400);
constexpr char kTlsHandshakeRecord = 0x16;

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

Relay::Relay(proxy::Proxy& proxy, ProxyTls& tls, proxy::ClientId id, tcp::socket client)
    : proxy_(proxy), tls_(tls), id_(id), client_(std::move(client)) {
  net::enable_keepalive(client_.socket, seconds(30), seconds(10), 6);
}

// --- proxy::Ports ---

void Relay::connect(const tcp::endpoint& node, NodeTls& node_tls) {
  node_tls_ = &node_tls;
  node_.emplace(tcp::socket(client_.socket.get_executor()));
  ++connections_;
  if (!client_check_) return open_node_socket(node);
  node_tls.queue_handshake([weak = weak_from_this(), number = connections_, node] {
    const auto self = weak.lock();
    if (!self || self->connections_ != number) return false;
    self->open_node_socket(node);
    return self->is_counted_ = true;
  });
}

void Relay::open_node_socket(const tcp::endpoint& node) {
  node_->socket.async_connect(
      node, [self = shared_from_this(), number = connections_](const std::error_code& error) {
        if (self->connections_ == number) self->on_connected(error);
      });
}

// A reset also discards what the kernel has not sent.
void Relay::disconnect() {
  if (node_) node_->reset();
  node_.reset();
  ++connections_;
  is_connected_ = false;
  if (std::exchange(is_counted_, false)) node_tls_->end_handshake();
}

void Relay::send_to_node(BytesView bytes) { node_->send(bytes); }

void Relay::send_to_client(BytesView bytes) {
  is_unused_ = false;
  client_.send(bytes);
  if (client_.is_blocked()) watch();
}

// Closing a socket with unread input would reset it, and the client could lose its last replies.
void Relay::close() {
  is_closed_ = true;
  active_at_ = monotonic_now();
  handshake_timer_.reset();
  if (client_.is_handshaking()) return client_.close();
  client_.end_output();
  watch();
}

bool Relay::has_hung_up() const { return net::has_hung_up(client_.socket); }

bool Relay::finish_closing(Instant now) {
  if (now - active_at_ >= kCloseTimeout) client_.close();
  return !client_.socket.is_open();
}

// --- events ---

void Relay::on_connected(const std::error_code& error) {
  proxy::CheckResult result{.detail = error.message(), .started_at = monotonic_now()};
  if (error || !configure_node_socket(node_->socket)) {
    result.outcome = error == asio::error::connection_refused ? proxy::Outcome::kRefused
                                                              : proxy::Outcome::kUnreachable;
  } else if (const Status status = client_check_ ? node_tls_->admits(*client_check_) : Status();
             !status) {
    if (status.error().code != ErrorCode::kBusy) {
      return proxy_.on_not_admitted(id_, "its TLS cannot continue on " + status.error().context,
                                    monotonic_now());
    }
    result.outcome = proxy::Outcome::kUnreachable;
  }
  is_connected_ = result.outcome == proxy::Outcome::kPassed;
  if (is_connected_ && client_check_) start_node_tls();
  proxy_.on_connected(id_, std::move(result), monotonic_now());
  watch();
}

bool Relay::end_client_tls() {
  client_check_ = node_tls_->check_for_new_client();
  if (!client_check_) return false;
  start_node_tls();
  handshake_timer_ =
      std::make_unique<asio::steady_timer>(client_.socket.get_executor(), kHandshakeTimeout);
  handshake_timer_->async_wait([self = shared_from_this()](const std::error_code& error) {
    if (!error && self->handshake_timer_) self->proxy_.on_client_end(self->id_, /*is_reset=*/true);
  });
  client_.start_tls(tls_.accept(*client_check_));
  flush_client();
  return true;
}

void Relay::start_node_tls() {
  node_handshake_at_ = monotonic_now();
  node_->start_tls(node_tls_->dial());
}

void Relay::flush_client() {
  client_.flush();
  active_at_ = monotonic_now();
  if (!handshake_timer_ || client_.is_handshaking()) return;
  handshake_timer_.reset();
  if (!client_.tls_error().empty()) tls_.log_client_failure(Bytes(client_.tls_error()), active_at_);
}

// The node cannot know how long the input has waited for the handshake.
void Relay::flush_node() {
  if (node_->is_handshaking() && monotonic_now() - node_handshake_at_ >= kMaxPromptHandshake &&
      has_hung_up()) {
    return proxy_.on_client_end(id_, /*is_reset=*/true);
  }
  node_->flush();
}

void Relay::read_client() {
  if (is_closed_) return void(client_.receive());
  if (!proxy_.wants_input(id_)) return;
  if (is_unused_ && client_.peek() == kTlsHandshakeRecord) {
    is_unused_ = false;
    if (end_client_tls()) return;
  }
  const BytesView bytes = client_.receive();
  if (!bytes.empty()) {
    is_unused_ = false;
    const bool is_encrypted = !client_check_ && bytes[0] == kTlsHandshakeRecord;
    proxy_.on_client_input(id_, bytes, is_encrypted, monotonic_now());
  } else if (client_.has_input_ended() && !client_.is_broken()) {
    node_->end_output();
    proxy_.on_client_end(id_, /*is_reset=*/false);
  }
}

void Relay::read_node() {
  if (client_.is_handshaking()) return;
  const BytesView bytes = node_->receive();
  if (!bytes.empty()) return proxy_.on_node_input(id_, bytes, monotonic_now());
  if (!node_->tls_error().empty()) node_tls_->verify_again();
  if (node_->has_input_ended()) proxy_.on_node_end(id_, monotonic_now());
}

// The node gets the commands that it can take at once, and then sees the reset.
void Relay::pass_on_reset() {
  while (proxy_.wants_input(id_) && !node_->is_blocked() && !node_->is_broken()) {
    const BytesView bytes = client_.receive();
    if (bytes.empty()) break;
    proxy_.on_client_input(id_, bytes, /*is_encrypted=*/false, monotonic_now());
  }
  if (!is_closed_) proxy_.on_client_end(id_, /*is_reset=*/true);
}

void Relay::watch() {
  constexpr auto kRead = tcp::socket::wait_read;
  if (is_closed_ && !client_.is_blocked() && (client_.has_input_ended() || client_.is_broken()))
    return client_.close();
  if (!client_.socket.is_open()) return;
  if (client_.is_blocked())
    await(client_, client_.flush_event(), client_.awaits_space, [this] { flush_client(); });
  const bool takes_input = is_closed_ || (is_connected_ && !node_->is_blocked() &&
                                          !client_.is_handshaking() && proxy_.wants_input(id_));
  if (takes_input && !client_.has_input_ended()) {
    await(client_, kRead, client_.awaits_input, [this] { read_client(); });
  } else {
    // The flag stays set, because a closed socket would report the same event again and again.
    await(client_, tcp::socket::wait_error, client_.awaits_error, [this] {
      client_.awaits_error = true;
      client_.poll_error();
    });
  }
  if (!is_connected_) return;
  if (!node_->is_handshaking() && std::exchange(is_counted_, false)) node_tls_->end_handshake();
  if (node_->is_blocked())
    await(*node_, node_->flush_event(), node_->awaits_space, [this] { flush_node(); });
  if (!client_.is_blocked() && !node_->is_handshaking())
    await(*node_, kRead, node_->awaits_input, [this] { read_node(); });
}

template <typename Action>
void Relay::await(RelaySide& side, asio::socket_base::wait_type event, bool& is_waiting,
                  Action action) {
  if (std::exchange(is_waiting, true)) return;
  const auto number = &side == &client_ ? std::nullopt : std::optional(connections_);
  auto handler = [self = shared_from_this(), number, &is_waiting,
                  action](const std::error_code& error) {
    if (error || (number && number != self->connections_) || !self->client_.socket.is_open())
      return;
    is_waiting = false;
    action();
    if (self->client_.is_broken() && !self->is_closed_) self->pass_on_reset();
    self->watch();
  };
  if (event == tcp::socket::wait_read && (side.has_buffered_input() || side.has_input_ended())) {
    asio::post(side.socket.get_executor(), std::bind_front(std::move(handler), std::error_code()));
  } else {
    side.socket.async_wait(event, std::move(handler));
  }
}

}  // namespace kvcluster::kvproxy
