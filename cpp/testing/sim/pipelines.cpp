#include "testing/sim/pipelines.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "testing/sim/evaluated_calls.hpp"

namespace kvcluster::sim {
namespace {

using check::Action;
using check::ActionKind;
using Mode = replica::RequestBatch::Mode;
using Outcome = replica::Completion::Outcome;

constexpr std::uint64_t kKeyCount = 2;
constexpr std::uint64_t kFirstProcessId = 100;  // ids of non-pipelining clients start at 0
constexpr unsigned kBatchShift = 16;
constexpr unsigned kConnectionShift = 48;
constexpr std::uint64_t kLow16 = 0xFFFF;
// Slack added to the node's timeouts for scheduling delays and clock drift.
constexpr Duration kMargin = std::chrono::milliseconds(500);

}  // namespace

Pipelines::Pipelines(const Profile& profile, std::uint64_t seed, Scheduler& scheduler, Trace& trace,
                     Coverage& coverage, Invariants& invariants, ClientCounters& counters)
    : profile_(profile),
      scheduler_(scheduler),
      trace_(trace),
      coverage_(coverage),
      invariants_(invariants),
      counters_(counters),
      last_unavailable_(profile.nodes + std::size_t{1}) {
  for (std::uint8_t i = 0; i < profile.pipelines; ++i) {
    connections_.push_back({.random = random_stream(seed, Stream::kClients, kFirstProcessId + i)});
  }
}

Event Pipelines::make_event(EventKind kind, std::uint64_t client, std::size_t value) const {
  Event event;
  event.kind = kind;
  event.node = connections_[client].node;
  event.peer = kEventTag;
  event.generation = connections_[client].batch;
  event.value = client << kConnectionShift | value;
  return event;
}

Duration Pipelines::latency(Random& random) const {
  const auto spread = static_cast<std::uint64_t>(profile_.latency_min.count());
  return profile_.latency_min + Duration(static_cast<Duration::rep>(random.below(spread + 1)));
}

bool Pipelines::idle() const {
  return std::ranges::none_of(connections_, [this](const Connection& connection) {
    return has_pending(connection) && prefers(connection.node);
  });
}

void Pipelines::begin() {
  for (std::uint64_t client = 0; client < connections_.size(); ++client) {
    scheduler_.after(std::chrono::milliseconds(70 + 10 * client),
                     make_event(EventKind::kClientWake, client, 0));
  }
}

void Pipelines::send_around(Instant time) {
  // Round trip of a write that a follower forwards and the leader replicates.
  const auto round_trip_us = static_cast<std::uint64_t>(
      (2 * profile_.latency_min + 4 * profile_.latency_max + profile_.sync_max).count());
  for (std::uint64_t client = 0; client < connections_.size(); ++client) {
    const Duration lead_time(
        static_cast<Duration::rep>(connections_[client].random.below(round_trip_us)));
    scheduler_.at(time - lead_time, make_event(EventKind::kClientWake, client, kOneShot));
  }
}

void Pipelines::on_event(const Event& event) {
  const std::uint64_t client = event.value >> kConnectionShift;
  const std::size_t value = event.value & kLow16;
  if (event.kind == EventKind::kClientWake) return wake(client, value == kOneShot);
  Connection& connection = connections_[client];
  if (event.generation != connection.batch || !has_pending(connection)) return;
  if (event.kind == EventKind::kRequest) {
    deliver(client, value);
  } else if (event.kind == EventKind::kReply) {
    read_reply(client, value);
  } else {
    on_disconnect(connection);
  }
}

void Pipelines::wake(std::uint64_t client, bool one_shot) {
  Connection& connection = connections_[client];
  const auto mean = static_cast<std::uint64_t>(profile_.pipeline_pause.count());
  if (!one_shot) {
    scheduler_.after(Duration(static_cast<Duration::rep>(connection.random.below(2 * mean))),
                     make_event(EventKind::kClientWake, client, 0));
  }
  if (has_pending(connection)) return check_reply_deadline(connection);
  if (!stopped_) begin_batch(client);
}

void Pipelines::connect(Connection& connection) {
  connection.id = ++last_connection_id_;
  connection.sequence = 0;
  Random& random = connection.random;
  if (!preferred_.empty()) {
    connection.node = preferred_[random.below(preferred_.size())];
    return;
  }
  connection.node = static_cast<std::uint8_t>(random.between(1, profile_.nodes));
  if (!random.chance(1, 3)) return;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (nodes_[id]->is_leader()) connection.node = id;
  }
}

void Pipelines::begin_batch(std::uint64_t client) {
  Connection& connection = connections_[client];
  Random& random = connection.random;
  if (connection.id == 0 || !prefers(connection.node) || random.chance(1, 3)) {
    connect(connection);
  }
  ++connection.batch;
  connection.commands.clear();
  connection.delivered = connection.replied = connection.read = 0;
  connection.generation = 0;
  const std::uint64_t depth = random.between(2, profile_.pipeline_depth);
  for (std::uint64_t i = 0; i < depth; ++i) connection.commands.push_back(make_command(client));
  counters_.issued += depth;
  // Send the batch at once, or in several parts that may overlap with the first replies.
  Duration delay = latency(random);
  std::size_t sent = random.chance(1, 2) ? depth : random.between(1, depth);
  scheduler_.after(delay, make_event(EventKind::kRequest, client, sent));
  const auto min_latency_us = static_cast<std::uint64_t>(profile_.latency_min.count());
  while (sent < depth) {
    sent = random.between(sent + 1, depth);
    delay += Duration(static_cast<Duration::rep>(
        random.below(random.chance(1, 4) ? 1'000'000U : 4 * min_latency_us + 1)));
    scheduler_.after(delay, make_event(EventKind::kRequest, client, sent));
  }
}

Pipelines::Command Pipelines::make_command(std::uint64_t client) {
  Connection& connection = connections_[client];
  Random& random = connection.random;
  const std::int64_t now_us = (scheduler_.now() - kOrigin).count();
  const Bytes suffix = fmt::format("{}.{}", key_epoch(now_us), random.below(kKeyCount));
  const Bytes key = "p" + suffix;
  const Bytes counter = "q" + suffix;
  Command command;
  command.record.process = kFirstProcessId + client;
  command.record.invoked = now_us;
  command.record.connection = connection.id;
  command.record.sequence = ++connection.sequence;
  const auto set_command = [&](Mode mode, ActionKind kind, const Bytes& target_key,
                               const std::vector<Bytes>& words) {
    command.mode = mode;
    command.encoded = encode_words(words);
    Action& action = command.record.actions.emplace_back();
    action.kind = kind;
    action.key = target_key;
    if (mode == Mode::kWrite) action.argument = kind == ActionKind::kAdd ? "1" : words.back();
  };
  const std::uint64_t choice = profile_.write_only_pipelines ? 0 : random.below(100);
  if (choice >= 60 && random.chance(profile_.evaluated_percent, 100)) {
    set_command(Mode::kWrite, ActionKind::kAdd, counter,
                {"EVAL", Bytes(kIncrementScript), "1", counter});
  } else if (choice < 30) {
    set_command(Mode::kWrite, ActionKind::kPut, key,
                {"SET", key,
                 make_value(random, fmt::format("w{}", ++last_value_id_), profile_.value_bytes)});
  } else if (choice < 60) {
    set_command(Mode::kRead, ActionKind::kGet, key, {"KV.GET", key});
  } else if (choice < 75) {
    set_command(Mode::kRead, ActionKind::kGet, key, {"GET", key});
  } else if (choice < 87) {
    set_command(Mode::kWrite, ActionKind::kAdd, counter, {"INCR", counter});
  } else if (choice < 94) {
    set_command(Mode::kRead, ActionKind::kGet, counter, {"GET", counter});
  } else {
    set_command(Mode::kLocalRead, ActionKind::kGet, key, {"KV.GET", key});
    command.min_index = connection.max_seen_index;
    command.known_revision = connection.revisions[key];
  }
  return command;
}

void Pipelines::deliver(std::uint64_t client, std::size_t end) {
  Connection& connection = connections_[client];
  Host& node = *nodes_[connection.node];
  if (!node.running()) return on_disconnect(connection);
  if (connection.delivered == 0) connection.generation = node.generation();
  if (connection.generation != node.generation()) return;  // a kClientLost event follows
  while (connection.delivered < end) {
    Command& command = connection.commands[connection.delivered];
    command.delivered_at = scheduler_.now() - kOrigin;
    const std::uint64_t id = std::uint64_t{1} << kTagBit | client << kConnectionShift |
                             std::uint64_t{connection.batch} << kBatchShift |
                             connection.delivered++;
    node.request(command.encoded, id, std::uint64_t{1} << 32U | connection.id, command.mode,
                 command.min_index);
  }
  node.turn();
}

void Pipelines::completed(replica::Completion completion) {
  trace_.mix(completion.id ^ static_cast<std::uint64_t>(completion.outcome) << 56U ^
             completion.index.value() << 24U);
  const std::uint64_t client = completion.id >> kConnectionShift & (kLow16 >> 1U);
  Connection& connection = connections_[client];
  if ((completion.id >> kBatchShift & UINT32_MAX) != connection.batch) return;
  Command& command = connection.commands[completion.id & kLow16];
  if (command.completion) {
    invariants_.report(Check::kReplies, connection.node, "a command received two replies");
  }
  if (completion.outcome == Outcome::kUncertain) {
    coverage_.hit(Path::kUncertain);
    invariants_.on_uncertain(connection.node, command.delivered_at,
                             profile_.replica.request_timeout);
  }
  if (completion.outcome == Outcome::kReplied) connection.last_success = scheduler_.now() - kOrigin;
  command.completion = std::move(completion);
  while (connection.replied < connection.delivered &&
         connection.commands[connection.replied].completion) {
    const Instant arrival = scheduler_.now() + latency(connection.random);
    connection.last_reply = std::max(connection.last_reply, arrival);
    scheduler_.at(connection.last_reply,
                  make_event(EventKind::kReply, client, connection.replied++));
  }
}

void Pipelines::read_reply(std::uint64_t client, std::size_t position) {
  Connection& connection = connections_[client];
  connection.read = position + 1;
  Command& command = connection.commands[position];
  switch (command.completion->outcome) {
    case Outcome::kReplied:
      handle_reply(connection, command);
      break;
    case Outcome::kUncertain:
      finish(connection, command, check::Outcome::kUnknown);
      break;
    default:
      finish(connection, command, check::Outcome::kFailed);
  }
  if (has_pending(connection)) return;
  coverage_.hit(Path::kPipelined);
  if (!nodes_[connection.node]->is_leader()) coverage_.hit(Path::kPipelineForwarded);
}

void Pipelines::handle_reply(Connection& connection, Command& command) {
  Action& action = command.record.actions.front();
  const replica::Completion& completion = *command.completion;
  if (!record_reply(action, completion.reply)) {
    return finish(connection, command, check::Outcome::kFailed);
  }
  if (command.mode == Mode::kWrite) {
    command.record.index = completion.index.value();
    if (action.kind == ActionKind::kPut) action.revision = completion.index.value();
  }
  if (command.mode == Mode::kLocalRead && action.revision < command.known_revision) {
    invariants_.report(Check::kMonotonicReads, connection.node,
                       fmt::format("a local read at index {} returned revision {} of {}, but the "
                                   "client had already seen revision {}",
                                   command.min_index.value(), action.revision, action.key,
                                   command.known_revision));
  }
  if (command.mode == Mode::kRead) check_no_future_read(connection, action);
  if (action.revision != 0) {
    connection.max_seen_index = std::max(connection.max_seen_index, Index(action.revision));
    connection.revisions[action.key] = action.revision;
  }
  finish(connection, command, check::Outcome::kOk);
}

// The linearizability checker ignores connection order for writes with an unknown outcome. Check
// here that a read does not observe a later write on its connection. All written values are unique.
void Pipelines::check_no_future_read(const Connection& connection, const Action& read) {
  for (const Command& later : std::span(connection.commands).subspan(connection.read)) {
    const Action& write = later.record.actions.front();
    if (write.kind != ActionKind::kPut || write.argument != read.result) continue;
    invariants_.report(Check::kLinearizable, connection.node,
                       fmt::format("a read of {} observed later command {} on the same connection",
                                   read.key, later.record.sequence));
  }
}

void Pipelines::finish(Connection& connection, Command& command, check::Outcome outcome) {
  ++(outcome == check::Outcome::kOk       ? counters_.succeeded
     : outcome == check::Outcome::kFailed ? counters_.failed
                                          : counters_.unknown);
  check::Operation& record = command.record;
  record.outcome = outcome;
  record.returned = (scheduler_.now() - kOrigin).count();
  if (trace_.with_timeline()) {
    const Action& action = record.actions.front();
    trace_.record(scheduler_.now() - kOrigin, connection.node, "client",
                  fmt::format("connection {} command {}: {} {} {} = {} [{}, {} ms]",
                              record.connection, record.sequence, to_string(action.kind),
                              action.key, action.argument.value_or(""), action.result.value_or("-"),
                              outcome == check::Outcome::kOk       ? "ok"
                              : outcome == check::Outcome::kFailed ? "failed"
                                                                   : "unknown",
                              (record.returned - record.invoked) / 1000));
  }
  if (outcome == check::Outcome::kFailed || command.mode == Mode::kLocalRead) return;
  history_.push_back(std::move(record));
}

void Pipelines::connections_lost(std::uint8_t node) {
  for (std::uint64_t client = 0; client < connections_.size(); ++client) {
    const Connection& connection = connections_[client];
    if (connection.node != node || !has_pending(connection) || connection.delivered == 0) continue;
    // Replies in flight arrive before the client sees the connection close.
    scheduler_.at(std::max(connection.last_reply, scheduler_.now()) + Duration(1),
                  make_event(EventKind::kClientLost, client, 0));
  }
}

void Pipelines::on_disconnect(Connection& connection) {
  for (; connection.read < connection.commands.size(); ++connection.read) {
    Command& command = connection.commands[connection.read];
    const bool may_be_applied =
        command.mode == Mode::kWrite && connection.read < connection.delivered;
    finish(connection, command,
           may_be_applied ? check::Outcome::kUnknown : check::Outcome::kFailed);
  }
  connection.id = 0;
}

// In the worst case a command waits for a leader, then for a commit or a forwarded reply, and then
// for a leader again. On a follower, these timeouts restart whenever the pipeline makes progress.
void Pipelines::check_reply_deadline(const Connection& connection) {
  const Host& node = *nodes_[connection.node];
  const Duration now = scheduler_.now() - kOrigin;
  Duration& last_unavailable = last_unavailable_[connection.node];
  if (node.paused() || !node.running()) last_unavailable = now;
  if (connection.delivered == connection.replied) return;  // no reply is pending
  const Command& first = connection.commands[connection.replied];
  const Duration since = std::max({first.delivered_at, last_unavailable, connection.last_success});
  const Duration limit =
      2 * profile_.replica.request_timeout + 2 * profile_.replica.leader_wait + kMargin;
  if (now - since <= limit + limit / 20) return;
  invariants_.report(
      Check::kReplies, connection.node,
      fmt::format("command {} on connection {} has no reply after {} ms", first.record.sequence,
                  connection.id, (now - first.delivered_at).count() / 1000));
}

void Pipelines::take_history(check::History& history) {
  for (Connection& connection : connections_) on_disconnect(connection);
  std::ranges::move(history_, std::back_inserter(history));
}

}  // namespace kvcluster::sim
