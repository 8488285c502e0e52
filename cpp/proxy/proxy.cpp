#include "proxy/proxy.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::proxy {
namespace {

constexpr const char* kEncryptedWarning =
    "warning: TLS connections are only passed through, and close if their node fails";
constexpr const char* kNoOfferWarning =
    "warning: connections are only passed through, and close if their node fails. The cluster "
    "needs feature level 6 (kvcluster upgrade finish), and a node of version 0.8.0 needs an HTTP "
    "port";
constexpr std::size_t kMaxReusedOutputBytes = std::size_t{256} << 10U;
constexpr const char* kAbandonedInput = "its client hung up before a node could run its commands";
// The limit on all data is this multiple of the budget. The Helm chart allows eight times as much.
constexpr std::size_t kMemoryLimitFactor = 3;
// A reply is large if it exceeds this fraction of the budget, which is a channel's window.
constexpr std::size_t kLargeReplyDivisor = 256;

}  // namespace

Proxy::Proxy(Options options, Ports& ports, Instant now)
    : options_(std::move(options)),
      ports_(ports),
      chooser_(options_.nodes, now),
      offers_(options_.nodes.size()),
      ticked_at_(now) {}

// --- clients ---

void Proxy::on_accepted(ClientId id, Instant opened_at, Instant now) {
  Client& client = clients_[id];
  client.id = id;
  client.stalled_since = now;
  client.has_waited = now - opened_at >= kLongWait;
  place(client, now);
}

void Proxy::on_first_byte(ClientId id, Instant now) {
  Client& client = clients_.at(id);
  client.stalled_since = now;
  detach(client, /*is_node_lost=*/false, now);
}

bool Proxy::wants_input(ClientId id) const {
  const auto found = clients_.find(id);
  if (found == clients_.end() || found->second.is_input_ended) return false;
  const Client& client = found->second;
  return client.phase == Phase::kAttached ||
         (client.phase == Phase::kLeaving && client.mode == Mode::kPlain);
}

void Proxy::on_client_input(ClientId id, BytesView bytes, bool is_encrypted, Instant now) {
  Client& client = clients_.at(id);
  // The input may be as old as a pause of the proxy, which the node cannot know.
  if (has_just_resumed(now) && ports_.has_hung_up(id)) return close(client, kAbandonedInput, now);
  client.read_at = now;
  send_held_reply(client);
  const std::optional<wire::StreamOffer>& offer = offers_[client.node];
  if (client.mode == Mode::kUnused && offer && !is_encrypted) {
    client.mode = Mode::kStream;
    client.cluster = offer->cluster;
    attach(client, now);
  } else if (client.mode == Mode::kUnused) {
    client.mode = Mode::kPlain;
    client.is_encrypted = is_encrypted;
    ++counters_.unprotected;
    warn(is_encrypted ? kEncryptedWarning : kNoOfferWarning, now, std::chrono::hours(24));
  }
  ports_.send_to_node(id, bytes);
  if (client.mode == Mode::kPlain) return;
  const bool is_same_cluster = offer && offer->cluster == client.cluster;
  client.stream.add_input(bytes, is_same_cluster ? offer->applied : Index{}, now);
  charge(client);
  fit_budget(now);
}

bool Proxy::has_just_resumed(Instant now) const {
  return now - ticked_at_ >= kLongWait || now < resumed_at_ + kResumeTime;
}

// A write that still waits for its fence would overtake the client's newer ones.
void Proxy::on_client_end(ClientId id, bool is_reset, Instant now) {
  Client& client = clients_.at(id);
  client.has_hung_up = true;
  bool is_resuming = client.stream.is_resuming();
  if (mutated(Mutant::kHungUpStreamResumed)) is_resuming = false;
  if (is_resuming && client.stream.has_unanswered_input())
    return close(client, kAbandonedInput, now);
  if (is_reset || is_resuming || client.mode == Mode::kUnused) close(client, {}, now);
}

// --- their connections to a node ---

void Proxy::on_connected(ClientId id, CheckResult result, Instant now) {
  Client& client = clients_.at(id);
  if (result.outcome != Outcome::kPassed) {
    const NodeIndex node = client.node;
    ports_.disconnect(id);
    client.phase = Phase::kDetached;
    if (chooser_.has_no_service(now)) drop(client, "no node is usable", now);
    if (result.outcome == Outcome::kRefused) on_result(node, std::move(result), now);
    return;
  }
  // The node cannot know how long the input has waited here, so it would run an abandoned write.
  bool may_be_abandoned = client.has_waited || client.mode == Mode::kStream ||
                          now - client.stalled_since >= kMaxPromptConnect;
  if (mutated(Mutant::kHungUpStreamResumed)) may_be_abandoned = false;
  if (may_be_abandoned && ports_.has_hung_up(id)) return close(client, kAbandonedInput, now);
  client.phase = Phase::kAttached;
  client.read_at = now;
  if (client.mode == Mode::kUnused) return void(client.stalled_since = Instant::max());
  ++counters_.resumed;
  attach(client, now);
}

void Proxy::attach(Client& client, Instant now) {
  client.epoch = epoch_;
  client.refusal = {};
  wire::StreamHello hello{options_.id, client.cluster, epoch_, client.id};
  hello.moves_listeners = true;
  ports_.send_to_node(client.id, client.stream.attach(std::move(hello), now));
}

void Proxy::on_node_input(ClientId id, BytesView bytes, Instant now) {
  Client& client = clients_.at(id);
  if (client.mode == Mode::kUnused) client.mode = Mode::kPlain;
  if (client.mode == Mode::kPlain) return pass_on(client, bytes, now);
  if (client.refusal.take(bytes)) {
    if (!client.refusal.is_complete()) return;
    const BytesView error = client.refusal.text();
    const std::string text = printable_line(error.substr(1));
    if (client.stream.is_resumed() && client.undecided.size() + 1 < chooser_.usable_nodes()) {
      warn(fmt::format("node {} has refused a connection: {}", chooser_.name(client.node), text),
           now);
      on_signal(client, wire::FrameKind::kUndecided, {}, now);
      return move_if_due(now);
    }
    // After a move, the client would take it for the reply to a command that may have been applied.
    if (!client.stream.is_resumed()) ports_.send_to_client(id, error);
    return drop(client, "its node refused it: " + text, now);
  }
  while (!bytes.empty()) {
    const auto kind = client.stream.receive(bytes, progress_, now);
    const Bytes reason = std::exchange(progress_.reason, {});
    on_progress(client, now);
    if (!kind) return drop(client, "its node sent a malformed frame", now);
    if (*kind != wire::FrameKind::kOutput && on_signal(client, *kind, reason, now))
      return move_if_due(now);
  }
  if (client.phase == Phase::kLeaving && !client.stream.has_unanswered_input())
    return detach(client, /*is_node_lost=*/false, now);
  // A client stops its node's output only once it gets that output, and does not read it.
  if (client.phase == Phase::kAttached &&
      client.stream.incomplete_output_bytes() > options_.max_held_bytes / kLargeReplyDivisor &&
      memory_bytes_ + ports_.unsent_bytes() > options_.max_held_bytes)
    release(client, now);
  fit_budget(now);
}

void Proxy::on_progress(Client& client, Instant now) {
  pass_on(client, progress_.output, now);
  if (auto& offer = offers_[client.node]; offer && offer->cluster == client.cluster)
    offer->applied = std::max(offer->applied, progress_.since);
  if (progress_.is_served) {
    client.stalled_since = Instant::max();
    client.undecided.clear();
  }
  if (progress_.errors > 0)
    warn("a command got an error, because it could not continue exactly after a move", now);
  counters_.errors += progress_.errors;
  progress_.output.clear();
  if (progress_.output.capacity() > kMaxReusedOutputBytes) progress_.output.shrink_to_fit();
  progress_ = {.output = std::move(progress_.output), .since = {}};
  charge(client);
}

// --- memory ---

void Proxy::charge(Client& client) {
  held_bytes_ -= std::exchange(client.held_bytes, client.stream.held_bytes());
  held_bytes_ += client.held_bytes;
  const std::size_t all =
      client.held_bytes + client.stream.state_bytes() + client.held_reply.size();
  memory_bytes_ += all - std::exchange(client.memory_bytes, all);
}

// A stream without a node needs its input, and does not grow.
void Proxy::fit_budget(Instant now) {
  const auto releasable = [](const auto& each) {
    return each.second.phase == Phase::kAttached ? each.second.held_bytes : 0;
  };
  while (held_bytes_ > options_.max_held_bytes) {
    const auto largest = std::ranges::max_element(clients_, {}, releasable);
    if (releasable(*largest) == 0) return;
    release(largest->second, now);
  }
}

void Proxy::release(Client& client, Instant now) {
  counters_.released += client.stream.can_move() ? 1U : 0U;
  Bytes output;
  client.stream.release(output);
  pass_on(client, output, now);
  charge(client);
  warn(
      "warning: a connection has too much data in flight, and will close if its node fails "
      "before it is answered",
      now);
}

bool Proxy::is_out_of_memory() const {
  return memory_bytes_ + ports_.unsent_bytes() > kMemoryLimitFactor * options_.max_held_bytes;
}

std::size_t Proxy::memory_of(ClientId id) const {
  const auto found = clients_.find(id);
  return found == clients_.end() ? 0 : found->second.memory_bytes;
}

void Proxy::evict(ClientId id, Instant now) {
  if (const auto found = clients_.find(id); found != clients_.end())
    drop(found->second, "it held the most data when the proxy ran out of memory", now);
}

// --- closing ---

void Proxy::close(Client& client, std::string_view reason, Instant now) {
  if (!reason.empty()) closes_.add(reason, now);
  if (!reason.empty()) warn("closed a connection, because " + std::string(reason), now);
  const ClientId id = client.id;
  send_held_reply(client);
  held_bytes_ -= client.held_bytes;
  memory_bytes_ -= client.memory_bytes;
  ports_.disconnect(id);
  ports_.close(id);
  clients_.erase(id);
}

void Proxy::drop(Client& client, std::string_view reason, Instant now) {
  ++counters_.closed;
  close(client, reason, now);
}

void Proxy::warn(const std::string& line, Instant now, Duration silence) {
  const auto [entry, is_new] = silenced_.try_emplace(line, Silence{now + silence});
  is_new ? ports_.log(line) : void(++entry->second.omitted);
}

void Proxy::log_omitted_lines(Instant now) {
  std::erase_if(silenced_, [&](const auto& each) {
    const auto& [line, silence] = each;
    if (silence.until <= now && silence.omitted > 0)
      ports_.log(fmt::format("{} ({} more)", line, silence.omitted));
    return silence.until <= now;
  });
}

}  // namespace kvcluster::proxy
