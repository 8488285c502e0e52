#include "proxy/node_chooser.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;

// The nodes learn of a lost or a new leader within this time of each other.
constexpr Duration kPatience = std::chrono::seconds(1);
// A shorter stall is not worth closing a connection.
constexpr Duration kPinnedStall = std::chrono::seconds(2);
// Allows three probes of each node.
constexpr Duration kFirstChoiceWait = milliseconds(250);
// A single pause makes a node late this often. The host of a healthy node may cause one.
constexpr std::size_t kMaxPromptLateRounds = 2;
constexpr std::size_t kDoubtfulRounds = kDelayWindow / kProbeInterval;
constexpr Duration kReasonLogInterval = std::chrono::seconds(10);

}  // namespace

NodeChooser::NodeChooser(const std::vector<Endpoint>& nodes, Instant now)
    : clusters_(nodes.size()), distances_(nodes.size()), started_at_(now) {
  nodes_.reserve(nodes.size());
  for (const Endpoint& address : nodes) nodes_.push_back({.address = address});
}

LogLines NodeChooser::on_result(NodeIndex node, CheckResult result, Instant now) {
  const std::string old_cluster = clusters_.cluster();
  clusters_.record(node, result);
  distances_.on_result(node, result);
  for (NodeIndex each = 0; each < size(); ++each)
    nodes_[each].objection = clusters_.objection(each);
  if (result.are_writes_stalled && node == in_use_) history_.add("no write could commit", now, 0);
  if (result.outcome == Outcome::kPassed) nodes_[node].passed_at = now;
  nodes_[node].last = std::move(result);
  if (old_cluster.empty() || old_cluster == clusters_.cluster()) return decide(now);
  const std::string change =
      fmt::format("changed from cluster {} to cluster {}", old_cluster, clusters_.cluster());
  history_.add(change, now);
  LogLines log = decide(now);
  log.insert(log.begin(), change);
  return log;
}

LogLines NodeChooser::on_round(const Measurements& round, bool is_pinned, Instant now) {
  is_pinned_ = is_pinned;
  DelayComparison::Round delays;
  DelayComparison::Round silences;
  for (const auto& [index, measured] : round) {
    Node& node = nodes_[index];
    if (node.doubtful_rounds > 0) --node.doubtful_rounds;
    if (node.last && !node.has_answer()) node.doubtful_rounds = kDoubtfulRounds;
    // A node that the proxy could not use is no measure for the others.
    if (index != in_use_ && (!node.has_answer() || !node.objection.empty())) continue;
    delays.emplace(index, measured.sample);
    silences.emplace(index, DelayComparison::Sample{measured.silence});
  }
  delays_.add(delays);
  silences_.add(silences);
  for (NodeIndex index = 0; index < size(); ++index) {
    nodes_[index].is_stalled = delays_.is_stalled(index) || silences_.is_stalled(index);
    if (delays_.is_late(index)) nodes_[index].late_delay = delays_.delay(index);
    const bool is_idle = delays.contains(index) && !delays.at(index).is_loaded;
    distances_.on_round(index, is_usable(index) && !is_slow(index), is_idle, now);
  }
  LogLines log = decide(now);
  if (in_use_ && is_usable(*in_use_) && is_slow(*in_use_)) leave_slow_node(*in_use_, now, log);
  return log;
}

LogLines NodeChooser::decide(Instant now) {
  LogLines log;
  if (usable_nodes() > 0) usable_at_ = now;
  if (usable_at_ && usable_nodes() == 0) history_.add("no node was usable", now, 0);
  cut_off_since_ = cut_off_since_.value_or(now);
  if (std::ranges::any_of(nodes_, &Node::is_alive)) cut_off_since_.reset();
  for (NodeIndex node = 0; node < size(); ++node) log_state(node, now, log);
  in_use_ ? leave_failed_node(*in_use_, now, log) : choose_first(now, log);
  return log;
}

// --- moves ---

// Waits briefly for the preferred nodes, and for a nearer one. Otherwise every proxy would choose
// the node that answers first.
void NodeChooser::choose_first(Instant now, LogLines& log) {
  for (NodeIndex node = 0; node < size(); ++node) {
    if (clusters_.is_pending(node)) return;
  }
  const auto best = best_node({});
  if (!best) return;
  const auto is_checked = [](const Node& node) { return node.last.has_value(); };
  const bool is_final = std::all_of(nodes_.data(), &nodes_[*best], is_checked) &&
                        (size() == 1 || !distances_.may_be_far(*best));
  const bool is_settled =
      is_usable(*best) ? is_final || now - started_at_ >= kFirstChoiceWait : has_started();
  if (!is_settled) return;
  in_use_ = best;
  log.push_back(fmt::format("using node {}{}", name(*best),
                            is_usable(*best) ? "" : ", although no node is usable"));
}

void NodeChooser::leave_failed_node(NodeIndex current, Instant now, LogLines& log) {
  const Node& node = nodes_[current];
  if (node.is_usable()) return failing_since_.reset();
  const auto best = best_node({current});
  failing_since_ = failing_since_.value_or(now);
  // The next node may only reject probes because it is old, and still serve.
  const bool is_last_resort = best && nodes_[*best].is(Outcome::kRejected) && !node.is_alive();
  if (!best || !(is_usable(*best) || is_last_resort)) failing_since_.reset();
  Duration patience = kPatience;
  if (node.is_stalled) patience = is_pinned_ ? kPinnedStall - kStallDelay : Duration{};
  bool has_failed = failing_since_ && now - *failing_since_ >= patience;
  if (mutated(Mutant::kStalledNodeKept)) has_failed = false;
  if (has_failed || !node.objection.empty() || (best && node.is_refusing()))
    move_to(best, "is " + state(current), now, log);
}

void NodeChooser::leave_slow_node(NodeIndex current, Instant now, LogLines& log) {
  if (mutated(Mutant::kSlowNodeKept)) return;
  if (mutated(Mutant::kProxyFleesLoad)) load_ = {};
  // A lossy leader delays the reads of the other nodes more than its own, but its link shows it.
  std::vector<NodeIndex> excluded = {current};
  for (NodeIndex node = 0; node < size(); ++node) {
    if (silences_.late_rounds(node) > silences_.late_rounds(current)) excluded.push_back(node);
  }
  const auto best = best_node(excluded);
  std::string_view obstacle;
  if (!best || !is_prompt(*best)) obstacle = "the other nodes are late or not usable too";
  if (is_pinned_) obstacle = "a move would close connections";
  if (!load_.on_slow(now)) obstacle = "the load has followed an earlier move";
  if (obstacle.empty()) {
    load_.on_left(now);
    return move_to(best, "is " + state(current), now, log);
  }
  const std::string text =
      fmt::format("stayed with slow node {}, because {}", name(current), obstacle);
  if (history_.add(text, now, 0)) log.push_back(text);
}

LogLines NodeChooser::leave(std::vector<NodeIndex> excluded, std::string_view reason, Instant now) {
  LogLines log;
  if (!in_use_) return log;
  excluded.push_back(*in_use_);
  if (const auto best = best_node(excluded); best && is_usable(*best))
    move_to(best, reason, now, log);
  return log;
}

LogLines NodeChooser::return_to_nearer_node(Instant now) {
  LogLines log;
  if (!in_use_) return log;
  std::vector<NodeIndex> excluded;
  for (NodeIndex node = 0; node < size(); ++node) {
    if (!is_prompt(node) || !distances_.may_return(*in_use_, node, now)) excluded.push_back(node);
  }
  if (const auto best = best_node(excluded)) move_to(best, "is farther away", now, log);
  return log;
}

void NodeChooser::move_to(std::optional<NodeIndex> next, std::string_view reason, Instant now,
                          LogLines& log) {
  const std::string target = next ? "node " + name(*next) : "no node";
  log.push_back(fmt::format("using {} instead of {}, which {}", target, name(*in_use_), reason));
  history_.add(fmt::format("moved to {} from {}, which {}", target, name(*in_use_), reason), now);
  const Node& left = nodes_[*in_use_];
  // If the next node has just been silent too, the fault was probably in the proxy's own network.
  const bool is_alone = next && nodes_[*next].doubtful_rounds == 0;
  const bool is_sick = left.is_stalled || is_slow(*in_use_) || !left.has_answer();
  distances_.on_left(*in_use_, is_alone && is_sick);
  in_use_ = next;
  failing_since_.reset();
  ++moves_;
}

// The first of equal nodes wins, so that the proxies do not all choose the fastest one.
std::optional<NodeIndex> NodeChooser::best_node(const std::vector<NodeIndex>& excluded) const {
  const auto rank = [this](NodeIndex index) {
    const Node& node = nodes_[index];
    // The node that was ready last is the most likely to take part in the election.
    return std::tuple(is_prompt(index), node.is_usable() && !is_slow(index), node.is_usable(),
                      node.has_answer(), node.is_usable() ? Instant{} : node.passed_at);
  };
  std::vector<NodeIndex> healthiest;
  for (NodeIndex index = 0; index < size(); ++index) {
    const Node& node = nodes_[index];
    if (!node.is_alive() || node.is_refusing() || !node.objection.empty() ||
        std::ranges::count(excluded, index) > 0)
      continue;
    if (!healthiest.empty() && rank(index) > rank(healthiest[0])) healthiest.clear();
    if (healthiest.empty() || rank(index) == rank(healthiest[0])) healthiest.push_back(index);
  }
  for (const NodeIndex index : healthiest) {
    const auto is_nearer = [&](NodeIndex other) { return distances_.is_nearer(other, index); };
    if (std::ranges::none_of(healthiest, is_nearer)) return index;
  }
  return std::nullopt;
}

// --- the nodes ---

bool NodeChooser::is_prompt(NodeIndex node) const {
  return is_usable(node) && nodes_[node].doubtful_rounds == 0 && !delays_.is_late(node) &&
         delays_.late_rounds(node) <= kMaxPromptLateRounds;
}

bool NodeChooser::has_started() const {
  const auto has_failed = [](const Node& node) { return node.last && !node.is_usable(); };
  return in_use_ || std::ranges::all_of(nodes_, has_failed);
}

std::size_t NodeChooser::usable_nodes() const {
  return static_cast<std::size_t>(std::ranges::count_if(nodes_, &Node::is_usable));
}

std::string NodeChooser::state(NodeIndex node) const {
  if (!is_usable(node)) return "not usable: " + problem(node);
  if (!is_slow(node)) return "ready";
  return fmt::format("slow: it is often late, last by {} ms",
                     nodes_[node].late_delay / milliseconds(1));
}

std::string NodeChooser::problem(NodeIndex index) const {
  const Node& node = nodes_[index];
  if (!node.last) return "it has not been checked yet";
  const std::string& detail = node.last->detail;
  if (node.is(Outcome::kUnresolved)) return fmt::format("cannot resolve its name ({})", detail);
  if (node.is(Outcome::kRejected)) return fmt::format("it rejects probes ({})", detail);
  if (!node.has_answer()) return fmt::format("it does not answer ({})", detail);
  if (!node.objection.empty()) return node.objection;
  if (node.is(Outcome::kNotReady)) return fmt::format("it is not ready ({})", detail);
  if (node.is_refusing()) return "it is stopping";
  if (silences_.is_stalled(index)) return "it does not answer (timed out)";
  return fmt::format("its reads have waited for {} ms", node.late_delay / milliseconds(1));
}

void NodeChooser::log_state(NodeIndex index, Instant now, LogLines& log) {
  Node& node = nodes_[index];
  if (!node.last || clusters_.is_pending(index)) return;
  std::string wording = state(index);  // It may contain a counter or a duration.
  std::erase_if(wording, [](char c) { return c >= '0' && c <= '9'; });
  if (node.logged_state == wording) return;
  const bool is_only_reworded = node.logged_state && node.was_logged_usable == node.is_usable();
  if (is_only_reworded && now - node.logged_at < kReasonLogInterval) return;
  log.push_back(fmt::format("node {} is {}", name(index), state(index)));
  // At the start, a node that does not answer is probably a mistake in the setup.
  if (!node.logged_state && node.is(Outcome::kUnresolved)) {
    log.push_back(
        fmt::format("warning: cannot resolve {}. The proxy keeps trying", node.address.host));
  } else if (!node.logged_state && !node.is_alive()) {
    log.push_back(fmt::format(
        "warning: the client port {} does not answer. If the node is running, check the firewall "
        "and the port in --nodes. A node that runs as redis-server uses 6379 by default",
        name(index)));
  }
  node.logged_state = std::move(wording);
  node.was_logged_usable = node.is_usable();
  node.logged_at = now;
}

}  // namespace kvcluster::proxy
