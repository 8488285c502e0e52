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

#include "kv/error_line.hpp"
#include "net/tcp.hpp"
#include "wire/peer_hello.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::net {
namespace {

using asio::ip::tcp;
using Clock = asio::steady_timer::clock_type;

constexpr int kAcceptsATurn = 64;  // others get their turn too
constexpr auto kAcceptPause = std::chrono::milliseconds(100);

// A connection that has not yet said what it is.
struct Undecided {
  Undecided(tcp::socket accepted, tcp protocol_of, Clock::time_point due_at)
      : stream(std::move(accepted)), protocol(protocol_of), due(due_at) {}
  Stream stream;
  tcp protocol;
  Clock::time_point due;
  std::array<char, 1024> bytes{};
  std::size_t size = 0;
  std::list<std::shared_ptr<Undecided>>::iterator place;
  bool listed = false;
  bool only_as_peer = false;  // there is no room for another client
  bool in_tls = false;
};

// The system hands out the lowest free number: a high one says that few are left.
bool few_are_left(int descriptor, std::size_t spare) {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return false;
  const rlim_t kept = std::min<rlim_t>(spare, limit.rlim_cur / 2);
  return static_cast<rlim_t>(descriptor) >= limit.rlim_cur - kept;
}

}  // namespace

struct Listener::Impl : std::enable_shared_from_this<Listener::Impl> {
  Impl(asio::io_context& context, ListenerOptions listener_options, ListenerHandlers given)
      : io(context),
        options(std::move(listener_options)),
        handlers(std::move(given)),
        acceptor(context),
        pause(context),
        deadline(context) {}

  Status open();
  void stop();

  void wait_accept();
  void accept_ready();
  bool accept_one();
  void pause_accepting();

  void begin(int descriptor, tcp protocol);
  void read(const std::shared_ptr<Undecided>& undecided);
  void decide(const std::shared_ptr<Undecided>& undecided);
  void forget(const std::shared_ptr<Undecided>& undecided);
  void drop_oldest();
  void settle_oldest();
  void watch_deadline();
  void hand_over(const std::shared_ptr<Undecided>& undecided,
                 const std::function<void(Incoming)>& to, const std::shared_ptr<std::size_t>& open);
  void refuse(const std::shared_ptr<Undecided>& undecided, BytesView answer);
  void decide_client(const std::shared_ptr<Undecided>& undecided);
  void decide_peer(const std::shared_ptr<Undecided>& undecided);
  void begin_tls(const std::shared_ptr<Undecided>& undecided);
  void begin_client_tls(const std::shared_ptr<Undecided>& undecided, BytesView received);

  asio::io_context& io;
  ListenerOptions options;
  ListenerHandlers handlers;
  tcp::acceptor acceptor;
  tcp protocol = tcp::v4();
  asio::steady_timer pause;     // when accepting goes on after an error
  asio::steady_timer deadline;  // of the oldest undecided connection
  bool deadline_set = false;
  std::list<std::shared_ptr<Undecided>> undecided_list;  // in order of arrival, so of deadline
  std::shared_ptr<std::size_t> clients = std::make_shared<std::size_t>(0);
  std::shared_ptr<std::size_t> peers = std::make_shared<std::size_t>(0);
  ListenerCounters counters;
  bool stopped = false;
};

Status Listener::Impl::open() {
  KV_TRY(listen_on(acceptor, options.address, options.backlog));
  const tcp::endpoint at = acceptor.local_endpoint();
  protocol = at.protocol();
  options.address.port = at.port();
  wait_accept();
  return {};
}

void Listener::Impl::stop() {
  stopped = true;
  std::error_code ignored;
  // A fork may still have the socket: the system would go on taking clients that nobody answers.
  static_cast<void>(::shutdown(acceptor.native_handle(), SHUT_RDWR));
  acceptor.close(ignored);
  pause.cancel();
  deadline.cancel();
  for (const auto& undecided : undecided_list) undecided->stream.close();
  undecided_list.clear();
  handlers = {};
}

void Listener::Impl::wait_accept() {
  acceptor.async_wait(tcp::acceptor::wait_read,
                      [self = shared_from_this()](const std::error_code& error) {
                        if (self->stopped) return;
                        if (error) return self->pause_accepting();
                        self->accept_ready();
                      });
}

void Listener::Impl::accept_ready() {
  for (int i = 0; i < kAcceptsATurn; ++i) {
    if (!accept_one()) return;
  }
  wait_accept();
}

// False when accepting goes on later; that is then arranged.
bool Listener::Impl::accept_one() {
  const int descriptor =
      ::accept4(acceptor.native_handle(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
  if (descriptor >= 0) {
    begin(descriptor, protocol);
    return true;
  }
  if (errno == EINTR || errno == ECONNABORTED) return true;
  if (errno == EAGAIN || errno == EWOULDBLOCK) {
    wait_accept();
  } else {
    pause_accepting();
  }
  return false;
}

// Without a descriptor or memory left the connection stays ready: trying at once would spin.
void Listener::Impl::pause_accepting() {
  ++counters.accept_errors;
  pause.expires_after(kAcceptPause);
  pause.async_wait([self = shared_from_this()](const std::error_code& error) {
    if (!error && !self->stopped) self->accept_ready();
  });
}

void Listener::Impl::begin(int descriptor, tcp of) {
  ++counters.accepted;
  tcp::socket socket(io);
  std::error_code error;
  socket.assign(of, descriptor, error);
  if (error || !tune(socket)) return;  // it has ended already
  const bool few_left = few_are_left(descriptor, options.spare_descriptors);
  if (few_left) {
    drop_oldest();
  } else if (undecided_list.size() >= options.max_undecided) {
    settle_oldest();
  }
  const auto due = Clock::now() + options.first_bytes_deadline;
  auto undecided = std::make_shared<Undecided>(std::move(socket), of, due);
  undecided->place = undecided_list.insert(undecided_list.end(), undecided);
  undecided->listed = true;
  undecided->only_as_peer = few_left;
  watch_deadline();
  read(undecided);
}

// Nothing is taken before it has come: whoever gets a silent connection reads all of it.
void Listener::Impl::read(const std::shared_ptr<Undecided>& undecided) {
  undecided->stream.socket().async_wait(
      tcp::socket::wait_read,
      [self = shared_from_this(), undecided](const std::error_code& failed) {
        if (self->stopped || !undecided->listed) return;
        if (failed) return self->forget(undecided);
        std::error_code error;
        const auto room = asio::buffer(undecided->bytes) + undecided->size;
        undecided->size += undecided->stream.socket().read_some(room, error);
        if (error == asio::error::would_block) return self->read(undecided);
        if (error) return self->forget(undecided);
        self->decide(undecided);
      });
}

void Listener::Impl::decide(const std::shared_ptr<Undecided>& undecided) {
  switch (wire::classify({undecided->bytes.data(), undecided->size})) {
    case wire::Speaker::kNeedMore:
      return read(undecided);
    case wire::Speaker::kClient:
      return decide_client(undecided);
    case wire::Speaker::kPeer:
      return decide_peer(undecided);
    case wire::Speaker::kTls:
      return begin_tls(undecided);
  }
}

void Listener::Impl::begin_tls(const std::shared_ptr<Undecided>& undecided) {
  if (!options.tls && !options.client_tls.handshakes) return decide_client(undecided);
  const Bytes read_ahead(undecided->bytes.data(), undecided->size);
  undecided->size = 0;
  if (!options.tls) return begin_client_tls(undecided, read_ahead);
  undecided->in_tls = true;
  undecided->stream.begin_tls(options.tls->accept(), read_ahead,
                              [self = shared_from_this(), undecided](const Status& proved) {
                                if (self->stopped || !undecided->listed) return;
                                if (proved) return self->decide_peer(undecided);
                                const bool is_client = proved.error().code == ErrorCode::kNotFound;
                                if (is_client && self->options.client_tls.handshakes) {
                                  const Bytes received = undecided->stream.leave_tls();
                                  return self->begin_client_tls(undecided, received);
                                }
                                ++self->counters.refused;
                                self->forget(undecided);
                              });
}

// Whatever it proves and says in there, it is a client: only a secret makes a peer.
void Listener::Impl::begin_client_tls(const std::shared_ptr<Undecided>& undecided,
                                      BytesView received) {
  if (undecided->only_as_peer) {
    ++counters.refused;
    return forget(undecided);
  }
  Stream stream = std::move(undecided->stream);
  forget(undecided);
  options.client_tls.handshakes->begin(std::move(stream), received,
                                       [self = shared_from_this(), undecided](Stream encrypted) {
                                         if (self->stopped) return;
                                         undecided->stream = std::move(encrypted);
                                         self->decide_client(undecided);
                                       });
}

void Listener::Impl::decide_client(const std::shared_ptr<Undecided>& undecided) {
  if (options.client_tls.required && !undecided->stream.in_tls()) {
    return refuse(undecided, options.plain_refusal);
  }
  const bool has_room = *clients < options.max_clients && !undecided->only_as_peer;
  const auto make_room = [&] {
    return handlers.make_room && handlers.make_room(remote_text(undecided->stream.socket()));
  };
  if (handlers.client && (has_room || make_room())) {
    return hand_over(undecided, handlers.client, clients);
  }
  Bytes answer;
  wire::encode_error(handlers.client ? kv::kTooManyClients
                                     : "ERR this port serves peers only: use the client port",
                     answer);
  refuse(undecided, answer);
}

void Listener::Impl::decide_peer(const std::shared_ptr<Undecided>& undecided) {
  const bool unproved = options.tls && !options.plain_peers && !undecided->stream.is_proved();
  if (handlers.peer && !unproved && *peers < options.max_peers) {
    return hand_over(undecided, handlers.peer, peers);
  }
  wire::Refusal refusal{wire::RefusalCode::kNotNow, "too many peers are connected"};
  if (unproved) {
    refusal = {wire::RefusalCode::kWrongIdentity,
               "the nodes of this cluster prove a secret to each other: start this one with their "
               "--peer-secret-file, too"};
  }
  if (!handlers.peer) {
    refusal = {wire::RefusalCode::kWrongIdentity,
               "this port serves clients only: name the peer port in --peers"};
  }
  Bytes answer;
  wire::encode(refusal, answer);
  refuse(undecided, answer);
}

void Listener::Impl::hand_over(const std::shared_ptr<Undecided>& undecided,
                               const std::function<void(Incoming)>& to,
                               const std::shared_ptr<std::size_t>& open) {
  Incoming incoming{std::move(undecided->stream),
                    Bytes(undecided->bytes.data(), undecided->size),
                    ConnectionSlot(open),
                    {}};
  incoming.remote = remote_text(incoming.stream.socket());
  forget(undecided);
  // A copy: the handler may destroy the listener, and with it the handler.
  const auto handler = to;
  handler(std::move(incoming));
}

void Listener::Impl::refuse(const std::shared_ptr<Undecided>& undecided, BytesView answer) {
  ++counters.refused;
  std::error_code ignored;  // the other side may have gone
  undecided->stream.write_some(asio::buffer(answer.data(), answer.size()), ignored);
  undecided->stream.end_output();
  forget(undecided);
}

void Listener::Impl::forget(const std::shared_ptr<Undecided>& undecided) {
  if (!undecided->listed) return;
  undecided->listed = false;
  undecided_list.erase(undecided->place);
  std::error_code ignored;
  undecided->stream.close();
}

void Listener::Impl::drop_oldest() {
  if (undecided_list.empty()) return;
  ++counters.first_bytes_late;
  forget(std::shared_ptr(undecided_list.front()));
}

// Peers speak at once; clients may say nothing for as long as they like.
void Listener::Impl::settle_oldest() {
  const auto oldest = undecided_list.front();
  const bool silent = oldest->size == 0 && !oldest->in_tls;
  if (!silent || !handlers.client) return drop_oldest();
  decide_client(oldest);
}

void Listener::Impl::watch_deadline() {
  if (deadline_set || undecided_list.empty()) return;
  deadline_set = true;
  deadline.expires_at(undecided_list.front()->due);
  deadline.async_wait([self = shared_from_this()](const std::error_code& error) {
    self->deadline_set = false;
    if (error || self->stopped) return;
    const auto now = Clock::now();
    while (!self->undecided_list.empty() && self->undecided_list.front()->due <= now) {
      self->settle_oldest();
    }
    self->watch_deadline();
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

const Endpoint& Listener::address() const { return impl_->options.address; }
const ListenerCounters& Listener::counters() const { return impl_->counters; }
std::size_t Listener::open_clients() const { return *impl_->clients; }
std::size_t Listener::open_peers() const { return *impl_->peers; }

}  // namespace kvcluster::net
