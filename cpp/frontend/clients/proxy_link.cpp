#include "frontend/clients/proxy_link.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "frontend/clients/clients.hpp"

namespace kvcluster::frontend {
namespace {

// A proxy probes or closes its unused link sooner, so no new stream meets this timeout.
constexpr int kMaxUnusedChecks = 3;
// A closing stream loses its remaining output if the client reads nothing for this long.
constexpr Duration kStreamCloseTimeout = std::chrono::seconds(2);
constexpr std::size_t kMaxIdleStreamInput = 1024;

}  // namespace

// Any call into Clients may destroy this object.
class ProxyLink::Stream final : public Socket, public wire::Link::Channel {
 public:
  Stream(ProxyLink& link, std::uint64_t id)
      : Channel(link, id, link.clients_.memory_total()), owner_(link) {}
  // An outage never closes a connection without close_after_flush(), but CLIENT KILL and limits do.
  ~Stream() override { set_final(!is_closing_); }

  // CLIENT KILL needs a distinct address for each stream. These numbers are above all real ports.
  [[nodiscard]] std::string remote() const override {
    return fmt::format("{}:{}", BytesView(owner_.remote_).substr(0, owner_.remote_.rfind(':')),
                       number_ + UINT16_MAX);
  }
  [[nodiscard]] BytesView local() const override { return owner_.local_; }
  [[nodiscard]] std::string source() const override { return owner_.source_; }
  [[nodiscard]] bool is_channel() const override { return true; }
  [[nodiscard]] wire::OutputBuffer& output() override { return Channel::output(); }
  void schedule_flush() override { output().is_closed() ? schedule() : Channel::schedule_flush(); }
  void schedule_early_flush() override {
    schedule_flush();
    if (owner_.socket_) owner_.socket_->schedule_early_flush();
  }
  [[nodiscard]] bool has_hung_up() const override {
    return has_ended_ || !owner_.socket_ || owner_.socket_->has_hung_up();
  }
  // The hang-up behind a large write reaches the proxy only after the echo.
  [[nodiscard]] Duration acknowledge_input() override {
    return owner_.socket_ ? owner_.socket_->acknowledge_input() : Duration::zero();
  }
  void close_after_flush() override {
    if (std::exchange(is_closing_, true)) return;
    active_at_ = now();
    schedule_flush();
  }
  [[nodiscard]] bool has_unused_input() const override {
    return has_discarded_ || !input().empty();
  }
  void set_flow(Flow flow) override {
    flow_ = flow;
    is_input_due_ = true;
    if (flow != Flow::kPaused) schedule();
  }
  void set_limits(std::size_t max_input_bytes, Duration idle_timeout) override {
    max_input_bytes_ = max_input_bytes;
    if (std::exchange(idle_timeout_, idle_timeout) != idle_timeout) active_at_ = now();
  }
  void update_memory_usage() override {
    memory_.set(sizeof(*this) + input_.size() + output().private_bytes());
  }
  // Includes a share of the link, which evicting its last stream frees.
  [[nodiscard]] std::size_t memory_bytes() const override {
    return memory_.bytes() + Channel::output().referenced_bytes() +
           (owner_.socket_ ? owner_.socket_->memory_bytes() / owner_.size() : 0);
  }

  void set_connection(std::uint64_t id) { connection_ = id; }
  [[nodiscard]] ConnectedClient& client() const { return *host_.find(connection_); }
  void on_echo() {
    is_held_ = false;
    host_.find(connection_)->awaits_hang_up |= has_ended_;
    schedule();
  }
  void serve();
  void check(Instant now);

 private:
  [[nodiscard]] Instant now() const { return clients_.parts().view.now(); }
  [[nodiscard]] BytesView input() const { return BytesView(input_).substr(consumed_); }
  void schedule() {
    if (!std::exchange(is_due_, true)) owner_.due_.push_back(id());
  }
  void consume(std::size_t bytes);

  void on_data(BytesView bytes) override {
    has_discarded_ |= is_closing_;
    if (is_closing_) return acknowledge();
    input_ += bytes;
    is_input_due_ = is_active_ = true;
    if (owner_.awaits_echo() && !std::exchange(is_held_, true)) owner_.held_.push_back(id());
    schedule();
  }
  void on_end() override {
    is_end_due_ |= !std::exchange(has_ended_, true);
    schedule();
  }
  void on_flushed() override {
    update_memory_usage();
    if (is_closing_) return clients_.on_closed(connection_);
    if (flow_ != Flow::kReading) clients_.on_drained(connection_);
  }

  ProxyLink& owner_;
  Clients& clients_ = owner_.clients_;
  ClientHost& host_ = owner_.host_;
  const std::uint64_t number_ = clients_.parts().stats.counters.connections_accepted + 1;
  std::uint64_t connection_ = 0;
  MemoryShare memory_{clients_.memory_total()};
  Bytes input_;
  std::size_t consumed_ = 0;  // of input_
  std::size_t max_input_bytes_ = 0;
  Duration idle_timeout_{};
  Instant active_at_{};
  std::uint64_t sent_at_check_ = 0;
  Flow flow_ = Flow::kReading;
  bool is_due_ = false;
  bool is_input_due_ = false;
  bool is_end_due_ = false;
  bool is_held_ = false;  // until the echo
  bool is_active_ = false;
  bool is_closing_ = false;
  bool has_ended_ = false;
  bool has_discarded_ = false;
};

void ProxyLink::Stream::serve() {
  const auto is_gone = [&link = owner_, channel = id()] { return link.find(channel) == nullptr; };
  is_due_ = false;
  if (output().is_closed()) {
    output().close();
    on_flushed();
    if (is_gone()) return;
  }
  if (is_closing_) return;
  // The waiting input counts toward the memory limit.
  if (is_held_ || flow_ == Flow::kPaused) return host_.after_progress(*host_.find(connection_));
  if (std::exchange(is_input_due_, false) && !input().empty()) {
    const std::size_t consumed = clients_.on_input(connection_, input());
    if (is_gone()) return;
    consume(consumed);
  }
  if (flow_ != Flow::kPaused || input().size() < kWindowBytes / 2) acknowledge();
  if (is_closing_ || flow_ == Flow::kPaused) return;
  if (input().size() > max_input_bytes_) return clients_.on_closed(connection_);
  const bool will_deliver_again = !input().empty() && (flow_ != Flow::kReading || is_input_due_);
  if (will_deliver_again || !std::exchange(is_end_due_, false)) return;
  if (!clients_.on_end_of_input(connection_)) clients_.on_closed(connection_);
}

// Moving the rest only when it is the smaller part keeps a long pipeline linear.
void ProxyLink::Stream::consume(std::size_t bytes) {
  consumed_ += bytes;
  if (2 * consumed_ < input_.size()) return;
  input_.erase(0, std::exchange(consumed_, 0));
  if (input_.capacity() > kMaxIdleStreamInput + 4 * input_.size()) input_.shrink_to_fit();
  update_memory_usage();
}

void ProxyLink::Stream::check(Instant now) {
  const bool has_sent = std::exchange(sent_at_check_, output().consumed()) != output().consumed();
  if (std::exchange(is_active_, false) || has_sent) active_at_ = now;
  const Duration timeout = is_closing_ ? kStreamCloseTimeout : idle_timeout_;
  if (timeout == Duration::zero() || now - active_at_ < timeout) return;
  if (is_closing_ || !clients_.is_waiting(connection_)) return clients_.on_closed(connection_);
  active_at_ = now;
}

// --- the link ---

ProxyLink::ProxyLink(Clients& clients, ClientHost& host, std::unique_ptr<Socket> socket,
                     Instant opened_at)
    : Link(/*is_node=*/true),
      clients_(clients),
      host_(host),
      socket_(std::move(socket)),
      heard_at_(opened_at) {
  socket_->set_limits(kWindowBytes, Duration::zero());
  socket_->become_link();
  socket_->set_flow(Flow::kBuffering);  // so that each flush ends with on_drained()
}

// The whole input is decoded first, so that a hang-up is known before the commands in front of it.
void ProxyLink::on_input(BytesView bytes) {
  const Instant now = clients_.parts().view.now();
  request_echo_if_delayed(now);
  heard_at_ = now;
  is_reading_ = true;
  const Status status = receive(bytes);
  is_reading_ = false;
  if (!status) return close();
  if (std::exchange(is_report_due_, false)) {
    unused_checks_ = 0;
    answer_probe(clients_.probe_report());
  }
  if (has_backlog() && !std::exchange(is_paused_, true)) socket_->set_flow(Flow::kPaused);
  poll();
}

void ProxyLink::request_echo_if_delayed(Instant now) {
  if (!clients_.parts().view.service().may_be_retransmitted(heard_at_, now)) return;
  delayed_since_ = heard_at_;
  request_echo();
}

void ProxyLink::on_open(std::uint64_t id) {
  unused_checks_ = 0;
  if (socket_ && !socket_->denial().empty())
    return refuse(id, fmt::format("-{}\r\n", socket_->denial()));
  if (const auto refusal = clients_.refusal_for(remote_, source_)) return refuse(id, *refusal);
  auto socket = std::make_unique<Stream>(*this, id);
  Stream& accepted = *socket;
  const std::uint64_t connection = clients_.accept(std::move(socket));
  accepted.set_connection(connection);
  // The client may have connected to the proxy during the fault.
  if (awaits_echo()) host_.find(connection)->last_input_at = delayed_since_;
  if (is_stopping_) accepted.client().connection.on_proxy_stopping();
}

void ProxyLink::on_stop() {
  if (std::exchange(is_stopping_, true)) return;
  for (const std::uint64_t id : ids()) stream(id)->client().connection.on_proxy_stopping();
}

void ProxyLink::on_output() {
  if (socket_) socket_->schedule_flush();
}

void ProxyLink::on_drained() {
  Bytes batch = take_batch();
  if (!socket_) return;
  if (!batch.empty()) {
    Bytes& tail = socket_->output().tail();
    tail.empty() ? tail.swap(batch) : void(tail += batch);
    socket_->schedule_flush();
  }
  if (std::exchange(is_paused_, false)) socket_->set_flow(Flow::kBuffering);
}

// The socket's output consists of whole messages.
void ProxyLink::announce_busy() {
  if (!socket_ || !is_probed_) return;
  if (socket_->output().size() < kWindowBytes)
    encode(wire::LinkMessage::kBusy, 0, 0, socket_->output().tail());
  socket_->send_now();
}

void ProxyLink::close() {
  socket_.reset();
  reset_channels();
}

ProxyLink::Stream* ProxyLink::stream(std::uint64_t id) const {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-static-cast-downcast): all channels are streams
  return static_cast<Stream*>(find(id));
}

void ProxyLink::poll() {
  if (!awaits_echo()) {
    for (const std::uint64_t id : std::exchange(held_, {})) {
      if (Stream* const held = stream(id)) held->on_echo();
    }
  }
  for (const std::uint64_t id : std::exchange(due_, {})) {
    if (Stream* const due = stream(id)) due->serve();
  }
}

// An early echo lets the next input run at once, even if its client then hangs up.
void ProxyLink::check(Instant now) {
  if (size() == 0 && ++unused_checks_ >= kMaxUnusedChecks) close();
  if (socket_ && !awaits_echo()) request_echo_if_delayed(now);
  const std::uint64_t rules = clients_.parts().access.login_rules();
  const bool checks_logins = std::exchange(login_rules_, rules) != rules;
  for (const std::uint64_t id : ids()) {
    if (Stream* const open = stream(id); open != nullptr && checks_logins) {
      open->schedule_flush();  // An idle stream must report an outdated login too.
      host_.after_progress(open->client());
    }
    if (Stream* const open = stream(id)) open->check(now);
  }
}

}  // namespace kvcluster::frontend
