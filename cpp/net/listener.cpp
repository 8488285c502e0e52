#include "net/listener.hpp"

#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <asio/buffer.hpp>
#include <asio/steady_timer.hpp>
#include <cerrno>
#include <chrono>
#include <list>
#include <utility>

#include "base/check.hpp"
#include "kv/error_line.hpp"
#include "net/ip_address.hpp"
#include "net/listening_socket.hpp"
#include "net/tcp.hpp"
#include "wire/link.hpp"
#include "wire/peer_hello.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::net {
namespace {

using asio::ip::tcp;
using Clock = asio::steady_timer::clock_type;

constexpr int kMaxAcceptsPerIteration = 64;  // avoids starving other handlers
constexpr auto kAcceptPause = std::chrono::milliseconds(100);
constexpr BytesView kTlsRequired =
    "ERR this node requires TLS; use redis-cli --tls, rediss:// or kv_client --tls";

struct Acceptor {
  ListeningSocket socket;
  bool requires_tls;
  asio::steady_timer pause_timer;  // resumes accepting after an error
};

// An accepted connection that has not been classified yet.
struct PendingConnection {
  PendingConnection(tcp::socket accepted, const Acceptor& source, Duration timeout)
      : stream(std::move(accepted)), acceptor(source), expires_at(accepted_at + timeout) {}
  [[nodiscard]] bool lacks_tls() const { return acceptor.requires_tls && !stream.in_tls(); }

  Stream stream;
  const Acceptor& acceptor;
  std::string remote;
  Clock::time_point accepted_at = Clock::now();
  Clock::time_point expires_at;
  std::array<char, 1024> bytes{};
  std::size_t size = 0;
  std::list<std::shared_ptr<PendingConnection>>::iterator position;
  bool listed = false;
  bool peer_only = false;  // too few descriptors remain for another client
  bool in_tls = false;
};

// The kernel assigns the lowest free descriptor, so a high number means that few are left.
bool is_low_on_descriptors(int descriptor, std::size_t max_reserved) {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return false;
  const rlim_t reserved = std::min<rlim_t>(max_reserved, limit.rlim_cur / 2);
  return static_cast<rlim_t>(descriptor) >= limit.rlim_cur - reserved;
}

}  // namespace

struct Listener::Impl : std::enable_shared_from_this<Listener::Impl> {
  Impl(asio::io_context& context, ListenerOptions listener_options,
       ListenerHandlers listener_handlers)
      : io(context),
        options(std::move(listener_options)),
        handlers(std::move(listener_handlers)),
        deadline_timer(context) {}

  Status open();
  Status open_port(std::uint16_t& port, bool requires_tls);
  void stop();
  [[nodiscard]] bool is_local_only() const;

  void wait_accept(Acceptor& acceptor);
  void accept_ready(Acceptor& acceptor);
  bool accept_one(Acceptor& acceptor);
  void pause_accepting(Acceptor& acceptor);

  void add_pending(int descriptor, const Acceptor& acceptor);
  void read(const std::shared_ptr<PendingConnection>& pending);
  void classify(const std::shared_ptr<PendingConnection>& pending);
  void remove_pending(const std::shared_ptr<PendingConnection>& pending);
  void drop_oldest();
  void expire_oldest();
  bool extend_oldest(Clock::time_point now);
  void arm_deadline_timer();
  void dispatch(const std::shared_ptr<PendingConnection>& pending,
                const std::function<void(Incoming)>& callback,
                const std::shared_ptr<std::size_t>& open);
  void refuse(const std::shared_ptr<PendingConnection>& pending, BytesView response);
  void admit_client(const std::shared_ptr<PendingConnection>& pending);
  void admit_peer(const std::shared_ptr<PendingConnection>& pending);
  void begin_tls(const std::shared_ptr<PendingConnection>& pending);
  void begin_client_tls(const std::shared_ptr<PendingConnection>& pending, BytesView received);

  asio::io_context& io;
  ListenerOptions options;
  ListenerHandlers handlers;
  std::list<Acceptor> acceptors;      // handlers refer to them, even after stop()
  asio::steady_timer deadline_timer;  // for the oldest pending connection
  bool deadline_armed = false;
  // Ordered by deadline.
  std::list<std::shared_ptr<PendingConnection>> pending_list;
  std::shared_ptr<std::size_t> clients = std::make_shared<std::size_t>(0);
  std::shared_ptr<std::size_t> peers = std::make_shared<std::size_t>(0);
  ListenerCounters counters;
  bool stopped = false;
};

Status Listener::Impl::open() {
  if (options.port) KV_TRY(open_port(*options.port, options.client_tls.required));
  if (options.tls_port) KV_TRY(open_port(*options.tls_port, /*requires_tls=*/true));
  if (!options.socket_path.empty()) {
    auto socket = listen_on_path(io, options.socket_path, options.socket_mode, options.backlog);
    if (!socket) return std::unexpected(std::move(socket).error());
    acceptors.push_back({std::move(*socket), /*requires_tls=*/false, asio::steady_timer(io)});
  }
  KV_CHECK(!acceptors.empty(), "a listener needs a port or a Unix socket");
  for (Acceptor& acceptor : acceptors) wait_accept(acceptor);
  return {};
}

// Replaces `port` with the bound port.
Status Listener::Impl::open_port(std::uint16_t& port, bool requires_tls) {
  auto sockets = listen_on_hosts(io, options.hosts, port, options.backlog);
  if (!sockets) return std::unexpected(std::move(sockets).error());
  port = sockets->front().address.port;
  for (ListeningSocket& socket : *sockets)
    acceptors.push_back({std::move(socket), requires_tls, asio::steady_timer(io)});
  return {};
}

void Listener::Impl::stop() {
  stopped = true;
  for (Acceptor& acceptor : acceptors) {
    acceptor.socket.close();
    acceptor.pause_timer.cancel();
  }
  deadline_timer.cancel();
  for (const auto& pending : pending_list) pending->stream.close();
  pending_list.clear();
  handlers = {};
}

void Listener::Impl::wait_accept(Acceptor& acceptor) {
  acceptor.socket.acceptor.async_wait(
      tcp::acceptor::wait_read,
      [self = shared_from_this(), &acceptor](const std::error_code& error) {
        if (self->stopped) return;
        if (error) return self->pause_accepting(acceptor);
        self->accept_ready(acceptor);
      });
}

void Listener::Impl::accept_ready(Acceptor& acceptor) {
  for (int i = 0; i < kMaxAcceptsPerIteration; ++i) {
    if (!accept_one(acceptor)) return;
  }
  wait_accept(acceptor);
}

// Returns false if the caller should stop accepting. The next attempt is then already scheduled.
bool Listener::Impl::accept_one(Acceptor& acceptor) {
  const int descriptor = ::accept4(acceptor.socket.acceptor.native_handle(), nullptr, nullptr,
                                   SOCK_NONBLOCK | SOCK_CLOEXEC);
  if (descriptor >= 0) {
    add_pending(descriptor, acceptor);
    return true;
  }
  if (errno == EINTR || errno == ECONNABORTED) return true;
  if (errno == EAGAIN || errno == EWOULDBLOCK) {
    wait_accept(acceptor);
  } else {
    pause_accepting(acceptor);
  }
  return false;
}

// When descriptors or memory run out, the socket stays readable, so an immediate retry would spin.
void Listener::Impl::pause_accepting(Acceptor& acceptor) {
  ++counters.accept_errors;
  acceptor.pause_timer.expires_after(kAcceptPause);
  acceptor.pause_timer.async_wait(
      [self = shared_from_this(), &acceptor](const std::error_code& error) {
        if (!error && !self->stopped) self->accept_ready(acceptor);
      });
}

void Listener::Impl::add_pending(int descriptor, const Acceptor& acceptor) {
  ++counters.accepted;
  tcp::socket socket(io);
  std::error_code error;
  const bool is_unix = acceptor.socket.is_unix();
  socket.assign(acceptor.socket.protocol, descriptor, error);
  if (!error && is_unix) socket.non_blocking(true, error);
  if (error || !(is_unix || configure_socket(socket))) return;  // the connection is already closed
  const bool low_on_descriptors = is_low_on_descriptors(descriptor, options.reserved_descriptors);
  if (low_on_descriptors) {
    drop_oldest();
  } else if (pending_list.size() >= options.max_pending) {
    expire_oldest();
  }
  auto pending =
      std::make_shared<PendingConnection>(std::move(socket), acceptor, options.first_bytes_timeout);
  pending->remote =
      is_unix ? acceptor.socket.address.host + ":0" : remote_address(pending->stream.socket());
  pending->position = pending_list.insert(pending_list.end(), pending);
  pending->listed = true;
  pending->peer_only = low_on_descriptors;
  arm_deadline_timer();
  read(pending);
}

// Waits for readability instead of starting a read. A pending read could consume input after a
// silent connection has been passed to its handler.
void Listener::Impl::read(const std::shared_ptr<PendingConnection>& pending) {
  pending->stream.socket().async_wait(
      tcp::socket::wait_read,
      [self = shared_from_this(), pending](const std::error_code& wait_error) {
        if (self->stopped || !pending->listed) return;
        if (wait_error) return self->remove_pending(pending);
        std::error_code error;
        const auto buffer = asio::buffer(pending->bytes) + pending->size;
        pending->size += pending->stream.socket().read_some(buffer, error);
        if (error == asio::error::would_block) return self->read(pending);
        if (error) return self->remove_pending(pending);
        self->classify(pending);
      });
}

void Listener::Impl::classify(const std::shared_ptr<PendingConnection>& pending) {
  if (pending->acceptor.socket.is_unix()) return admit_client(pending);
  switch (wire::detect_protocol({pending->bytes.data(), pending->size})) {
    case wire::Protocol::kNeedMore:
      return read(pending);
    case wire::Protocol::kClient:
      return admit_client(pending);
    case wire::Protocol::kPeer:
      return admit_peer(pending);
    case wire::Protocol::kTls:
      return begin_tls(pending);
  }
}

void Listener::Impl::begin_tls(const std::shared_ptr<PendingConnection>& pending) {
  if (!options.tls && !options.client_tls.handshakes) return admit_client(pending);
  const Bytes read_ahead(pending->bytes.data(), pending->size);
  pending->size = 0;
  if (!options.tls) return begin_client_tls(pending, read_ahead);
  pending->in_tls = true;
  pending->stream.begin_tls(options.tls->accept(), read_ahead,
                            [self = shared_from_this(), pending](const Status& status) {
                              if (self->stopped || !pending->listed) return;
                              if (status) return self->admit_peer(pending);
                              const bool is_client = status.error().code == ErrorCode::kNotFound;
                              if (is_client && self->options.client_tls.handshakes) {
                                const Bytes received = pending->stream.abort_tls();
                                return self->begin_client_tls(pending, received);
                              }
                              ++self->counters.refused;
                              self->remove_pending(pending);
                            });
}

// The connection is a client regardless of its certificate or its data. Only the shared secret
// authenticates a peer.
void Listener::Impl::begin_client_tls(const std::shared_ptr<PendingConnection>& pending,
                                      BytesView received) {
  if (pending->peer_only) {
    ++counters.refused;
    return remove_pending(pending);
  }
  Stream stream = std::move(pending->stream);
  remove_pending(pending);
  options.client_tls.handshakes->begin(std::move(stream), received,
                                       [self = shared_from_this(), pending](Stream encrypted) {
                                         if (self->stopped) return;
                                         pending->stream = std::move(encrypted);
                                         self->admit_client(pending);
                                       });
}

void Listener::Impl::admit_client(const std::shared_ptr<PendingConnection>& pending) {
  const bool is_link =
      pending->size > 0 && pending->bytes[0] == static_cast<char>(wire::LinkMessage::kOpen);
  if (pending->lacks_tls() && !is_link) return refuse(pending, "-" + Bytes(kTlsRequired) + "\r\n");
  if (handlers.denial_for && !pending->acceptor.socket.is_unix()) {
    const BytesView denial = handlers.denial_for(pending->remote);
    if (!denial.empty()) return refuse(pending, "-" + Bytes(denial) + "\r\n");
  }
  const bool is_full = *clients >= options.max_clients || (handlers.is_full && handlers.is_full());
  const bool has_room = (is_link || !is_full) && !pending->peer_only;
  const auto try_evict = [&] { return handlers.evict_for && handlers.evict_for(pending->remote); };
  if (handlers.client && (has_room || try_evict())) {
    return dispatch(pending, handlers.client, clients);
  }
  Bytes response;
  wire::encode_error(handlers.client ? kv::kTooManyClients
                                     : "ERR this port serves peers only: use the client port",
                     response);
  refuse(pending, response);
}

bool Listener::Impl::is_local_only() const {
  return std::ranges::all_of(acceptors, [](const Acceptor& each) {
    std::error_code ignored;
    return each.socket.is_unix() ||
           each.socket.acceptor.local_endpoint(ignored).address().is_loopback();
  });
}

void Listener::Impl::admit_peer(const std::shared_ptr<PendingConnection>& pending) {
  // Loopback replaces the secret, but a proxy can pass a remote connection through to it.
  const bool is_passed_through = !is_local_client(pending->remote) && is_local_only();
  const bool needs_secret = (options.tls && !options.plain_peers) || is_passed_through;
  const bool unauthenticated = needs_secret && !pending->stream.is_authenticated_peer();
  if (handlers.peer && !unauthenticated && *peers < options.max_peers) {
    return dispatch(pending, handlers.peer, peers);
  }
  wire::Refusal refusal{wire::RefusalCode::kTryAgain, "too many peers are connected"};
  if (unauthenticated) {
    refusal = {wire::RefusalCode::kWrongIdentity,
               "this cluster requires peer authentication; start all nodes with the same "
               "--peer-secret-file"};
  }
  if (!handlers.peer) {
    refusal = {wire::RefusalCode::kWrongIdentity,
               "this port serves clients only: use the peer port in --peers, or start that node "
               "with --peer-secret-file"};
  }
  Bytes response;
  wire::encode(refusal, response);
  refuse(pending, response);
}

void Listener::Impl::dispatch(const std::shared_ptr<PendingConnection>& pending,
                              const std::function<void(Incoming)>& callback,
                              const std::shared_ptr<std::size_t>& open) {
  const BytesView denial = pending->lacks_tls() ? kTlsRequired : BytesView();
  Incoming incoming{std::move(pending->stream),
                    Bytes(pending->bytes.data(), pending->size),
                    ConnectionPermit(open),
                    pending->remote,
                    {},
                    denial};
  incoming.local = pending->acceptor.socket.is_unix() ? pending->remote
                                                      : local_address(incoming.stream.socket());
  remove_pending(pending);
  // Copy the handler, because it may destroy the listener that owns it.
  const auto handler = callback;
  handler(std::move(incoming));
}

void Listener::Impl::refuse(const std::shared_ptr<PendingConnection>& pending, BytesView response) {
  ++counters.refused;
  std::error_code ignored;  // the remote end may have disconnected
  pending->stream.write_some(asio::buffer(response.data(), response.size()), ignored);
  pending->stream.shutdown_send();
  remove_pending(pending);
}

void Listener::Impl::remove_pending(const std::shared_ptr<PendingConnection>& pending) {
  if (!pending->listed) return;
  pending->listed = false;
  pending_list.erase(pending->position);
  std::error_code ignored;
  pending->stream.close();
}

void Listener::Impl::drop_oldest() {
  if (pending_list.empty()) return;
  ++counters.pending_dropped;
  remove_pending(std::shared_ptr(pending_list.front()));
}

// Treats the oldest pending connection as a client if it is silent, and drops it otherwise. Peers
// send data immediately, but clients may stay silent indefinitely.
void Listener::Impl::expire_oldest() {
  const auto oldest = pending_list.front();
  const bool silent = oldest->size == 0 && !oldest->in_tls;
  if (!silent || !handlers.client) return drop_oldest();
  admit_client(oldest);
}

// Grants the longer timeout of TLS in steps, which keeps the list ordered by deadline.
bool Listener::Impl::extend_oldest(Clock::time_point now) {
  PendingConnection& oldest = *pending_list.front();
  if (!oldest.acceptor.requires_tls || now - oldest.accepted_at >= options.tls_first_bytes_timeout)
    return false;
  oldest.expires_at = now + options.first_bytes_timeout;
  pending_list.splice(pending_list.end(), pending_list, oldest.position);
  return true;
}

void Listener::Impl::arm_deadline_timer() {
  if (deadline_armed || pending_list.empty()) return;
  deadline_armed = true;
  deadline_timer.expires_at(pending_list.front()->expires_at);
  deadline_timer.async_wait([self = shared_from_this()](const std::error_code& error) {
    self->deadline_armed = false;
    if (error || self->stopped) return;
    const auto now = Clock::now();
    while (!self->pending_list.empty() && self->pending_list.front()->expires_at <= now) {
      if (!self->extend_oldest(now)) self->expire_oldest();
    }
    self->arm_deadline_timer();
  });
}

Result<std::unique_ptr<Listener>> Listener::open(asio::io_context& io,
                                                 const ListenerOptions& options,
                                                 ListenerHandlers handlers) {
  auto impl = std::make_shared<Impl>(io, options, std::move(handlers));
  KV_TRY(impl->open());
  return std::unique_ptr<Listener>(new Listener(std::move(impl)));
}

Listener::Listener(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
Listener::~Listener() { impl_->stop(); }

void Listener::set_max_clients(std::size_t clients) { impl_->options.max_clients = clients; }

bool Listener::is_local_only() const { return impl_->is_local_only(); }

std::string Listener::describe() const {
  std::string text;
  for (const Acceptor& acceptor : impl_->acceptors) {
    const Endpoint& bound = acceptor.socket.address;
    if (!text.empty()) text += ' ';
    text += acceptor.socket.is_unix() ? bound.host : bound.text();
    if (bound.port == tls_port()) text += "/tls";
  }
  return text;
}

const Endpoint& Listener::address() const { return impl_->acceptors.front().socket.address; }
std::optional<std::uint16_t> Listener::tls_port() const { return impl_->options.tls_port; }
const ListenerCounters& Listener::counters() const { return impl_->counters; }
std::size_t Listener::open_clients() const { return *impl_->clients; }
std::size_t Listener::open_peers() const { return *impl_->peers; }

}  // namespace kvcluster::net
