// Decides which cluster a proxy serves, because another cluster can take over a node's address.
//
// - The first choice waits for a check of every node. It prefers a recovered cluster, and then the
//   one with most nodes. A tie chooses none.
// - The proxy changes only to a cluster that supersedes the present one (base/cluster_lineage.hpp),
//   or that a majority of the nodes that have ever answered report.
// - It never changes to a superseded cluster, or to one that has lost against a recovered one.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "proxy/check_result.hpp"

namespace kvcluster::proxy {

class ClusterChoice {
 public:
  explicit ClusterChoice(std::size_t nodes) : reports_(nodes) {}

  void record(std::size_t node, const CheckResult& result);

  // Returns "" until there is a choice.
  [[nodiscard]] const std::string& cluster() const { return cluster_; }
  // Returns true if the node has a cluster, but the first choice is not due yet.
  [[nodiscard]] bool is_pending(std::size_t node) const;
  // Returns why the proxy must not use the node, or "". A node that reports no ID may be used.
  [[nodiscard]] std::string objection(std::size_t node) const;

 private:
  struct Report {
    std::string cluster;  // kept while the node is down or starting
    bool is_current = false;
    bool is_checked = false;
    bool has_answered = false;
  };

  void choose();
  [[nodiscard]] bool is_superseded(const std::string& cluster) const;

  std::vector<Report> reports_;
  std::string cluster_;
  std::string last_recovered_;
  std::set<std::string> passed_over_;  // in favor of last_recovered_
};

}  // namespace kvcluster::proxy
