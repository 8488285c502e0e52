#include "proxy/cluster_choice.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/cluster_lineage.hpp"

namespace kvcluster::proxy {

void ClusterChoice::record(std::size_t node, const CheckResult& result) {
  Report& report = reports_[node];
  report.is_checked = true;
  report.has_answered |= result.has_answer();
  report.is_current = result.offer.has_value();
  if (result.offer || result.outcome == Outcome::kPassed)
    report.cluster = result.offer ? result.offer->cluster : "";
  if (std::ranges::all_of(reports_, &Report::is_checked)) choose();
}

void ClusterChoice::choose() {
  std::map<std::string, std::ptrdiff_t> nodes;  // by cluster
  for (const Report& each : reports_) {
    if (each.is_current && !is_superseded(each.cluster) && !passed_over_.contains(each.cluster))
      ++nodes[each.cluster];
  }
  const auto answered = std::ranges::count_if(reports_, &Report::has_answered);
  std::erase_if(nodes, [&](const auto& each) {
    return !cluster_.empty() && !supersedes(each.first, cluster_) && 2 * each.second <= answered;
  });
  const auto rank = [](const auto& each) {
    return std::pair(is_recovered_cluster(each.first), each.second);
  };
  const auto best = std::ranges::max_element(nodes, {}, rank);
  if (best == nodes.end() || best->first == cluster_) return;
  if (std::ranges::count(nodes, rank(*best), rank) > 1) return;
  cluster_ = best->first;
  if (!is_recovered_cluster(cluster_)) return;
  last_recovered_ = cluster_;
  passed_over_.clear();
  for (const auto& [other, count] : nodes) {
    if (other != cluster_) passed_over_.insert(other);
  }
}

bool ClusterChoice::is_superseded(const std::string& cluster) const {
  const auto is_later = [&](const std::string& other) { return supersedes(other, cluster); };
  return is_later(last_recovered_) || std::ranges::any_of(reports_, is_later, &Report::cluster);
}

bool ClusterChoice::is_pending(std::size_t node) const {
  return !reports_[node].cluster.empty() && !std::ranges::all_of(reports_, &Report::is_checked);
}

std::string ClusterChoice::objection(std::size_t node) const {
  const std::string& reported = reports_[node].cluster;
  if (reported.empty()) return "";
  if (is_pending(node)) return "the other nodes have not been checked yet";
  if (is_superseded(reported))
    return fmt::format("'kvcluster recover' has replaced its cluster {}", reported);
  if (reported == cluster_) return "";
  if (!cluster_.empty() && !is_superseded(cluster_))
    return fmt::format("it belongs to cluster {}, but the proxy serves {}", reported, cluster_);
  return fmt::format(
      "it belongs to cluster {}, but the listed nodes are tied between different clusters. Correct "
      "--nodes, or stop the nodes of the wrong cluster",
      reported);
}

}  // namespace kvcluster::proxy
