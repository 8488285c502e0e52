// Before a single node with `peers` serves, it asks each of them whether it has another cluster.
//
// The question is a Hello that is bound, but names no cluster and no members. Every node refuses
// it. The code is kBusy if the node has a cluster without the sender, unless that cluster is unused
// (LocalMember::is_unused()).
#pragma once

#include <map>

#include "base/result.hpp"
#include "node/peers/local_member.hpp"

namespace kvcluster::node {

class ClusterProbe {
 public:
  // `local` outlives this object.
  explicit ClusterProbe(const LocalMember& local) : local_(local) {}

  // Does nothing unless this node has formed its cluster alone, and is still alone.
  void start();
  // Whether start() found peers to ask. This stays true after they have answered.
  [[nodiscard]] bool started() const { return !answered_.empty(); }
  // Whether the node must not serve yet.
  [[nodiscard]] bool active() const;
  // Whether the link to the peer carries question() instead of the ordinary Hello.
  [[nodiscard]] bool asks(NodeId peer) const;
  [[nodiscard]] replica::Hello question(NodeId peer) const;
  [[nodiscard]] static bool is_question(const replica::Hello& hello);
  // Returns this node's refusal if `hello` is a question.
  [[nodiscard]] Status answer(const replica::Hello& hello) const;
  // Records a peer's answer. An unreachable peer counts as one without a cluster.
  void on_answer(NodeId peer, bool has_other_cluster);
  // Records that a peer has another cluster. A peer that was down can show this at any time.
  void on_other_cluster(NodeId peer);
  // Errors: kWrongIdentity if a peer has another cluster. The node must stop.
  [[nodiscard]] const Status& status() const { return status_; }

 private:
  const LocalMember& local_;
  std::map<NodeId, bool> answered_;
  Status status_;
};

}  // namespace kvcluster::node
