// Who waits for an answer: a client of this node, or of a peer that forwarded its command.
#pragma once

#include <cstdint>
#include <utility>

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::replica {

struct Origin {
  NodeId node;  // kNoNode: a client of this node
  std::uint64_t id = 0;
  std::uint64_t connection = 0;
  std::uint64_t number = 0;            // ascends in the order in which this node was asked
  Instant ask_until = Instant::max();  // afterwards no other leader is asked

  [[nodiscard]] bool local() const { return node == kNoNode; }
  // Identifies the connection in the whole cluster.
  using ConnectionKey = std::pair<std::uint64_t, std::uint64_t>;
  [[nodiscard]] ConnectionKey connection_key() const { return {node.value(), connection}; }
};

}  // namespace kvcluster::replica
