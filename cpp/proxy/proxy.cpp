#include "proxy/proxy.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::proxy {
namespace {

constexpr const char* kEncryptedWarning =
    "warning: TLS connections are only passed through, and close if their node fails";
constexpr const char* kNoOfferWarning =
    "warning: connections are only passed through, and close if their node fails. The node's HTTP "
    "port must be reachable, and the cluster needs feature level 6 (kvcluster upgrade finish)";
constexpr std::size_t kMaxReusedOutputBytes = std::size_t{256} << 10U;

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
  if (found == clients_.end()) return false;
  const Client& client = found->second;
  return client.phase == Phase::kAttached ||
         (client.phase == Phase::kLeaving && client.mode == Mode::kPlain);
}

void Proxy::on_client_input(ClientId id, BytesView bytes, bool is_encrypted, Instant now) {
  Client& client = clients_.at(id);
  // The input may be as old as a pause of the proxy, which the node cannot know.
  if (has_just_resumed(now) && ports_.has_hung_up(id)) return close(client);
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
  return now - ticked_at_ >= kLongWait || now < resumed_at_ + kCheckInterval;
}

// A write that still waits for its fence would overtake the client's newer ones.
void Proxy::on_client_end(ClientId id, bool is_reset) {
  Client& client = clients_.at(id);
  client.has_hung_up = true;
  bool awaits_fence = client.stream.awaits_fence();
  if (mutated(Mutant::kHungUpStreamResumed)) awaits_fence = false;
  if (is_reset || awaits_fence || client.mode == Mode::kUnused) close(client);
}

// --- their connections to a node ---

void Proxy::on_connected(ClientId id, CheckResult result, Instant now) {
  Client& client = clients_.at(id);
  if (result.outcome != Outcome::kPassed) {
    const NodeIndex node = client.node;
    ports_.disconnect(id);
    client.phase = Phase::kDetached;
    if (chooser_.has_no_service(now)) drop(client, "no node is usable", now);
    // A burst of timeouts would count as many failed checks.
    if (result.outcome != Outcome::kRefused) return ports_.check(node);
    return on_client_port(node, std::move(result), now);
  }
  // The node cannot know how long the input has waited here, so it would run an abandoned write.
  bool may_be_abandoned = client.has_waited || client.mode == Mode::kStream ||
                          now - client.stalled_since >= kMaxPromptConnect;
  if (mutated(Mutant::kHungUpStreamResumed)) may_be_abandoned = false;
  if (may_be_abandoned && ports_.has_hung_up(id)) return close(client);
  client.phase = Phase::kAttached;
  if (client.mode == Mode::kUnused) return void(client.stalled_since = Instant::max());
  ++counters_.resumed;
  attach(client, now);
}

void Proxy::attach(Client& client, Instant now) {
  client.epoch = epoch_;
  ports_.send_to_node(client.id,
                      client.stream.attach({options_.id, client.cluster, epoch_, client.id}, now));
}

void Proxy::on_node_input(ClientId id, BytesView bytes, Instant now) {
  Client& client = clients_.at(id);
  // A node refuses a connection with an error, as at its limit on clients.
  const bool is_refusal =
      client.mode == Mode::kStream && !client.stream.has_frame() && bytes.starts_with('-');
  if (is_refusal && client.stream.is_resumed())
    return drop(client, "the next node refused it: " + printable_line(bytes.substr(1)), now);
  if (is_refusal || client.mode == Mode::kUnused) client.mode = Mode::kPlain;
  if (client.mode == Mode::kPlain) return ports_.send_to_client(id, bytes);
  while (!bytes.empty()) {
    const auto kind = client.stream.receive(bytes, progress_, now);
    on_progress(client, now);
    if (!kind) return drop(client, "its node sent a malformed frame", now);
    if (*kind != wire::FrameKind::kOutput && on_signal(client, *kind, now)) return move_if_due(now);
  }
  if (client.phase == Phase::kLeaving && !client.stream.has_unanswered_input())
    return detach(client, /*is_node_lost=*/false, now);
  fit_budget(now);
}

void Proxy::on_progress(Client& client, Instant now) {
  if (!progress_.output.empty()) ports_.send_to_client(client.id, progress_.output);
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
}

// A stream without a node needs its input, and does not grow.
void Proxy::fit_budget(Instant now) {
  const auto releasable = [](const auto& each) {
    return each.second.phase == Phase::kAttached ? each.second.held_bytes : 0;
  };
  while (held_bytes_ > options_.max_held_bytes) {
    const auto largest = std::ranges::max_element(clients_, {}, releasable);
    if (releasable(*largest) == 0) return;
    Client& client = largest->second;
    counters_.released += client.stream.can_move() ? 1U : 0U;
    Bytes output;
    client.stream.release(output);
    if (!output.empty()) ports_.send_to_client(client.id, output);
    charge(client);
    warn(
        "warning: a connection has too much data in flight, and will close if its node fails "
        "before it is answered",
        now);
  }
}

// --- closing ---

void Proxy::close(Client& client) {
  const ClientId id = client.id;
  held_bytes_ -= client.held_bytes;
  ports_.disconnect(id);
  ports_.close(id);
  clients_.erase(id);
}

void Proxy::drop(Client& client, std::string_view reason, Instant now) {
  ++counters_.closed;
  closes_.add(reason, now);
  warn("closed a connection, because " + std::string(reason), now);
  close(client);
}

void Proxy::warn(const std::string& line, Instant now, Duration silence) {
  std::erase_if(silent_until_, [now](const auto& each) { return each.second <= now; });
  if (silent_until_.try_emplace(line, now + silence).second) ports_.log(line);
}

}  // namespace kvcluster::proxy
