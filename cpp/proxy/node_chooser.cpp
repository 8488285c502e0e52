#include "proxy/node_chooser.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace kvcluster::proxy {
namespace {

// The nodes learn of a lost or a new leader within this time of each other.
constexpr Duration kPatience = std::chrono::seconds(1);
constexpr Duration kReasonLogInterval = std::chrono::seconds(10);

}  // namespace

void NodeChooser::Checks::record(CheckResult result, Instant now) {
  const bool has_passed = result.outcome == Outcome::kPassed;
  if (!last || has_passed == is_failing()) since = result.started_at;
  if (!has_answer()) answering_since = now;
  if (has_passed) passed_at = now;
  failures = has_passed ? 0 : failures + 1;
  ended_at = now;
  last = std::move(result);
}

bool NodeChooser::Checks::failed_during(Instant begin, Instant end) const {
  return failures > 1 && std::min(end, ended_at) - std::max(begin, since) >= kPatience;
}

bool NodeChooser::Node::is_usable() const {
  return readiness.is(Outcome::kPassed) && !client_port.is_failing() && objection.empty();
}

// The kernel of a frozen node still accepts connections on both ports.
bool NodeChooser::Node::has_blocked_http_port() const {
  return client_port.is(Outcome::kPassed) &&
         (readiness.is(Outcome::kRefused) || readiness.is(Outcome::kUnreachable));
}

NodeChooser::NodeChooser(const std::vector<NodeAddress>& nodes, Instant now)
    : clusters_(nodes.size()), started_at_(now) {
  nodes_.reserve(nodes.size());
  for (const NodeAddress& address : nodes) nodes_.push_back({.address = address});
}

LogLines NodeChooser::on_readiness(NodeIndex node, CheckResult result, Instant now) {
  const std::string old_cluster = clusters_.cluster();
  clusters_.record(node, result);
  for (NodeIndex each = 0; each < size(); ++each)
    nodes_[each].objection = clusters_.objection(each);
  if (result.are_writes_stalled && node == in_use_) history_.add("no write could commit", now, 0);
  nodes_[node].readiness.record(std::move(result), now);
  if (old_cluster.empty() || old_cluster == clusters_.cluster()) return decide(now);
  const std::string change =
      fmt::format("changed from cluster {} to cluster {}", old_cluster, clusters_.cluster());
  history_.add(change, now);
  LogLines log = decide(now);
  log.insert(log.begin(), change);
  return log;
}

LogLines NodeChooser::on_client_port(NodeIndex node, CheckResult result, Instant now) {
  nodes_[node].client_port.record(std::move(result), now);
  return decide(now);
}

LogLines NodeChooser::decide(Instant now) {
  LogLines log;
  if (usable_nodes() > 0) usable_at_ = now;
  if (usable_at_ && usable_nodes() == 0) history_.add("no node was usable", now, 0);
  for (NodeIndex node = 0; node < size(); ++node) log_state(node, now, log);
  in_use_ ? consider_moving(now, log) : choose_first(now, log);
  return log;
}

LogLines NodeChooser::leave(std::vector<NodeIndex> excluded, std::string_view reason, Instant now) {
  LogLines log;
  if (!in_use_) return log;
  excluded.push_back(*in_use_);
  if (const auto best = best_node(excluded, now); best && is_usable(*best))
    move_to(best, reason, now, log);
  return log;
}

void NodeChooser::log_state(NodeIndex index, Instant now, LogLines& log) {
  Node& node = nodes_[index];
  if (!node.is_checked() || clusters_.is_pending(index)) return;
  const std::string reason = problem(index);
  std::string wording = reason;  // A reason may contain a counter or a duration.
  std::erase_if(wording, [](char c) { return c >= '0' && c <= '9'; });
  if (node.logged_problem == wording) return;
  const bool is_only_reworded =
      node.logged_problem && !node.logged_problem->empty() && !reason.empty();
  if (is_only_reworded && now - node.logged_at < kReasonLogInterval) return;
  // At the start, a port that does not answer is probably a mistake in the setup.
  const bool is_warning =
      !node.logged_problem && (!node.readiness.has_answer() || node.client_port.is_failing());
  log.push_back(reason.empty() ? fmt::format("node {} is ready", name(index))
                               : fmt::format("node {} is not usable: {}", name(index), reason));
  if (is_warning && node.readiness.is(Outcome::kUnresolved)) {
    log.push_back(fmt::format("warning: cannot resolve {}. The proxy keeps trying",
                              node.address.client.host));
  } else if (is_warning && node.client_port.is_failing()) {
    log.push_back(fmt::format(
        "warning: the client port {} does not answer{} the firewall and the port in --nodes. A "
        "node that runs as redis-server uses 6379 by default",
        name(index),
        node.readiness.has_answer() ? ", but the HTTP port does. Check"
                                    : ". If the node is running, check"));
  } else if (is_warning) {
    log.push_back(fmt::format(
        "warning: the HTTP port {} does not answer, so the proxy cannot check this node. Start "
        "the node with --http-port, open the firewall, or correct --http-port",
        node.address.http().text()));
  }
  node.logged_problem = std::move(wording);
  node.logged_at = now;
}

// Waits briefly for the preferred nodes. Otherwise every proxy would choose the fastest node.
void NodeChooser::choose_first(Instant now, LogLines& log) {
  for (NodeIndex node = 0; node < size(); ++node) {
    if (clusters_.is_pending(node)) return;
  }
  const auto best = best_node({}, now);
  if (!best) return;
  const auto is_checked = [](const Node& node) { return node.is_checked(); };
  const bool is_settled = is_usable(*best)
                              ? now - started_at_ >= kCheckInterval ||
                                    std::all_of(nodes_.data(), &nodes_[*best] + 1, is_checked)
                              : has_started();
  if (!is_settled) return;
  in_use_ = best;
  log.push_back(fmt::format("using node {}{}", name(*best),
                            is_usable(*best) ? "" : ", although no node is usable"));
}

void NodeChooser::consider_moving(Instant now, LogLines& log) {
  const Node& current = nodes_[*in_use_];
  if (current.is_usable()) return;
  const auto best = best_node({*in_use_}, now);
  if (!current.objection.empty())
    return move_to(best, "is not usable: " + problem(*in_use_), now, log);
  if (!best) return;
  const Node& next = nodes_[*best];
  const bool is_last_resort = is_long_outage(now) && next.has_blocked_http_port() &&
                              next.readiness.failed_during(started_at_, now) &&
                              !current.has_blocked_http_port();
  if (!current.client_port.is(Outcome::kRefused) && !has_failed(current) && !is_last_resort) return;
  move_to(best, "is not usable: " + problem(*in_use_), now, log);
}

void NodeChooser::move_to(std::optional<NodeIndex> next, std::string_view reason, Instant now,
                          LogLines& log) {
  const std::string target = next ? "node " + name(*next) : "no node";
  log.push_back(fmt::format("using {} instead of {}, which {}", target, name(*in_use_), reason));
  history_.add(fmt::format("moved to {} from {}, which {}", target, name(*in_use_), reason), now);
  in_use_ = next;
  ++moves_;
}

// Only results count, and the time that has passed since them does not. A pause of the proxy or a
// failure of its own network therefore makes no node look worse than another one.
bool NodeChooser::has_failed(const Node& node) const {
  return std::ranges::any_of(nodes_, [&](const Node& other) {
    if (!other.is_usable()) return false;
    // An election explains why a node is not ready, but not why it is silent.
    const Instant begin =
        node.readiness.has_answer() ? other.readiness.since : other.readiness.answering_since;
    return node.readiness.failed_during(begin, other.readiness.passed_at) ||
           (other.client_port.last &&
            node.client_port.failed_during(other.client_port.since, other.client_port.passed_at));
  });
}

bool NodeChooser::is_long_outage(Instant now) const {
  return now - usable_at_.value_or(started_at_) >= kLongOutage;
}

std::optional<NodeIndex> NodeChooser::best_node(const std::vector<NodeIndex>& excluded,
                                                Instant now) const {
  const bool allows_blocked = has_no_service(now);
  std::optional<NodeIndex> blocked;
  std::optional<NodeIndex> not_ready;
  for (NodeIndex index = 0; index < size(); ++index) {
    const Node& node = nodes_[index];
    if (std::ranges::count(excluded, index) > 0 || node.client_port.is_failing()) continue;
    if (!node.objection.empty()) continue;
    if (node.is_usable()) return index;
    if (!blocked && allows_blocked && node.has_blocked_http_port()) blocked = index;
    // The node that was ready last is the most likely to take part in the election.
    if (node.readiness.has_answer() &&
        (!not_ready || node.readiness.passed_at > nodes_[*not_ready].readiness.passed_at)) {
      not_ready = index;
    }
  }
  return blocked ? blocked : not_ready;
}

// A pause of the proxy fails at most the checks that were running.
bool NodeChooser::reaches_no_node() const {
  return std::ranges::all_of(nodes_, [](const Node& node) {
    const Checks& checks = node.readiness;
    return !checks.has_answer() && !node.has_blocked_http_port() && checks.failures > 2 &&
           checks.ended_at - checks.since >= kLongOutage;
  });
}

bool NodeChooser::has_started() const {
  return in_use_ || std::ranges::all_of(nodes_, &Node::is_checked);
}

std::string NodeChooser::name(NodeIndex node) const { return nodes_[node].address.client.text(); }

std::size_t NodeChooser::usable_nodes() const {
  return static_cast<std::size_t>(std::ranges::count_if(nodes_, &Node::is_usable));
}

std::string NodeChooser::problem(NodeIndex node) const {
  const Checks& readiness = nodes_[node].readiness;
  const Checks& client_port = nodes_[node].client_port;
  if (readiness.is(Outcome::kUnresolved))
    return fmt::format("cannot resolve its name ({})", readiness.last->detail);
  if (client_port.is_failing())
    return fmt::format("its client port does not answer ({})", client_port.last->detail);
  if (!readiness.last) return "it has not been checked yet";
  if (readiness.has_answer() && !nodes_[node].objection.empty()) return nodes_[node].objection;
  if (readiness.is(Outcome::kPassed)) return "";
  if (readiness.is(Outcome::kNotReady))
    return fmt::format("it is not ready ({})", readiness.last->detail);
  return fmt::format("its HTTP port {} does not answer ({})", nodes_[node].address.http_port,
                     readiness.last->detail);
}

}  // namespace kvcluster::proxy
