#include "testing/sim/resp/client_stream.hpp"

#include <chrono>
#include <utility>

namespace kvcluster::sim {

using frontend::Flow;

class ClientStream::NodeEnd final : public frontend::Socket {
 public:
  explicit NodeEnd(std::shared_ptr<ClientStream> stream) : stream_(std::move(stream)) {}
  ~NodeEnd() override {
    stream_->is_open_ = false;
    stream_->schedule_read();
  }

  [[nodiscard]] std::string remote() const override { return "client:1"; }
  [[nodiscard]] std::string source() const override { return "client"; }
  [[nodiscard]] wire::OutputBuffer& output() override { return stream_->output_; }
  void schedule_flush() override {
    if (!std::exchange(stream_->flush_scheduled_, true))
      stream_->host_.frontend().schedule_flush(stream_);
  }
  // Each stream has its own latency, so the order of the flushes has no effect.
  void schedule_early_flush() override { schedule_flush(); }
  [[nodiscard]] bool has_unused_input() const override { return !stream_->input_.empty(); }
  [[nodiscard]] bool has_hung_up() const override { return stream_->has_hung_up(); }
  [[nodiscard]] Duration age() const override {
    const Host& host = stream_->host_;
    return host.to_local(stream_->world_.scheduler.now()) - host.to_local(stream_->established_at_);
  }
  [[nodiscard]] Duration acknowledge_input() override {
    return 3 * stream_->world_.profile.latency_min;  // twice the mean of latency()
  }
  void close_after_flush() override {
    if (!std::exchange(stream_->is_closing_, true)) schedule_flush();
  }
  void set_flow(Flow flow) override {
    stream_->flow_ = flow;
    if (flow != Flow::kPaused && !std::exchange(stream_->deliver_scheduled_, true))
      stream_->run_on_node(stream_->world_.scheduler.now(), &ClientStream::deliver);
  }
  // The limits on input and memory are not simulated.
  void set_limits(std::size_t /*max_input_bytes*/, Duration idle_timeout) override {
    stream_->set_idle_timeout(idle_timeout);
  }
  void update_memory_usage() override {}
  [[nodiscard]] std::size_t memory_bytes() const override { return 0; }

 private:
  std::shared_ptr<ClientStream> stream_;
};

ClientStream::ClientStream(World& world, Host& host, Link link, Random random,
                           std::function<void()> on_change)
    : world_(world),
      host_(host),
      generation_(host.generation()),
      link_(link),
      established_at_(world.scheduler.now()),
      random_(random),
      on_change_(std::move(on_change)),
      send_buffer_limit_(random_.chance(1, 4) ? 100 : 64U << 10U),
      is_slow_reader_(random_.chance(1, 8) && link == Link::kErratic) {
  if (link == Link::kApplication) send_buffer_limit_ = 4U << 20U;  // Linux's maximum
}

Duration ClientStream::latency() {
  return host_.client_path().latency + world_.profile.latency_min +
         random_duration(random_, world_.profile.latency_min);
}

bool ClientStream::is_blocked() const {
  const ClientPath& path = host_.client_path();
  if (path.loss_percent == 100 || established_at_ < path.flows_lost_at) return true;
  return link_ == Link::kSharesFaults && !has_exited() && host_.is_cut_off();
}

Duration ClientStream::loss_delay() {
  constexpr int kMaxLosses = 6;  // 12.6 s
  if (is_blocked()) return {};
  return retransmission_delay(random_, host_.client_path().loss_percent, kMaxLosses);
}

// --- from the client to the node ---

bool ClientStream::write(BytesView bytes) {
  const bool is_whole = random_.chance(2, 3) || link_ != Link::kErratic;
  // Later parts may arrive after the replies to earlier ones.
  for (Duration delay{}; !bytes.empty();) {
    const bool is_last = is_whole || random_.chance(1, 3);
    const std::size_t size = is_last ? bytes.size() : random_.between(1, bytes.size());
    transmit({.data = Bytes(bytes.substr(0, size))}, delay);
    bytes.remove_prefix(size);
    delay += random_duration(random_, random_.chance(1, 10) ? Duration(std::chrono::seconds(1))
                                                            : 4 * world_.profile.latency_min);
  }
  return is_whole;
}

void ClientStream::hang_up() {
  on_change_ = nullptr;
  transmit({.kind = random_.chance(1, 2) ? Segment::Kind::kClose : Segment::Kind::kReset}, {});
}

void ClientStream::transmit(Segment segment, Duration delay) {
  segments_.push_back(std::move(segment));
  const Instant arrival = world_.scheduler.now() + delay + latency();
  // A segment behind a lost one travels with its retransmission.
  const bool is_behind = last_arrival_ - arrival > world_.profile.latency_min;
  last_arrival_ = std::max(last_arrival_, is_behind ? arrival : arrival + loss_delay());
  world_.scheduler.call_at(last_arrival_, 0, [self = shared_from_this()] { self->arrive(); });
}

void ClientStream::run_on_node(Instant time, void (ClientStream::*handler)()) {
  world_.scheduler.call_at(time, host_.id(), [self = shared_from_this(), handler] {
    if (!self->is_open_) return;
    (*self.*handler)();
    self->host_.iterate();
  });
}

void ClientStream::arrive() {
  if (lost_segments_ == 0 && !is_blocked()) return receive(1);
  if (++lost_segments_ == 1) retransmit(std::chrono::milliseconds(200));  // Linux's minimum timeout
}

// TCP doubles its timeout, so a segment may arrive long after the fault has ended. The others
// follow when that one is acknowledged, unless they are lost once more.
void ClientStream::retransmit(Duration timeout) {
  world_.scheduler.call_at(
      world_.scheduler.now() + timeout, 0, [self = shared_from_this(), timeout] {
        if (self->is_blocked()) return self->retransmit(2 * timeout);
        const Instant now = self->world_.scheduler.now();
        Retransmission& sent = self->retransmissions_.emplace_back(now);
        for (std::size_t i = 0; i < self->lost_segments_; ++i) sent.data += self->segments_[i].data;
        const bool has_more = --self->lost_segments_ > 0;
        self->receive(1);
        if (!has_more) return;
        self->world_.scheduler.call_at(now + 2 * self->latency(), 0, [self, timeout] {
          if (self->is_blocked() || self->random_.chance(1, 3)) return self->retransmit(timeout);
          self->receive(std::exchange(self->lost_segments_, 0));
        });
      });
}

std::optional<Instant> ClientStream::retransmitted_at(BytesView text) const {
  for (const Retransmission& each : retransmissions_) {
    if (each.data.contains(text)) return each.began_at;
  }
  return std::nullopt;
}

void ClientStream::receive(std::size_t segments) {
  const Instant now = world_.scheduler.now();
  for (; segments > 0; --segments, segments_.pop_front()) {
    const Segment::Kind kind = segments_.front().kind;
    input_ += segments_.front().data;
    if (kind == Segment::Kind::kData) {
      data_arrived_at_ = now;
    } else if (!has_hung_up()) {
      hang_up_arrived_at_ = now;
      fin_pending_ = true;
    }
    is_client_gone_ = kind == Segment::Kind::kClose;
    is_reset_ = kind == Segment::Kind::kReset || (is_client_gone_ && !send_buffer_.empty());
  }
  if (!host_.paused()) return on_readable();
  if (std::exchange(read_deferred_, true)) return;
  world_.scheduler.call_at(now, host_.id(), [self = shared_from_this()] {
    if (self->random_.chance(1, 2)) return self->on_readable();
    // A resumed node needs several event loop iterations to read all of its sockets.
    self->world_.scheduler.call_at(self->world_.scheduler.now() + self->latency(), self->host_.id(),
                                   [self] { self->on_readable(); });
  });
}

void ClientStream::on_readable() {
  read_deferred_ = false;
  if (id_ == 0 && !has_exited() && host_.frontend().is_accepting()) {
    is_open_ = true;
    id_ = host_.frontend().clients().accept(std::make_unique<NodeEnd>(shared_from_this()));
  }
  if (!is_open_) return schedule_read();  // the client learns that the stream has ended
  if (is_reset_) flush();
  if (is_open_) deliver();
  // A busy node reads several sockets before its next event loop iteration.
  const Duration delay = random_.chance(1, 4) ? latency() : Duration{};
  world_.scheduler.call_at(world_.scheduler.now() + delay, host_.id(),
                           [&host = host_] { host.iterate(); });
}

void ClientStream::deliver() {
  deliver_scheduled_ = false;
  if (is_closing_ || flow_ == Flow::kPaused) return;
  frontend::Clients& clients = host_.frontend().clients();
  if (!input_.empty()) input_.erase(0, clients.on_input(id_, input_));
  const bool will_deliver_again =
      !input_.empty() && (flow_ != Flow::kReading || deliver_scheduled_);
  if (!is_open_ || is_closing_ || flow_ == Flow::kPaused || will_deliver_again) return;
  if (!std::exchange(fin_pending_, false) || clients.on_end_of_input(id_)) return;
  clients.on_closed(id_);
}

void ClientStream::set_idle_timeout(Duration timeout) {
  if (std::exchange(idle_timeout_, timeout) == Duration{} && timeout != Duration{})
    run_on_node(world_.scheduler.now() + timeout, &ClientStream::watch_idleness);
}

void ClientStream::watch_idleness() {
  if (idle_timeout_ == Duration{}) return;
  frontend::Clients& clients = host_.frontend().clients();
  const Instant now = world_.scheduler.now();
  if (now - active_at() >= idle_timeout_ && !clients.is_waiting(id_)) return clients.on_closed(id_);
  run_on_node(now + idle_timeout_, &ClientStream::watch_idleness);
}

// --- from the node to the client ---

void ClientStream::flush() {
  flush_scheduled_ = false;
  if (!is_open_) return;
  wire::OutputBuffer::Scratch scratch;
  while (!is_reset_ && output_.size() > 0 && send_buffer_.size() < send_buffer_limit_) {
    const BytesView sent =
        output_.front(scratch).substr(0, send_buffer_limit_ - send_buffer_.size());
    send_buffer_ += sent;
    if (!has_hung_up() && link_ != Link::kApplication) sent_in_time_ += sent;
    is_reset_ = is_client_gone_;
    output_.consume(sent.size());
    schedule_read();
  }
  if (is_reset_ && output_.size() > 0) output_.close();
  is_write_blocked_ = output_.size() > 0;
  if (is_write_blocked_) return world_.coverage.hit(Path::kSendBufferFull);
  if (is_closing_) return host_.frontend().clients().on_closed(id_);
  if (flow_ != Flow::kReading) host_.frontend().clients().on_drained(id_);
}

void ClientStream::schedule_read() {
  if (std::exchange(read_scheduled_, true)) return;
  const Duration pause =
      is_slow_reader_ || is_blocked() ? std::chrono::milliseconds(40) : Duration{};
  const Instant sent_at = world_.scheduler.now() + loss_delay();
  world_.scheduler.call_at(sent_at + latency() + random_duration(random_, pause), 0,
                           [self = shared_from_this()] { self->read(); });
}

void ClientStream::read() {
  read_scheduled_ = false;
  if (!on_change_) return;
  if (is_blocked()) return schedule_read();
  if (has_exited()) send_buffer_.clear();
  const bool is_partial = is_slow_reader_ && random_.chance(1, 2);
  const std::size_t size =
      is_partial ? random_.below(send_buffer_.size() + 1) : send_buffer_.size();
  received_.append(send_buffer_, 0, size);
  send_buffer_.erase(0, size);
  last_read_ = world_.scheduler.now();
  if (!send_buffer_.empty()) schedule_read();
  if (std::exchange(is_write_blocked_, false)) run_on_node(last_read_, &ClientStream::flush);
  const std::function<void()> on_change = on_change_;  // the client may hang up
  if (!is_open_ && send_buffer_.empty()) on_change_ = nullptr;
  on_change();
}

}  // namespace kvcluster::sim
