#include "proxy/status_pages.hpp"

#include <fmt/format.h>

#include <algorithm>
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

std::string_view ability_to_serve(const NodeChooser& chooser, const ConnectionCounts& counts) {
  const auto in_use = chooser.node_in_use();
  if (chooser.usable_nodes() == 0) {
    return in_use ? "No node is usable, so the proxy probably cannot serve. It still passes "
                    "connections on."
                  : "No node is usable, so the proxy cannot serve.";
  }
  if (counts.open >= counts.limit)
    return "The proxy is full, so it can serve only its present clients. Raise --max-connections.";
  if (in_use && chooser.is_usable(*in_use)) return "The proxy can serve.";
  return "The proxy can serve, and is about to move to a usable node.";
}

}  // namespace

std::string status_text(const NodeChooser& chooser, const ConnectionCounts& counts) {
  const auto in_use = chooser.node_in_use();
  std::string text = fmt::format("The proxy uses {}.\n{}\nIt has {} of at most {} connections.\n\n",
                                 in_use ? "node " + chooser.name(*in_use) : "no node",
                                 ability_to_serve(chooser, counts), counts.open, counts.limit);
  for (const NodeIndex node : sorted_by_name(chooser)) {
    text += fmt::format("Node {} is {}.\n", chooser.name(node),
                        chooser.is_usable(node) ? "ready" : "not usable: " + chooser.problem(node));
  }
  return text;
}

std::string metrics_text(const Proxy& proxy, const ConnectionCounts& counts) {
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
  add("usable_nodes", "Nodes that are ready and whose client port is not known to fail.",
      chooser.usable_nodes());
  add_per_node("node_usable", "1 if the node is ready and its client port is not known to fail.",
               [&](NodeIndex node) { return chooser.is_usable(node); });
  add_per_node("node_in_use", "1 for the node that the proxy uses.",
               [&](NodeIndex node) { return chooser.node_in_use() == node; });
  add("connections", "Open client connections.", counts.open);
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
