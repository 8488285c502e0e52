#include "testing/sim/resp/resp_client.hpp"

#include <fmt/ranges.h>

#include <chrono>

#include "base/integer.hpp"
#include "kv/error_line.hpp"
#include "testing/sim/workload/requests.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::sim {
namespace {

// In the worst case a request waits for a leader, then for a commit or a forwarded reply, and then
// for a leader again. A command may need two requests, because it first waits for its node to catch
// up. The rest allows for scheduling delays and clock drift.
Duration max_reply_time(const replica::Options& options) {
  const Duration limit = 4 * (options.request_timeout + options.leader_wait);
  return limit + limit / 20 + std::chrono::milliseconds(500);
}

Bytes describe_reply(const kv::Reply& reply) {
  const auto* const array = std::get_if<kv::Array>(&reply.value);
  if (array == nullptr)
    return std::holds_alternative<kv::Nil>(reply.value) ? "nil" : to_text(reply);
  std::vector<Bytes> items;
  items.reserve(array->items.size());
  for (const kv::Reply& item : array->items) items.push_back(describe_reply(item));
  return fmt::format("[{}]", fmt::join(items, " "));
}

}  // namespace

check::Outcome Response::outcome() const {
  if (!reply || is_error("UNCERTAIN")) return check::Outcome::kUnknown;
  return reply->is_error() ? check::Outcome::kFailed : check::Outcome::kOk;
}

bool Response::is_error(BytesView code) const {
  return reply && reply->is_error() && kv::error_code(to_text(*reply)) == code;
}

bool Response::is_nil() const { return reply && std::holds_alternative<kv::Nil>(reply->value); }

std::span<const kv::Reply> Response::items() const {
  const auto* const array = reply ? std::get_if<kv::Array>(&reply->value) : nullptr;
  return array == nullptr ? std::span<const kv::Reply>() : array->items;
}

Bytes to_text(const kv::Reply& reply) {
  if (const auto* bulk = std::get_if<kv::BulkString>(&reply.value)) return bulk->bytes;
  if (const auto* simple = std::get_if<kv::SimpleString>(&reply.value)) return Bytes(simple->text);
  if (const auto* error = std::get_if<kv::ErrorReply>(&reply.value)) return error->text;
  const auto* const number = std::get_if<std::int64_t>(&reply.value);
  return number == nullptr ? "" : std::to_string(*number);
}

std::int64_t to_number(const kv::Reply& reply) { return parse_integer(to_text(reply)).value_or(0); }

// --- the connection ---

Host& RespClient::choose_host(bool any_node, std::uint8_t avoided) {
  const bool needs_leader = !any_node && !world_.profile.replica.forward_to_leader;
  const bool prefers_leader = random_.chance(needs_leader ? 4 : 1, 5);
  Host* chosen = hosts_[1].get();
  for (std::uint64_t running = 0; const auto& host : std::span(hosts_).subspan(1)) {
    if (host->running() && host->id() != avoided && random_.chance(1, ++running))
      chosen = host.get();
  }
  for (const auto& host : std::span(hosts_).subspan(1)) {
    if (prefers_leader && host->is_leader() && host->id() != avoided) chosen = host.get();
  }
  return *chosen;
}

void RespClient::connect_to(Host& host, Link link) {
  connect_with([&](std::function<void()> on_change) {
    stream_ = std::make_shared<ClientStream>(world_, host, link, Random(random_.next()),
                                             std::move(on_change));
    return stream_;
  });
}

void RespClient::connect_with(
    absl::FunctionRef<std::shared_ptr<ClientEnd>(std::function<void()>)> open) {
  disconnect();
  stream_.reset();
  end_ = open([this] {
    if (waiting_ && is_ready()) resume();
  });
  ++connections_;
  parser_ = wire::RespReplyParser();
  saw_error_ = false;
  trace("opens", "a connection");
}

void RespClient::maybe_reconnect() {
  if (!is_open() || saw_error_ || random_.chance(1, 5)) connect();
}

void RespClient::disconnect() {
  if (is_open()) {
    trace("hangs", "up");
    end_->hang_up();
  }
  if (end_) end_->received().clear();
  unsent_.clear();
}

void RespClient::stop() {
  disconnect();
  waiting_ = {};
}

void RespClient::send(std::span<const Bytes> words) {
  wire::encode_command(std::vector<BytesView>(words.begin(), words.end()), unsent_);
  if (world_.trace.with_timeline()) trace("sends", fmt::format("{}", fmt::join(words, " ")));
}

bool RespClient::flush() {
  const Bytes bytes = std::exchange(unsent_, {});
  return bytes.empty() || !is_open() || end_->write(bytes);
}

void RespClient::half_close() {
  flush();
  if (is_open()) stream_->shut_down();
  saw_error_ = true;  // the next commands need a new connection
  world_.coverage.hit(Path::kHalfClosed);
}

// --- waiting ---

RespClient::Wait RespClient::wait(Goal goal, Duration timeout) {
  flush();
  goal_ = goal;
  timeout_ = goal == Goal::kReply ? max_reply_time(world_.profile.replica) : timeout;
  return {*this};
}

bool RespClient::is_ready() {
  if (goal_ == Goal::kTime) return false;
  Bytes& received = end_->received();
  const auto outcome = parser_.parse(received);
  world_.trace.mix(hash_bytes(BytesView(received).substr(0, parser_.consumed())));
  received.erase(0, parser_.consumed());
  if (outcome == wire::RespReplyParser::Outcome::kError) report(Check::kReplies, parser_.error());
  if (outcome != wire::RespReplyParser::Outcome::kReply) return !is_open();
  reply_ = parser_.take_reply();
  saw_error_ |= reply_->is_error() && kv::error_code(to_text(*reply_)) != "BUSYGROUP";
  if (world_.trace.with_timeline()) trace("receives", describe_reply(*reply_));
  return true;
}

void RespClient::suspend(std::coroutine_handle<> handle) {
  waiting_ = handle;
  arm_timer(timeout_);
}

void RespClient::arm_timer(Duration delay) {
  world_.scheduler.call_at(world_.scheduler.now() + delay, 0, [this, timer = ++timer_] {
    if (timer == timer_ && waiting_) on_timer();
  });
}

void RespClient::on_timer() {
  if (goal_ != Goal::kReply) return resume();
  if (stream_ && is_open() && !host().paused()) {
    const Duration silence = host().running_since(stream_->active_at());
    if (silence < timeout_) return arm_timer(timeout_ - silence);
    report(Check::kReplies, fmt::format("no reply after {} ms", silence.count() / 1000));
  }
  disconnect();
  resume();
}

// --- checks ---

bool RespClient::is_idle() const {
  return is_open() && unsent_.empty() && stream_->is_idle() && host().is_healthy() &&
         !host().paused();
}

kv::Reply RespClient::peek(const std::vector<Bytes>& words) const {
  return host().state().read(encode_words(words));
}

void RespClient::report(Check check, const std::string& text) const {
  world_.invariants.report(check, node_id(), fmt::format("client {}: {}", number_, text));
}

void RespClient::trace(std::string_view direction, BytesView text) const {
  if (!world_.trace.with_timeline()) return;
  world_.trace.record(world_.scheduler.now() - kOrigin, node_id(), "client",
                      fmt::format("client {} {} {}", number_, direction, text.substr(0, 200)));
}

}  // namespace kvcluster::sim
