#include "kvproxy/relay.hpp"

#include <asio/post.hpp>
#include <chrono>
#include <functional>
#include <utility>

#include "kvproxy/clock.hpp"
#include "net/tcp.hpp"

namespace kvcluster::kvproxy {
namespace {

using asio::ip::tcp;
using std::chrono::seconds;

// A closed client gets this long to read more of its output, and to close its own end.
constexpr Duration kCloseTimeout = seconds(10);
// After the proxy has exited, a client's write fails, and an event loop then discards the replies
// that it has not read. A busy one gets this long to read them.
constexpr Duration kReadTime = std::chrono::milliseconds(500);
constexpr Duration kHandshakeTimeout = seconds(10);
constexpr char kTlsHandshakeRecord = 0x16;
// What net::shorten_send_queue() lets the kernel hold. It counts toward a container's limit.
constexpr std::size_t kSendQueueBytes = std::size_t{128} << 10U;

}  // namespace

// An event may destroy the channel.
class Relay::Channel final : public wire::Link::Channel {
 public:
  explicit Channel(Relay& relay) : wire::Link::Channel(*relay.link_), relay_(relay) {}

 private:
  void on_data(BytesView bytes) override {
    const auto relay = relay_.shared_from_this();
    relay->proxy_.on_node_input(relay->id_, bytes, monotonic_now());
    relay->watch();
  }
  void on_end() override {
    const auto relay = relay_.shared_from_this();
    relay->link_->is_closed() ? relay->proxy_.on_link_lost(relay->id_, monotonic_now())
                              : relay->proxy_.on_node_end(relay->id_, monotonic_now(), is_final());
  }
  void on_flushed() override { relay_.watch(); }
  // The node is about to run input that a fault has delayed, and this hang-up would come too late.
  void on_overtaken() override {
    const auto relay = relay_.shared_from_this();
    if (relay->has_hung_up())
      relay->proxy_.on_client_end(relay->id_, /*is_reset=*/true, monotonic_now());
  }

  Relay& relay_;
};

Relay::Relay(proxy::Proxy& proxy, ProxyTls& tls, proxy::ClientId id, tcp::socket client,
             MemoryShare::Total unsent)
    : proxy_(proxy), tls_(tls), id_(id), client_(std::move(client)), unsent_(std::move(unsent)) {
  net::shorten_send_queue(client_.socket);
  net::enable_keepalive(client_.socket, seconds(30), seconds(10), 6);
}

Relay::~Relay() = default;

// --- proxy::Ports ---

// Most clients speak at once. For a silent one, the first attempt to connect times out.
void Relay::connect(const tcp::endpoint& node, NodeTls& node_tls, const FindLink& find_link) {
  node_tls_ = &node_tls;
  const bool is_first = ++connections_ == 1;
  auto done = [self = shared_from_this(), number = connections_](const std::error_code& error) {
    if (self->connections_ == number) self->on_connected(error);
  };
  source_ = choose_source(client_.socket, node.address());
  if (!source_)
    return asio::post(client_.socket.get_executor(), std::bind_front(done, std::error_code()));
  is_stream_ = !is_unused_ || client_check_ || become_stream();
  if (!is_stream_) {
    awaits_first_byte_ = is_first && node_tls.offers_streams() && !client_.peek();
    if (awaits_first_byte_) return watch();
    node_.emplace(client_.socket.get_executor());
    return connect_from(*source_, node_->socket, node, std::move(done));
  }
  if (client_check_ && !node_tls.admits(*client_check_))
    return asio::post(client_.socket.get_executor(), std::bind_front(done, std::error_code()));
  link_ = find_link(client_check_, *source_);
  channel_ = std::make_unique<Channel>(*this);
  link_->await_connection(std::move(done));
}

// A reset also discards what the kernel has not sent.
void Relay::disconnect() {
  if (node_) node_->reset();
  node_.reset();
  channel_.reset();
  link_.reset();
  ++connections_;
  is_connected_ = awaits_first_byte_ = false;
  charge();
}

void Relay::send_to_node(BytesView bytes) { channel_ ? channel_->send(bytes) : node_->send(bytes); }

void Relay::end_input() { channel_ ? channel_->end_output() : node_->end_output(); }

void Relay::send_to_client(BytesView bytes) {
  is_unused_ = false;
  sent_at_ = monotonic_now();
  client_.send(bytes);
  if (client_.is_blocked()) watch();
  if (!client_.is_broken()) return;
  asio::post(client_.socket.get_executor(), [self = shared_from_this()] { self->pass_on_reset(); });
}

// Closing a socket with unread input would reset it, and the client could lose its last replies.
void Relay::close() {
  is_closed_ = true;
  active_at_ = monotonic_now();
  handshake_timer_.reset();
  if (client_.is_handshaking() && is_unused_) return client_.close();
  client_.end_output();
  watch();
}

bool Relay::has_hung_up() const { return net::has_hung_up(client_.socket); }

bool Relay::finish_closing(Instant now) {
  if (now - active_at_ >= kCloseTimeout) client_.close();
  return !client_.socket.is_open();
}

bool Relay::has_delivered() const {
  return !client_.socket.is_open() ||
         (monotonic_now() >= sent_at_ + kReadTime && !client_.is_blocked() &&
          net::unacknowledged_bytes(client_.socket) == 0);
}

void Relay::evict() {
  proxy_.evict(id_, monotonic_now());
  client_.reset();
  charge();
}

void Relay::charge() {
  const std::size_t output = client_.unsent_bytes();
  unsent_.set((output > 0 ? output + kSendQueueBytes : 0) + (node_ ? node_->unsent_bytes() : 0) +
              (channel_ ? channel_->output().size() : 0));
}

// --- events ---

bool Relay::become_stream() {
  const std::optional<char> first = client_.peek();
  if (first != kTlsHandshakeRecord) return first && node_tls_->offers_streams();
  client_check_ = node_tls_->check_for_new_client();
  if (client_check_) end_client_tls();
  return client_check_.has_value();
}

void Relay::end_client_tls() {
  handshake_timer_ =
      std::make_unique<asio::steady_timer>(client_.socket.get_executor(), kHandshakeTimeout);
  handshake_timer_->async_wait([self = shared_from_this()](const std::error_code& error) {
    if (error || !self->handshake_timer_) return;
    self->tls_.log_client_failure("timed out", monotonic_now());
    self->proxy_.on_client_end(self->id_, /*is_reset=*/true, monotonic_now());
  });
  client_.start_tls(tls_.accept(*client_check_));
  flush_client();
  watch();
}

void Relay::on_connected(const std::error_code& connect_error) {
  if (!source_) return proxy_.on_not_admitted(id_, source_.error().context, monotonic_now());
  const std::error_code error =
      node_ && !connect_error ? configure_node_socket(node_->socket) : connect_error;
  const Status status = client_check_ ? node_tls_->admits(*client_check_) : Status();
  if (!status && status.error().code != ErrorCode::kBusy) {
    return proxy_.on_not_admitted(id_, "its TLS cannot continue on " + status.error().context,
                                  monotonic_now());
  }
  is_connected_ = !error && status && (node_ || channel_);
  const proxy::Outcome outcome =
      is_connected_ || error ? outcome_of(error) : proxy::Outcome::kUnreachable;
  proxy_.on_connected(id_, {outcome, error.message(), monotonic_now()}, monotonic_now());
  if (client_.is_broken()) pass_on_reset();
  watch();
}

void Relay::flush_client() {
  client_.flush();
  active_at_ = sent_at_ = monotonic_now();
  if (!handshake_timer_ || client_.is_handshaking()) return;
  handshake_timer_.reset();
  if (!client_.tls_error().empty()) tls_.log_client_failure(Bytes(client_.tls_error()), active_at_);
}

void Relay::read_client() {
  if (is_closed_) return void(client_.receive());
  const bool is_silent = is_unused_ && !is_stream_ && proxy_.wants_input(id_);
  if (awaits_first_byte_ || (is_silent && become_stream()))
    return proxy_.on_first_byte(id_, monotonic_now());
  if (!proxy_.wants_input(id_)) return;
  const BytesView bytes = client_.receive();
  if (!bytes.empty()) {
    is_unused_ = false;
    const bool is_encrypted = !client_check_ && bytes[0] == kTlsHandshakeRecord;
    proxy_.on_client_input(id_, bytes, is_encrypted, monotonic_now());
  } else if (client_.has_input_ended() && !client_.is_broken()) {
    end_input();
    proxy_.on_client_end(id_, /*is_reset=*/false, monotonic_now());
  }
}

void Relay::read_node() {
  const BytesView bytes = node_->receive();
  if (!bytes.empty()) return proxy_.on_node_input(id_, bytes, monotonic_now());
  if (node_->has_input_ended()) proxy_.on_node_end(id_, monotonic_now());
}

// The node gets the commands that it can take at once, and then sees the reset.
void Relay::pass_on_reset() {
  while (proxy_.wants_input(id_) && (channel_ || !(node_->is_blocked() || node_->is_broken()))) {
    const BytesView bytes = client_.receive();
    if (bytes.empty()) break;
    proxy_.on_client_input(id_, bytes, /*is_encrypted=*/false, monotonic_now());
  }
  if (channel_) channel_->send_ahead();
  if (!is_closed_) proxy_.on_client_end(id_, /*is_reset=*/true, monotonic_now());
}

bool Relay::is_node_blocked() const {
  return channel_ ? channel_->output().size() > 0 : node_->is_blocked();
}

void Relay::watch() {
  constexpr auto kRead = tcp::socket::wait_read;
  charge();
  if (is_closed_ && !client_.is_blocked() && (client_.has_input_ended() || client_.is_broken()))
    return client_.close();
  if (!client_.socket.is_open()) return;
  if (client_.is_blocked())
    await(client_, client_.flush_event(), client_.awaits_space, [this] { flush_client(); });
  const bool takes_input = is_closed_ || awaits_first_byte_ ||
                           (is_connected_ && !is_node_blocked() && proxy_.wants_input(id_));
  if (takes_input && !client_.has_input_ended() && !client_.is_handshaking()) {
    await(client_, kRead, client_.awaits_input, [this] { read_client(); });
  } else {
    // The flag stays set, because a closed socket would report the same event again and again.
    await(client_, tcp::socket::wait_error, client_.awaits_error, [this] {
      client_.awaits_error = true;
      client_.poll_error();
    });
  }
  if (channel_ && !client_.is_blocked()) channel_->acknowledge();
  if (!is_connected_ || !node_) return;
  if (node_->is_blocked())
    await(*node_, node_->flush_event(), node_->awaits_space, [this] { node_->flush(); });
  if (!client_.is_blocked()) await(*node_, kRead, node_->awaits_input, [this] { read_node(); });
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
    if (self->client_.is_broken()) self->pass_on_reset();
    self->watch();
  };
  if (event == tcp::socket::wait_read && (side.has_buffered_input() || side.has_input_ended())) {
    asio::post(side.socket.get_executor(), std::bind_front(std::move(handler), std::error_code()));
  } else {
    side.socket.async_wait(event, std::move(handler));
  }
}

}  // namespace kvcluster::kvproxy
