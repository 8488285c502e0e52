#include "testing/sim/workload/clients.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "kv/error_line.hpp"

namespace kvcluster::sim {
namespace {

constexpr Duration kAttemptTimeout = std::chrono::milliseconds(1200);
constexpr Duration kRequestTimeout = std::chrono::seconds(6);
constexpr std::uint32_t kMaxPendingInSpike = 8;

std::string_view name_of(replica::Completion::Outcome outcome) {
  using Outcome = replica::Completion::Outcome;
  switch (outcome) {
    case Outcome::kReplied:
      return "replied";
    case Outcome::kUncertain:
      return "uncertain";
    case Outcome::kNotLeader:
      return "not the leader";
    case Outcome::kNoLeader:
      return "no leader";
    case Outcome::kRefused:
      return "refused";
  }
  return "?";
}

std::int64_t micros(Instant instant) { return (instant - kOrigin).count(); }

Duration attempt_timeout(bool is_patient) { return is_patient ? kRequestTimeout : kAttemptTimeout; }

}  // namespace

Clients::Clients(const Profile& profile, std::uint64_t seed, Scheduler& scheduler, Trace& trace,
                 Coverage& coverage, Invariants& invariants)
    : profile_(profile),
      scheduler_(scheduler),
      trace_(trace),
      coverage_(coverage),
      invariants_(invariants),
      streams_(invariants) {
  for (std::uint32_t i = 0; i < profile.clients; ++i) {
    clients_.push_back(
        {.session = fmt::format("c{}", i), .random = random_stream(seed, Stream::kClients, i)});
  }
}

void Clients::attach(std::vector<Host*> nodes) { nodes_ = std::move(nodes); }

void Clients::stop() { stopped_ = true; }

void Clients::prefer(const std::vector<std::uint8_t>& nodes) { preferred_ = nodes; }

Event Clients::make_event(EventKind kind, std::uint64_t request_id) const {
  Event event;
  event.kind = kind;
  event.value = request_id;
  event.generation = requests_[request_id].attempt;
  event.node = requests_[request_id].node;
  return event;
}

Duration Clients::latency(Random& random) const {
  const auto spread = static_cast<std::uint64_t>(profile_.latency_min.count());
  return profile_.latency_min + Duration(static_cast<Duration::rep>(random.below(spread + 1)));
}

void Clients::begin() {
  for (std::uint32_t i = 0; i < clients_.size(); ++i) {
    reconnect(clients_[i], 0);
    Event wake;
    wake.kind = EventKind::kClientWake;
    wake.value = i;
    scheduler_.after(std::chrono::milliseconds(50 + 10 * i), wake);
  }
}

void Clients::on_event(const Event& event) {
  if (event.kind == EventKind::kClientWake) return wake(static_cast<std::uint32_t>(event.value));
  if (event.kind == EventKind::kReply) {
    const replica::Completion completion = replies_.take(event.value);
    const std::uint64_t request_id = completion.id >> 16U;
    const ClientCall& request = requests_[request_id];
    if (request.is_pending && request.attempt == (completion.id & 0xFFFFU))
      on_completion(request_id, completion);
    return;
  }
  ClientCall& request = requests_[event.value];
  if (!request.is_pending || request.attempt != event.generation) return;
  if (event.kind == EventKind::kClientTimeout) {
    reconnect(clients_[request.client], request.node);
    return on_no_reply(event.value, /*delivered=*/true);
  }
  // The request arrives at the node.
  Host& node = *nodes_[request.node];
  if (!node.running()) {
    reconnect(clients_[request.client], request.node);
    return on_no_reply(event.value, request.delivered);
  }
  if (event.kind != EventKind::kRequest) return on_no_reply(event.value, /*delivered=*/true);
  request.delivered = true;
  request.delivered_at = scheduler_.now() - kOrigin;
  node.request(request.encoded, event.value << 16U | request.attempt,
               clients_[request.client].connection, request.mode, request.min_index);
  node.iterate();
}

void Clients::wake(std::uint32_t client_id) {
  Client& client = clients_[client_id];
  if (stopped_) return;
  Event next;
  next.kind = EventKind::kClientWake;
  next.value = client_id;
  const auto mean = static_cast<std::uint64_t>(profile_.think_time.count()) / load_factor_ + 1;
  scheduler_.after(Duration(static_cast<Duration::rep>(client.random.below(2 * mean))), next);
  if (client.pending >= (load_factor_ > 1 ? kMaxPendingInSpike : 1)) return;
  start(make_request(client_id));
}

void Clients::start(ClientCall request) {
  Client& client = clients_[request.client];
  request.deadline = scheduler_.now() + kRequestTimeout;
  ++client.pending;
  client.once_pending = client.once_pending || request.once;
  ++counters_.issued;
  requests_.push_back(std::move(request));
  pending_.push_back(requests_.size() - 1);
  send(requests_.size() - 1);
}

std::uint64_t Clients::submit(const std::vector<Bytes>& words, Duration timeout) {
  ClientCall& request = requests_.emplace_back();
  request.encoded = encode_words(words);
  request.mode = replica::RequestBatch::Mode::kWrite;
  request.recorded = false;
  request.deadline = scheduler_.now() + timeout;
  ++clients_[request.client].pending;
  ++counters_.issued;
  pending_.push_back(requests_.size() - 1);
  send(requests_.size() - 1);
  return requests_.size() - 1;
}

void Clients::send(std::uint64_t request_id) {
  ClientCall& request = requests_[request_id];
  Client& client = clients_[request.client];
  request.node = client.node;
  request.delivered = false;
  ++request.attempt;
  scheduler_.after(latency(client.random), make_event(EventKind::kRequest, request_id));
  scheduler_.after(attempt_timeout(is_patient_), make_event(EventKind::kClientTimeout, request_id));
}

void Clients::retry(std::uint64_t request_id, Duration delay) {
  ClientCall& request = requests_[request_id];
  if (scheduler_.now() + delay >= request.deadline) {
    return finish(request_id,
                  request.maybe_applied ? check::Outcome::kUnknown : check::Outcome::kFailed);
  }
  Client& client = clients_[request.client];
  request.node = client.node;
  request.delivered = false;
  ++request.attempt;
  if (request.once && request.maybe_applied) coverage_.hit(Path::kOnceRetried);
  scheduler_.after(delay, make_event(EventKind::kRequest, request_id));
  scheduler_.after(delay + attempt_timeout(is_patient_),
                   make_event(EventKind::kClientTimeout, request_id));
}

void Clients::mark_reply_lost(ClientCall& request) {
  if (request.mode == replica::RequestBatch::Mode::kWrite) request.maybe_applied = true;
}

// Handles a timeout or a lost connection.
void Clients::on_no_reply(std::uint64_t request_id, bool delivered) {
  ClientCall& request = requests_[request_id];
  const bool write = request.mode == replica::RequestBatch::Mode::kWrite;
  if (delivered) mark_reply_lost(request);
  Random& random = clients_[request.client].random;
  const Duration backoff = std::chrono::milliseconds(random.between(1, 60));
  if (!write || request.once || !request.maybe_applied) return retry(request_id, backoff);
  finish(request_id, check::Outcome::kUnknown);
}

void Clients::reconnect(Client& client, std::uint8_t avoid_node) {
  client.connection = ++last_connection_id_;
  if (!preferred_.empty()) {
    client.node = preferred_[client.random.below(preferred_.size())];
    return;
  }
  client.node = static_cast<std::uint8_t>(client.random.between(1, profile_.nodes));
  if (client.node == avoid_node) {
    client.node = static_cast<std::uint8_t>(client.random.between(1, profile_.nodes));
  }
}

void Clients::completed(std::uint8_t node, replica::Completion completion) {
  const std::uint64_t request_id = completion.id >> 16U;
  const ClientCall& request = requests_[request_id];
  if (completion.outcome == replica::Completion::Outcome::kUncertain && request.is_pending &&
      request.attempt == (completion.id & 0xFFFFU)) {
    invariants_.on_uncertain(node, request.delivered_at, profile_.replica.request_timeout);
  }
  trace_.mix(completion.id ^ static_cast<std::uint64_t>(completion.outcome) << 56U ^
             completion.index.value() << 24U);
  Event reply = make_event(EventKind::kReply, request_id);
  const Duration delay = latency(clients_[requests_[request_id].client].random);
  reply.value = replies_.put(std::move(completion));
  scheduler_.after(delay, reply);
}

void Clients::connections_lost(std::uint8_t node) {
  messages_.disconnect(node);
  for (const std::uint64_t request_id : pending_) {
    const ClientCall& request = requests_[request_id];
    if (request.node != node || !request.delivered) continue;
    // Replies in flight arrive before the client sees the connection close.
    Event end = make_event(EventKind::kClientLost, request_id);
    scheduler_.after(2 * profile_.latency_min + Duration(1), end);
  }
}

void Clients::notify(std::uint8_t node, const node::AppliedEvents& events) {
  messages_.deliver(node, events);
  if (!events.messages.empty()) coverage_.hit(Path::kMessageDelivered);
}

void Clients::on_completion(std::uint64_t request_id, const replica::Completion& completion) {
  using Outcome = replica::Completion::Outcome;
  ClientCall& request = requests_[request_id];
  Client& client = clients_[request.client];
  const Duration backoff = std::chrono::milliseconds(client.random.between(5, 100));
  const bool write = request.mode == replica::RequestBatch::Mode::kWrite;
  if (trace_.with_timeline() && completion.outcome != Outcome::kReplied) {
    const auto* error = std::get_if<kv::ErrorReply>(&completion.reply.value);
    trace_.record(
        scheduler_.now() - kOrigin, request.node, "client",
        fmt::format(
            "{} attempt {} of #{}: {}", client.session, request.attempt, request_id,
            error != nullptr ? std::string_view(error->text) : name_of(completion.outcome)));
  }
  switch (completion.outcome) {
    case Outcome::kReplied:
      return on_reply(request_id, completion);
    case Outcome::kUncertain:
      coverage_.hit(Path::kUncertain);
      request.maybe_applied = true;
      if (request.once) return retry(request_id, backoff);
      return finish(request_id, check::Outcome::kUnknown);
    case Outcome::kNotLeader: {
      coverage_.hit(Path::kNotLeader);
      const Host& node = *nodes_[request.node];
      const NodeId leader = node.is_serving() ? node.replica().core().leader() : kNoNode;
      reconnect(client, request.node);
      if (leader != kNoNode && client.random.chance(4, 5)) {
        client.node = static_cast<std::uint8_t>(leader.value());
      }
      return retry(request_id, backoff);
    }
    case Outcome::kNoLeader:
      coverage_.hit(Path::kNoLeader);
      reconnect(client, request.node);
      return retry(request_id, backoff);
    case Outcome::kRefused: {
      const auto* error = std::get_if<kv::ErrorReply>(&completion.reply.value);
      const std::string_view text = error != nullptr ? std::string_view(error->text) : "";
      if (kv::error_code(text) == "OOM") coverage_.hit(Path::kWriteRejected);
      if (kv::error_field(text, "reason") == "replaced") {
        coverage_.hit(Path::kProvenNotApplied);
      }
      if (!write) coverage_.hit(Path::kReadExpired);
      if (client.random.chance(1, 2)) reconnect(client, request.node);
      return retry(request_id, backoff);
    }
  }
}

void Clients::on_reply(std::uint64_t request_id, const replica::Completion& completion) {
  ClientCall& request = requests_[request_id];
  Client& client = clients_[request.client];
  const auto* error = std::get_if<kv::ErrorReply>(&completion.reply.value);
  // The write was applied, but a key whose TTL it set may have expired before the reply.
  if (error != nullptr && kv::error_field(error->text, "reason") == "ttl") {
    const Duration since =
        request.once ? request.deadline - kOrigin - kRequestTimeout : request.delivered_at;
    const Duration delay = scheduler_.now() - kOrigin - since;
    const bool is_too_soon = delay + delay / 20 < std::chrono::seconds(1);  // allow for clock drift
    if (is_too_soon || kv::error_code(error->text) != (request.once ? "APPLIED" : "UNCERTAIN")) {
      invariants_.report(
          Check::kUncertain, request.node,
          fmt::format("after {} ms, a write {} a session received {}", delay.count() / 1000,
                      request.once ? "in" : "outside", error->text));
    }
    request.maybe_applied = true;
    return finish(request_id, check::Outcome::kUnknown);
  }
  if (!handle_reply(request, completion.reply, completion.index)) {
    // Redis would run every command of the history. The other commands may be invalid on purpose.
    const bool is_valid =
        request.calls.empty() && !request.may_lack_library && (request.recorded || request.stream);
    // A node that differs from the majority replies LOADING (see Invariants::on_divergence()).
    if (is_valid && (error == nullptr || kv::error_code(error->text) != "LOADING")) {
      invariants_.report(Check::kReplies, request.node,
                         fmt::format("a valid command received {}",
                                     error != nullptr ? error->text : "a reply of the wrong type"));
    }
    return finish(request_id,
                  request.maybe_applied ? check::Outcome::kUnknown : check::Outcome::kFailed);
  }
  if (request.mode == replica::RequestBatch::Mode::kWrite) {
    last_write_acked_ = scheduler_.now();
    has_library_ |= request.loads_library;
    client.max_seen_index = std::max(client.max_seen_index, completion.index);
  }
  finish(request_id, check::Outcome::kOk);
}

void Clients::finish(std::uint64_t request_id, check::Outcome outcome) {
  ClientCall& request = requests_[request_id];
  Client& client = clients_[request.client];
  request.is_pending = false;
  --client.pending;
  if (request.once) client.once_pending = false;
  std::erase(pending_, request_id);
  ++(outcome == check::Outcome::kOk       ? counters_.succeeded
     : outcome == check::Outcome::kFailed ? counters_.failed
                                          : counters_.unknown);
  if (!request.tag.empty() && outcome == check::Outcome::kOk) {
    for (Tag& tag : tags_[request.record.actions.front().key]) {
      if (tag.tag == request.tag) tag.acked = true;
    }
  }
  for (const Bytes& message : request.messages) {
    if (outcome == check::Outcome::kOk) messages_.acknowledged(message);
    if (outcome == check::Outcome::kFailed) messages_.failed(message);
  }
  request.record.outcome = outcome;
  if (trace_.with_timeline()) trace_request(request, outcome);
  request.record.returned = micros(scheduler_.now());
  const bool relevant = outcome == check::Outcome::kOk || request.maybe_applied;
  if (request.recorded && relevant) history_.push_back(std::move(request.record));
}

void Clients::trace_request(const ClientCall& request, check::Outcome outcome) {
  std::string text = clients_[request.client].session;
  if (request.stream) text += fmt::format(" {}", fmt::join(request.stream->words(), " "));
  for (const check::Action& action : request.record.actions) {
    text +=
        fmt::format(" {} {} {}", to_string(action.kind), action.key, action.argument.value_or(""));
    if (outcome == check::Outcome::kOk) {
      text += fmt::format("= {}", action.result.value_or(action.succeeded ? "done" : "refused"));
    }
  }
  text += fmt::format(" [{}, attempt {}, {} ms, {}]",
                      request.once                                          ? "once"
                      : request.mode == replica::RequestBatch::Mode::kWrite ? "write"
                                                                            : "read",
                      request.attempt, (micros(scheduler_.now()) - request.record.invoked) / 1000,
                      outcome == check::Outcome::kOk       ? "ok"
                      : outcome == check::Outcome::kFailed ? "failed"
                                                           : "unknown");
  trace_.record(scheduler_.now() - kOrigin, request.node, "client", std::move(text));
}

check::History Clients::take_history() {
  while (!pending_.empty()) {
    const std::uint64_t request_id = pending_.back();
    if (requests_[request_id].delivered) mark_reply_lost(requests_[request_id]);
    finish(request_id, check::Outcome::kUnknown);
  }
  return std::move(history_);
}

}  // namespace kvcluster::sim
