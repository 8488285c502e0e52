#include "frontend/connection/connection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

// Tells the clients that redirect their invalidations to a stream that it has ended for good. A
// stream of an earlier epoch ends because it has moved.
void break_redirects(const ClientState& target, Parts& parts) {
  KeyWatches& watches = parts.listeners.watches;
  const auto reason = target.close_reason();
  const bool may_move = reason && (is_outage(*reason) || reason == CloseReason::kNotResumed);
  if (may_move || target.stream.redirectors == StreamTraits::Redirectors::kNone) return;
  for (const std::uint64_t id : watches.connections()) {
    TrackedKeys* const tracked = watches.tracked(id);
    if (tracked != nullptr && tracked->tracking.redirect == target.client_id &&
        parts.registry.all().at(id)->stream.epoch == target.stream.epoch)
      tracked->redirect_broken = true;
  }
}

}  // namespace

Connection::Connection(std::uint64_t id, std::string address, Parts& parts,
                       wire::OutputBuffer& output, std::function<bool()> has_hung_up,
                       BytesView local_address)
    : parts_(parts), queue_(output), pops_(parts.pops, client_, queue_, std::move(has_hung_up)) {
  KV_CHECK(id < (std::uint64_t{1} << (64 - kReplyNumberBits)), "connection id must be below 2^40");
  KV_CHECK(view_.options().client_limits.max_pipeline_depth < kReplyNumberMask,
           "pipeline depth must fit in the reply number of a request id");
  client_.id = id;
  client_.address = std::move(address);
  client_.local_address = local_address.empty() ? BytesView(view_.client_address()) : local_address;
  client_.connected_at = client_.last_used = view_.now();
  parts_.registry.add(client_, [this] { return describe(); });
}

Connection::~Connection() {
  break_redirects(client_, parts_);
  if (blocker_.may_write()) parts_.key_waits.mark_ready(client_.id);
  parts_.key_waits.remove(client_.id);
  parts_.listeners.remove(client_);
  parts_.registry.remove(client_.id);
}

std::size_t Connection::feed(BytesView input) {
  pops_.on_output();
  if (client_.tracking_enabled && queue_.empty()) watcher_.skip_unrelated_changes();
  return pipeline_.feed(input);
}

void Connection::set_throttled(bool is_throttled) {
  Instant& since = client_.throttled_since;
  since = is_throttled ? std::min(since, view_.now()) : Instant::max();
}

void Connection::on_output() {
  pops_.on_output();
  if (submitter_.loading_error()) leave_unavailable_node();
  ProxiedStream* const stream = pipeline_.stream();
  if (stream == nullptr) return;
  if (client_.tracking_enabled) watcher_.push_invalidation_of_all();
  stream->flush();
  if (is_finished()) stream->end(*client_.close_reason());
}

// Libraries retry on the same connection after LOADING, so it closes as soon as the client has the
// reason. A health check or an operator may send INFO after PING.
void Connection::leave_unavailable_node() {
  if (mutated(Mutant::kClientsStay)) return;
  if (queue_.empty() && client_.is_plain_redis() && client_.last_command != "ping" &&
      is_unavailable(view_))
    close(CloseReason::kNodeUnavailable);
}

void Connection::complete(replica::Completion&& completion) {
  ReplyQueue::PendingReply* const waiting =
      queue_.pending_at(queue_.full_number(completion.id, kReplyNumberMask));
  if (connection_of(completion.id) != client_.id || waiting == nullptr) return;
  waiting->execution_time += completion.execution_time;
  if (pipeline_.stream() != nullptr) pipeline_.stream()->on_completion(completion);
  login_.on_completion(completion, *waiting);
  deliver(std::move(completion));
}

void Connection::deliver(replica::Completion&& completion) {
  const std::uint64_t id = completion.id;
  ReplyQueue::PendingReply waiting = *queue_.find(id, kReplyNumberMask);
  using enum replica::Completion::Outcome;
  // A successful write shows the client that its last pop is final, but the confirmation has
  // failed.
  const bool is_write = completion.index != Index{};
  if (completion.outcome == kReplied &&
      (pops_.is_unconfirmed_at(completion.index) || (ending_ > Ending::kDrained && is_write)))
    completion.outcome = kUncertain;
  if (is_draining()) {
    const bool is_returnable =
        waiting.kind == ReplyKind::kBlocking && blocker_.is_popping() && parts_.pops.is_enabled();
    if (completion.outcome != kReplied || is_returnable) queue_.discard_from(id, kReplyNumberMask);
  }
  // The rest of the input could otherwise run long after the client has gone.
  if (queue_.is_output_closed() && completion.outcome != kReplied && completion.outcome != kRefused)
    close(CloseReason::kHangUp);
  // As in Redis, a reply follows the invalidations of earlier writes, and precedes its own.
  bool invalidates = client_.tracking_enabled && completion.outcome == kReplied;
  if (mutated(Mutant::kReplyBeforeInvalidation)) invalidates = false;
  const std::uint64_t number = queue_.full_number(id, kReplyNumberMask);
  const Index seen = is_write ? std::min(completion.index, completion.applied) : completion.applied;
  if (invalidates && !is_write) watcher_.push_invalidations_through(seen, number);
  const auto push_own_invalidations = [&] {
    if (!invalidates || !is_write) return;
    queue_.flush_ready(number);
    watcher_.push_invalidations_through(seen, number);
  };
  Index index;
  if (completion.outcome == kReplied) {
    index = completion.index;
    client_.last_write = std::max(client_.last_write, index);
    if (client_.tracking_enabled) track_own_write(parts_.listeners.watches, client_, index);
    // Any write in a session may return the saved reply of a script.
    if (waiting.is_script || waiting.is_write) consume_script_traces(completion);
  } else if (completion.outcome == kUncertain) {
    ++parts_.stats.counters.uncertain;
    if (pipeline_.stream() != nullptr) pipeline_.stream()->on_outage();
    if (!client_.understands_kv_errors) {
      queue_.discard_from(id, kReplyNumberMask);
      close(CloseReason::kUnknownOutcome);
    }
  }
  kv::Reply reply = submitter_.resolve(std::move(completion), waiting);
  if (const auto* const error = std::get_if<kv::ErrorReply>(&reply.value);
      error != nullptr && waiting.must_not_fail && is_retryable(error->text)) {
    queue_.discard_from(id, kReplyNumberMask);
    close(CloseReason::kNodeUnavailable);
  }
  if (waiting.kind == ReplyKind::kBlocking) {
    blocker_.complete(std::move(reply), index);
    return push_own_invalidations();
  }
  if (waiting.kind == ReplyKind::kCatchUp) return catch_up_.complete(id, waiting, reply);
  submitter_.deliver(id, waiting, reply, push_own_invalidations);
}

void Connection::consume_script_traces(replica::Completion& completion) {
  for (const Bytes& encoded : kv::detach_traces(completion.reply)) {
    const kv::ScriptTrace trace(encoded);
    recorder_.record_script(trace);
    track_script_reads(parts_.listeners.watches, view_.options().client_limits.max_tracked_keys,
                       client_, trace, queue_.full_number(completion.id, kReplyNumberMask));
  }
}

void Connection::close(CloseReason reason) {
  client_.close(reason);
  blocker_.unblock(kv::Reply::nil());
}

void Connection::end(Ending ending, CloseReason reason) {
  ending_ = std::max(ending_, ending);
  close(reason);
}

void Connection::abort(CloseReason reason) {
  queue_.discard_from(queue_.first_unsent(), UINT64_MAX);
  end(Ending::kAborted, reason);
}

void Connection::drain(CloseReason reason) {
  if (mutated(Mutant::kCommittedReplyDropped)) return abort(reason);
  if (ending_ > Ending::kDrained) return abort(reason);
  end(Ending::kDrained, reason);
}

bool Connection::is_finished() const {
  if (!client_.is_closing()) return false;
  const bool is_delayed =
      client_.close_reason() == CloseReason::kNodeUnavailable && client_.is_paused();
  if (ending_ == Ending::kAborted) return true;
  if (is_draining() && queue_.is_discarded(queue_.first_unsent())) return true;
  return queue_.empty() && !pops_.is_sending() && !is_delayed;
}

bool Connection::waits_through_outage() const {
  if (client_.understands_kv_errors || is_stopping(view_.phase())) return false;
  return !catch_up_.is_optional() || queue_.size() > 1;
}

std::size_t Connection::memory_bytes() const {
  return sizeof(*this) + submitter_.memory_bytes() + queue_.memory_bytes() +
         pipeline_.memory_bytes() + client_.transaction.queued_bytes() + blocker_.memory_bytes() +
         recorder_.memory_bytes() + retained_bytes();
}

std::size_t Connection::retained_bytes() const {
  const std::size_t watches =
      parts_.listeners.watches.empty() ? 0 : parts_.listeners.watches.memory_bytes(client_.id);
  return watches + client_.transaction.watched_bytes() + client_.subscribed.memory_bytes +
         client_.name.capacity() + client_.library_name.capacity() +
         client_.library_version.capacity();
}

std::size_t Connection::in_flight_bytes() const {
  return submitter_.request_bytes() > 0 && !blocker_.is_parked() ? submitter_.memory_bytes() : 0;
}

std::string Connection::describe() const {
  const TrackedKeys* const tracked = parts_.listeners.watches.tracked(client_.id);
  const std::pair<char, bool> all_flags[] = {
      {'O', parts_.listeners.monitors.connections.contains(client_.id)},
      {'P', !client_.subscribed.empty()},
      {'x', client_.transaction.active()},
      {'b',
       parts_.key_waits.contains(client_.id) || (parts_.registry.pause() && client_.is_paused())},
      {'t', tracked != nullptr},
      {'R', tracked != nullptr && tracked->redirect_broken},
      {'B', tracked != nullptr && tracked->tracking.mode == Tracking::Mode::kBroadcast},
      {'c', client_.is_closing()},
      {'U', client_.local_address.ends_with(":0")},
      {'r', client_.readonly},
      {'e', client_.no_evict},
      {'T', client_.no_touch},
  };
  std::string flags;
  for (const auto& [letter, is_set] : all_flags) {
    if (is_set) flags += letter;
  }
  const Instant now = view_.now();
  const std::chrono::seconds second(1);
  const auto subscribed = [&](ChannelKind kind) { return client_.subscribed.of(kind).size(); };
  const std::size_t output = queue_.output_bytes();

  std::string line = fmt::format(
      "id={} addr={} laddr={} name={} age={} idle={} flags={} db={}", client_.client_id,
      client_.address, client_.local_address, client_.name, (now - client_.connected_at) / second,
      (now - client_.last_used) / second, flags.empty() ? "N" : flags, client_.database);
  line += fmt::format(" sub={} psub={} ssub={} multi={} watch={} multi-mem={}",
                      subscribed(ChannelKind::kChannel), subscribed(ChannelKind::kPattern),
                      subscribed(ChannelKind::kShard),
                      client_.transaction.active() ? std::ssize(client_.transaction) : -1,
                      client_.transaction.watched().size(), client_.transaction.memory_bytes());
  line += fmt::format(" oll={} omem={} tot-mem={}", queue_.size(), output + queue_.held_bytes(),
                      output + memory_bytes());
  line += fmt::format(
      " cmd={} user={} redir={} resp={} lib-name={} lib-ver={} readonly={} min-index={}",
      client_.last_command, client_.user, tracked == nullptr ? -1 : tracked->tracking.redirect,
      static_cast<int>(client_.version), client_.library_name, client_.library_version,
      client_.readonly ? 1 : 0, client_.min_index.value());
  return line;
}

}  // namespace kvcluster::frontend
