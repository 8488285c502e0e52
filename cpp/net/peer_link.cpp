#include "net/peer_link.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <asio/connect.hpp>
#include <asio/error.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <deque>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.hpp"
#include "net/background_resolver.hpp"
#include "net/backoff.hpp"
#include "net/frame_queue.hpp"
#include "net/stream.hpp"
#include "net/tcp.hpp"
#include "wire/peer_frame.hpp"
#include "wire/peer_hello.hpp"

namespace kvcluster::net {
namespace {

using asio::ip::tcp;
using Clock = asio::steady_timer::clock_type;

// The backoff is reset if the link stayed up for this long.
constexpr auto kMinStableUptime = std::chrono::seconds(1);
// A batch that reaches this size is queued as its own frame, to avoid copying a large buffer as it
// grows.
constexpr std::size_t kFullBatchBytes = 8U << 20U;
// Random loss often takes one retransmission. After the second, Linux waits for at least 800 ms.
constexpr int kMaxUnanswered = 2;
// A switch discards the part of a frame that has arrived. With repeated losses, a larger frame
// might never arrive, so it keeps its connection. An ordinary AppendEntries or snapshot chunk is
// smaller.
constexpr std::size_t kMaxRestartedBytes = 2U << 20U;
// Half of Linux's shortest retransmission timeout.
constexpr auto kCheckInterval = std::chrono::milliseconds(100);

}  // namespace

struct PeerLink::Impl final : Flushable, std::enable_shared_from_this<PeerLink::Impl> {
  enum class State : std::uint8_t { kWaiting, kDialing, kUp, kStopped };

  Impl(PeerLink& link, asio::io_context& io, FlushQueue& flush_queue, PeerLinkOptions link_options,
       PeerLinkHandler& link_handler)
      : Flushable(flush_queue),
        owner(&link),
        options(std::move(link_options)),
        handler(&link_handler),
        stream(io),
        spare(io),
        resolver(io, options.address),
        timer(io),
        queue(options.max_queue_bytes),
        backoff(options.backoff_min, options.backoff_max, options.seed) {}

  // Connection attempts are numbered so that handlers of earlier attempts can be ignored.
  [[nodiscard]] bool is_current(std::uint64_t attempt_id) const {
    return state != State::kStopped && attempt_id == attempt;
  }

  // The handshake of a switch is in progress.
  [[nodiscard]] bool is_switching() const { return state == State::kDialing && spare.is_open(); }
  [[nodiscard]] bool is_up() const { return state == State::kUp || is_switching(); }

  void dial();
  void dial_after(Duration delay);
  void resolve_host();
  void connect(const tcp::resolver::results_type& endpoints);
  void on_connected(const std::error_code& error);
  void authenticate();
  void send_hello();
  void read();
  void process_greeting(std::size_t size);
  void on_accepted(const replica::Hello& peer_hello);
  void check_after(Duration delay);
  [[nodiscard]] bool should_switch();
  void dial_beside();
  void switch_to_spare();
  void close_spare();
  void on_lost(const std::string& reason);
  void on_refused(const Error& reason);
  void close();
  void stop();
  void arm_timeout(Duration timeout, const char* reason);

  bool send(const replica::PeerMessage& message);
  bool add(const replica::PeerMessage& message);
  void queue_batch();
  void flush() override;
  void write();
  // Writes as much of the queue as the socket accepts.
  [[nodiscard]] std::error_code write_some();

  PeerLink* owner;
  PeerLinkOptions options;
  PeerLinkHandler* handler;
  Stream stream;
  // The connection that is being dialed beside `stream`. During the handshake of a switch, it is
  // the old connection, whose end the peer would take for the exit of this process.
  tcp::socket spare;
  BackgroundResolver resolver;
  asio::steady_timer timer;
  wire::PeerFrameBuilder builder;
  FrameQueue queue;
  // The start and end of the large frames that may not have arrived, as values of bytes_sent.
  std::deque<std::pair<std::uint64_t, std::uint64_t>> large_frames;
  bool write_pending = false;
  PeerLinkCounters counters;
  State state = State::kWaiting;
  std::uint64_t attempt = 0;
  bool plain_next = false;  // authentication failed, so the next attempt uses plaintext
  bool plain = false;       // the current attempt uses plaintext
  bool resolving = false;   // a DNS lookup is in progress
  // The resolved address of the last successful connection.
  std::optional<tcp::resolver::results_type> last_address;
  Backoff backoff;
  Clock::time_point dialed_at;
  Clock::time_point up_since;
  std::uint64_t peer_run_id = 0;  // of the process that accepted the link
  std::string last_error = "not dialed yet";
  NodeId self;  // the ID sent in the last Hello
  std::array<char, wire::kMaxGreetingBytes> input{};
  std::size_t input_size = 0;
};

void PeerLink::Impl::dial() {
  ++attempt;
  ++counters.dials;
  dialed_at = Clock::now();
  plain = std::exchange(plain_next, false);
  state = State::kDialing;
  input_size = 0;
  std::error_code error;
  const auto literal = asio::ip::make_address(options.address.host, error);
  if (!error) {
    const tcp::endpoint endpoint(literal, options.address.port);
    return connect(tcp::resolver::results_type::create(endpoint, options.address.host,
                                                       std::to_string(options.address.port)));
  }
  resolve_host();
}

// Resolves the host for every attempt, because its address may change. Falls back to the last known
// address, so that a DNS outage cannot cause a loss of quorum.
void PeerLink::Impl::resolve_host() {
  resolving = true;
  const auto on_resolved = [self = shared_from_this(), attempt_id = attempt](
                               const std::error_code& io_error,
                               const tcp::resolver::results_type& endpoints) {
    if (!self->is_current(attempt_id) || !std::exchange(self->resolving, false)) return;
    if (!io_error) return self->connect(endpoints);
    if (self->last_address) return self->connect(*self->last_address);
    self->on_lost("cannot resolve the host name");
  };
  resolver.resolve(on_resolved);
  if (!last_address) return;
  timer.expires_after(options.lookup_timeout);
  timer.async_wait([on_resolved](const std::error_code& canceled) {
    if (!canceled) on_resolved(asio::error::timed_out, {});
  });
}

void PeerLink::Impl::dial_after(Duration delay) {
  ++attempt;
  state = State::kWaiting;
  timer.expires_after(delay);
  timer.async_wait([self = shared_from_this(), attempt_id = attempt](const std::error_code& error) {
    if (!error && self->is_current(attempt_id)) self->dial();
  });
}

// The connect timeout excludes the DNS lookup, which can be slow and has its own timeout.
void PeerLink::Impl::connect(const tcp::resolver::results_type& endpoints) {
  arm_timeout(options.connect_timeout, "connection timed out");
  asio::async_connect(stream.socket(), endpoints,
                      [self = shared_from_this(), attempt_id = attempt](
                          const std::error_code& error, const tcp::endpoint& /*at*/) {
                        if (self->is_current(attempt_id)) self->on_connected(error);
                      });
}

void PeerLink::Impl::on_connected(const std::error_code& error) {
  if (error) return on_lost(fmt::format("connecting failed: {}", error.message()));
  // Dialing a closed local port can connect the socket to itself (TCP simultaneous open), which
  // would prevent the peer from binding that port.
  std::error_code ignored;
  tcp::socket& socket = stream.socket();
  if (socket.local_endpoint(ignored) == socket.remote_endpoint(ignored)) {
    socket.set_option(tcp::socket::linger(true, 0), ignored);
    return on_lost("no process is listening on the port");
  }
  if (const Status configured = configure_peer_socket(socket); !configured)
    return on_lost(configured.error().context);
  arm_timeout(options.hello_timeout, "handshake timed out");
  if (options.tls && !plain) return authenticate();
  send_hello();
}

void PeerLink::Impl::authenticate() {
  stream.begin_tls(options.tls->dial(), {},
                   [self = shared_from_this(), attempt_id = attempt](const Status& status) {
                     if (!self->is_current(attempt_id)) return;
                     if (status) return self->send_hello();
                     if (status.error().code != ErrorCode::kWrongIdentity || self->is_switching()) {
                       return self->on_lost(status.error().context);
                     }
                     if (!self->options.allow_plaintext) return self->on_refused(status.error());
                     self->close();
                     self->plain_next = true;
                     self->dial_after(Duration::zero());
                   });
}

void PeerLink::Impl::send_hello() {
  const replica::Hello local_hello = handler->hello_for(*owner);
  self = local_hello.from;
  Bytes hello;
  wire::encode(local_hello, hello);
  std::error_code io_error;
  // This is the first write, so the whole message fits into the socket buffer.
  const std::size_t sent = stream.write_some(asio::buffer(hello), io_error);
  if (io_error || sent != hello.size()) return on_lost("failed to send the hello message");
  read();
}

// A read is always pending. After the handshake, it only serves to detect a disconnect.
void PeerLink::Impl::read() {
  stream.async_read_some(
      asio::buffer(input) + input_size, [self = shared_from_this(), attempt_id = attempt](
                                            const std::error_code& error, std::size_t size) {
        if (!self->is_current(attempt_id)) return;
        if (error == asio::error::eof) return self->on_lost("closed by the peer");
        if (error) return self->on_lost(fmt::format("reading failed: {}", error.message()));
        if (self->state == State::kUp) return self->on_lost("the peer sent unexpected data");
        self->process_greeting(size);
      });
}

void PeerLink::Impl::process_greeting(std::size_t size) {
  input_size += size;
  auto greeting = wire::decode_greeting({input.data(), input_size});
  if (!greeting) return on_refused(greeting.error());
  if (!*greeting) return read();
  if ((*greeting)->size != input_size) return on_lost("the peer sent unexpected data");
  if (const auto* refusal = std::get_if<wire::Refusal>(&(*greeting)->content)) {
    ErrorCode code = ErrorCode::kWrongIdentity;
    if (refusal->code == wire::RefusalCode::kTryAgain) code = ErrorCode::kBusy;
    if (refusal->code == wire::RefusalCode::kRemoved) code = ErrorCode::kNotFound;
    if (refusal->code == wire::RefusalCode::kSuperseded) code = ErrorCode::kSuperseded;
    return on_refused({code, refusal->message});
  }
  const auto& peer_hello = std::get<replica::Hello>((*greeting)->content);
  if (peer_hello.from != options.peer || peer_hello.to != self) {
    return on_refused({ErrorCode::kWrongIdentity,
                       fmt::format("found node {} at {}, expected node {}", peer_hello.from.value(),
                                   options.address.text(), options.peer.value())});
  }
  on_accepted(peer_hello);
}

void PeerLink::Impl::on_accepted(const replica::Hello& peer_hello) {
  const bool has_switched = is_switching();
  if (has_switched && peer_hello.run_id != peer_run_id) return on_lost("the peer has restarted");
  peer_run_id = peer_hello.run_id;
  close_spare();
  check_after(kCheckInterval);
  state = State::kUp;
  up_since = Clock::now();
  last_error.clear();
  ++counters.connects;
  std::error_code error;
  const tcp::endpoint remote = stream.socket().remote_endpoint(error);
  if (!error) {
    last_address = tcp::resolver::results_type::create(remote, options.address.host,
                                                       std::to_string(options.address.port));
  }
  input_size = 0;
  read();
  if (has_switched) return schedule_flush();
  handler->on_link_up(*owner, peer_hello);
}

void PeerLink::Impl::check_after(Duration delay) {
  timer.expires_after(delay);
  timer.async_wait([self = shared_from_this(), attempt_id = attempt](const std::error_code& error) {
    if (!error && self->is_current(attempt_id)) self->dial_beside();
  });
}

bool PeerLink::Impl::should_switch() {
  if (!large_frames.empty()) {
    const std::uint64_t unacknowledged = unacknowledged_bytes(stream.socket());
    const std::uint64_t arrived =
        counters.bytes_sent - std::min(counters.bytes_sent, unacknowledged);
    std::erase_if(large_frames, [&](const auto& frame) { return frame.second <= arrived; });
    if (!large_frames.empty() && large_frames.front().first < arrived) return false;
  }
  return last_address && retransmissions(stream.socket()).unanswered >= kMaxUnanswered;
}

// Each attempt sends one SYN, because the kernel would wait for a second before it sent another.
// The attempts end with the old connection, which the kernel closes after ten seconds.
void PeerLink::Impl::dial_beside() {
  close_spare();
  if (!should_switch()) return check_after(kCheckInterval);
  check_after(2 * (kCheckInterval + retransmissions(stream.socket()).round_trip));
  const auto on_done = [self = shared_from_this(), attempt_id = attempt,
                        dial = ++counters.dials](const std::error_code& error) {
    if (error || !self->is_current(attempt_id) || dial != self->counters.dials) return;
    if (self->spare.is_open() && self->should_switch()) return self->switch_to_spare();
    self->close_spare();
  };
  spare.async_connect(*last_address->begin(), on_done);
}

void PeerLink::Impl::switch_to_spare() {
  std::error_code ignored;
  stream.socket().cancel(ignored);
  tcp::socket old = std::move(stream.socket());
  tcp::socket connected = std::move(spare);
  close();
  stream.socket() = std::move(connected);
  spare = std::move(old);
  spare.set_option(tcp::socket::linger(true, 0), ignored);  // its data must not arrive later
  state = State::kDialing;
  on_connected({});
  if (is_switching()) handler->on_link_replaced(*owner);
}

void PeerLink::Impl::close_spare() {
  std::error_code ignored;
  spare.close(ignored);
}

void PeerLink::Impl::on_lost(const std::string& reason) {
  const bool was_up = is_up();
  if (was_up && Clock::now() - up_since >= kMinStableUptime) backoff.reset();
  close();
  last_error = reason;
  // An attempt that has timed out has waited already.
  const auto waited = std::chrono::duration_cast<Duration>(Clock::now() - dialed_at);
  dial_after(std::max(backoff.next() - (was_up ? Duration{} : waited), Duration{}));
  // A join link also reports failed attempts, so that the user can diagnose a wrong address.
  if (was_up || options.peer == kNoNode) return handler->on_link_lost(*owner, reason);
  handler->on_dial_failed(*owner);
}

void PeerLink::Impl::on_refused(const Error& reason) {
  if (is_switching()) return on_lost("refused: " + reason.context);
  close();
  last_error = "refused: " + reason.context;
  dial_after(options.backoff_max);
  handler->on_link_refused(*owner, reason);
}

void PeerLink::Impl::close() {
  ++attempt;
  timer.cancel();
  resolver.cancel();
  stream.close();
  close_spare();
  write_pending = false;
  counters.messages_dropped += builder.messages() + queue.messages();
  builder.clear();
  queue.clear();
  large_frames.clear();
}

void PeerLink::Impl::stop() {
  close();
  state = State::kStopped;
}

void PeerLink::Impl::arm_timeout(Duration timeout, const char* reason) {
  timer.expires_after(timeout);
  timer.async_wait(
      [self = shared_from_this(), attempt_id = attempt, reason](const std::error_code& error) {
        if (!error && self->is_current(attempt_id) && self->state == State::kDialing)
          self->on_lost(reason);
      });
}

bool PeerLink::Impl::send(const replica::PeerMessage& message) {
  const bool accepted = is_up() && add(message);
  if (accepted) {
    schedule_flush();
  } else {
    ++counters.messages_dropped;
  }
  return accepted;
}

// Enforces the queue limit per message instead of per batch, so that the sender learns which
// message was dropped.
bool PeerLink::Impl::add(const replica::PeerMessage& message) {
  using Added = wire::PeerFrameBuilder::AddResult;
  if (builder.bytes() >= kFullBatchBytes) queue_batch();
  Added added = builder.add(message);
  if (added == Added::kFull) {
    queue_batch();
    added = builder.add(message);
  }
  if (added != Added::kAdded) return false;
  if (queue.empty() || queue.bytes() + builder.bytes() <= options.max_queue_bytes) return true;
  builder.remove_last();
  return false;
}

void PeerLink::Impl::queue_batch() {
  if (builder.empty()) return;
  const std::size_t messages = builder.messages();
  const std::uint64_t begin = counters.bytes_sent + queue.bytes();
  if (builder.bytes() > kMaxRestartedBytes)
    large_frames.emplace_back(begin, begin + builder.bytes());
  const bool pushed = queue.push(builder.finish_in_pieces(), messages);
  KV_CHECK(pushed, "accepted batch does not fit in the queue");
}

void PeerLink::Impl::flush() {
  if (state != State::kUp) return;
  queue_batch();
  if (!write_pending) write();
}

void PeerLink::Impl::write() {
  const std::error_code error = write_some();
  if (!error) return;
  if (error != asio::error::would_block) {
    return on_lost(fmt::format("writing failed: {}", error.message()));
  }
  write_pending = true;
  stream.socket().async_wait(
      tcp::socket::wait_write,
      [self = shared_from_this(), attempt_id = attempt](const std::error_code& io_error) {
        if (!self->is_current(attempt_id)) return;
        self->write_pending = false;
        if (io_error) return self->on_lost(fmt::format("writing failed: {}", io_error.message()));
        self->write();
      });
}

std::error_code PeerLink::Impl::write_some() {
  while (!queue.empty()) {
    std::error_code error;
    const std::size_t sent = stream.write_some(queue.front(), error);
    if (error) return error;
    const FrameQueue::Sent done = queue.consume(sent);
    flush_queue().peer_traffic.out.add(sent);
    counters.bytes_sent += sent;
    counters.frames_sent += done.frames;
    counters.messages_sent += done.messages;
  }
  return {};
}

PeerLink::PeerLink(asio::io_context& io, FlushQueue& flush_queue, const PeerLinkOptions& options,
                   PeerLinkHandler& handler)
    : impl_(std::make_shared<Impl>(*this, io, flush_queue, options, handler)) {
  // Dial asynchronously, so that the owner has the link before the first callback.
  impl_->dial_after(Duration::zero());
}

PeerLink::~PeerLink() { impl_->stop(); }

bool PeerLink::send(const replica::PeerMessage& message) { return impl_->send(message); }

void PeerLink::send_now(const replica::PeerMessage& message) {
  if (!impl_->send(message) || impl_->is_switching()) return;
  impl_->queue_batch();
  // The flush() that send() scheduled handles any remaining bytes or error.
  static_cast<void>(impl_->write_some());
}

void PeerLink::dial_now() {
  if (impl_->state == Impl::State::kWaiting) impl_->dial_after(Duration::zero());
}

void PeerLink::redial() {
  impl_->close();
  impl_->last_error = "reconnecting";
  impl_->dial_after(Duration::zero());
}

bool PeerLink::is_up() const { return impl_->is_up(); }
NodeId PeerLink::peer() const { return impl_->options.peer; }
const Endpoint& PeerLink::address() const { return impl_->options.address; }
std::size_t PeerLink::queued_bytes() const { return impl_->queue.bytes() + impl_->builder.bytes(); }
const PeerLinkCounters& PeerLink::counters() const { return impl_->counters; }
const std::string& PeerLink::last_error() const { return impl_->last_error; }

}  // namespace kvcluster::net
