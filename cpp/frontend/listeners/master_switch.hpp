// Emulates Sentinel's `+switch-master` event. Each node notifies its own subscribers when it learns
// of a new leader. The messages are not replicated.
//
// Clients ignore a message unless it starts with their configured master name, and SENTINEL accepts
// any name. A node therefore sends one message for each name that clients have queried.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "frontend/node_view.hpp"

namespace kvcluster::frontend {

// The default master name for Sentinel clients.
inline constexpr BytesView kMasterName = "mymaster";
// Client messages on this channel are dropped, since they could redirect other clients anywhere.
inline constexpr BytesView kSwitchChannel = "+switch-master";

class MasterSwitch {
 public:
  // Excludes kMasterName. The least recently used name is evicted first.
  static constexpr std::size_t kMaxNames = 64;

  void record_name(BytesView name);
  // If the leader has changed, returns "name old-host old-port new-host new-port" for each name.
  // Called in every event loop iteration, and cheap if the leader is unchanged.
  [[nodiscard]] std::vector<Bytes> poll(const NodeView& view);

 private:
  std::deque<Bytes> names_;  // most recently used last
  NodeId leader_;
  std::string host_and_port_;  // "host port" of the leader
};

}  // namespace kvcluster::frontend
