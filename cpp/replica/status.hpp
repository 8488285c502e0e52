// What a replica reports about itself.
#pragma once

#include <cstdint>
#include <string>

#include "base/ids.hpp"

namespace kvcluster::replica {

// A human-readable summary of the node's health.
struct Health {
  bool healthy = false;  // all members are healthy, which only a leader can know
  std::string message;
};

struct StateHashStatus {
  Index verified;  // the latest index at which a majority had equal hashes
  std::uint64_t comparisons = 0;
  std::uint64_t mismatches = 0;
  bool diverged = false;  // this node's hashes differ from the majority's
  // True if the history checksum differs, which means that this node applied different entries.
  bool history_diverged = false;
  // True if the last comparison failed on this follower, even if no majority has decided it.
  bool differs_from_leader = false;
};

}  // namespace kvcluster::replica
