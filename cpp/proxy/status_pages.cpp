#include "proxy/status_pages.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <string_view>
#include <vector>

namespace kvcluster::proxy {
namespace {

std::vector<NodeIndex> sorted_by_name(const NodeChooser& chooser) {
  std::vector<NodeIndex> nodes(chooser.size());
  std::iota(nodes.begin(), nodes.end(), NodeIndex{0});
  std::ranges::sort(nodes, {}, [&](NodeIndex node) { return chooser.name(node); });
  return nodes;
}

struct Exposure {
  std::size_t Protection::* connections;
  std::string_view label;
  std::string_view reason;
};
constexpr Exposure kExposures[] = {
    {&Protection::encrypted, "tls", "their TLS is only passed through"},
    {&Protection::without_offer, "node",
     "they are only passed through. They began while the cluster was below feature level 6, or on "
     "a node of version 0.8.0 without an HTTP port"},
    {&Protection::listening, "subscriber",
     "they rely on their node, as MONITOR does. Subscribers and caches can move from feature level "
     "7"},
    {&Protection::over_budget, "memory", "they have too much data in flight"},
};

std::string_view ability_to_serve(const NodeChooser& chooser, const ConnectionCounts& counts,
                                  const Protection& protection) {
  const auto in_use = chooser.node_in_use();
  if (chooser.usable_nodes() == 0) {
    return in_use ? "No node is usable, so the proxy probably cannot serve. It still passes "
                    "connections on."
                  : "No node is usable, so the proxy cannot serve.";
  }
  if (counts.open >= counts.limit)
    return "The proxy is full, so it can serve only its present clients. Raise --max-connections.";
  if (!in_use || !chooser.is_usable(*in_use)) return "The proxy is about to move to a usable node.";
  const CheckResult& readiness = chooser.last_result(*in_use);
  if (readiness.are_writes_stalled)
    return "No write can commit, although the node is ready. Run kvcluster status.";
  if (!readiness.offer || protection.encrypted + protection.without_offer > 0)
    return "The proxy leaves connections unprotected, so a node's failure can repeat a write.";
  return chooser.is_slow(*in_use) ? "The proxy can serve, but its node is slow."
                                  : "The proxy can serve.";
}

// Returns the time of the entry's first event, and of its last one if that differs.
std::string period(const History::Entry& entry, PageTime time) {
  const auto utc = [time](Instant instant) {
    using std::chrono::seconds;
    const std::chrono::sys_seconds at{
        seconds(time.unix_seconds - (time.now - instant) / seconds(1))};
    const auto day = std::chrono::floor<std::chrono::days>(at);
    const std::chrono::year_month_day date(day);
    const std::chrono::hh_mm_ss clock(at - day);
    return fmt::format("{}-{:02}-{:02} {:02}:{:02}:{:02}", int{date.year()}, unsigned{date.month()},
                       unsigned{date.day()}, clock.hours().count(), clock.minutes().count(),
                       clock.seconds().count());
  };
  const std::string first = utc(entry.first);
  const std::string last = utc(entry.last);
  return first + (last == first ? "" : " to" + last.substr(last.find(' '))) + " UTC";
}

}  // namespace

Protection Proxy::protection() const {
  Protection all;
  for (const auto& [id, client] : clients_) {
    if (client.mode == Mode::kPlain) ++(client.is_encrypted ? all.encrypted : all.without_offer);
    if (client.mode != Mode::kStream) continue;
    const Stream& stream = client.stream;
    ++(stream.ends_at_move() ? all.listening : stream.can_move() ? all.movable : all.over_budget);
  }
  return all;
}

std::string status_text(const Proxy& proxy, const ConnectionCounts& counts, const TlsStatus& tls,
                        PageTime time) {
  const NodeChooser& chooser = proxy.chooser();
  const Protection protection = proxy.protection();
  const auto in_use = chooser.node_in_use();
  std::string text = fmt::format(
      "The proxy uses {}.\n{}\nIt has {} of at most {} connections.\nProtected: {}\n",
      in_use ? "node " + chooser.name(*in_use) : "no node",
      ability_to_serve(chooser, counts, protection), counts.open, counts.limit, protection.movable);
  for (const Exposure& each : kExposures) {
    if (const std::size_t count = protection.*each.connections; count > 0)
      text += fmt::format("Unprotected: {}, because {}\n", count, each.reason);
  }
  if (protection.encrypted > 0)
    text += fmt::format("TLS was last passed through to {}.\n", tls.obstacle);
  if (tls.is_certificate_expiring)
    text += "The proxy's certificate expires soon, or has expired.\n";
  text += '\n';
  for (const NodeIndex node : sorted_by_name(chooser))
    text += fmt::format("Node {} is {}.\n", chooser.name(node), chooser.state(node));
  if (!chooser.history().entries().empty()) text += "\nLast moves and outages:\n";
  for (const History::Entry& each : chooser.history().entries())
    text += fmt::format("{}  {}\n", period(each, time), each.text);
  if (!proxy.closes().entries().empty()) text += "\nLast closed connections:\n";
  for (const History::Entry& each : proxy.closes().entries())
    text += fmt::format("{}  closed {}, because {}\n", period(each, time), each.count, each.text);
  return text;
}

std::string metrics_text(const Proxy& proxy, const ConnectionCounts& counts, const TlsStatus& tls) {
  const NodeChooser& chooser = proxy.chooser();
  const Counters& counters = proxy.counters();
  std::string text;
  const auto describe = [&](std::string_view name, std::string_view help) {
    text += fmt::format("# HELP kvcluster_proxy_{0} {1}\n# TYPE kvcluster_proxy_{0} {2}\n", name,
                        help, name.ends_with("_total") ? "counter" : "gauge");
  };
  const auto add = [&](std::string_view name, std::string_view help, std::uint64_t value) {
    describe(name, help);
    text += fmt::format("kvcluster_proxy_{} {}\n", name, value);
  };
  // A valid host has no character that a label would have to escape.
  const auto add_per_node = [&](std::string_view name, std::string_view help, const auto& holds) {
    describe(name, help);
    for (const NodeIndex node : sorted_by_name(chooser)) {
      text += fmt::format("kvcluster_proxy_{}{{node=\"{}\"}} {}\n", name, chooser.name(node),
                          holds(node) ? 1 : 0);
    }
  };
  add("usable_nodes", "Nodes that are ready and answer in time.", chooser.usable_nodes());
  add_per_node("node_usable", "1 if the node is ready and answers in time.",
               [&](NodeIndex node) { return chooser.is_usable(node); });
  add_per_node("node_slow", "1 if the node answers much later than another one.",
               [&](NodeIndex node) { return chooser.is_slow(node); });
  add_per_node("node_in_use", "1 for the node that the proxy uses.",
               [&](NodeIndex node) { return chooser.node_in_use() == node; });
  add("connections", "Open client connections.", counts.open);
  const Protection protection = proxy.protection();
  add("open_protected_connections", "Open connections that can move.", protection.movable);
  describe("open_unprotected_connections", "Open connections that close at a move.");
  for (const Exposure& each : kExposures) {
    text += fmt::format("kvcluster_proxy_open_unprotected_connections{{reason=\"{}\"}} {}\n",
                        each.label, protection.*each.connections);
  }
  add("certificate_expiring", "1 if the proxy's certificate expires soon, or has expired.",
      tls.is_certificate_expiring ? 1 : 0);
  add("max_connections", "Limit on client connections.", counts.limit);
  add("connections_total", "Client connections accepted.", counts.accepted);
  add("refused_connections_total", "Clients refused because the proxy was full.", counts.refused);
  add("moves_total", "Changes of the node that the proxy uses.", chooser.moves());
  add("closed_connections_total", "Connections closed because their node failed.", counters.closed);
  add("resumed_connections_total", "Attempts to continue a connection after its node failed.",
      counters.resumed);
  add("unprotected_connections_total", "Connections that were only passed through.",
      counters.unprotected);
  add("move_errors_total", "Commands that got an error instead of continuing after a move.",
      counters.errors);
  add("held_bytes", "Unanswered input and incomplete output that is kept for a move.",
      proxy.held_bytes());
  add("over_budget_total", "Times that a connection had too much data in flight to move.",
      counters.released);
  return text;
}

}  // namespace kvcluster::proxy
