// The connection state of each known peer.
//
// Each pair of nodes has two connections: an outbound one (the link) and an inbound one.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "node/peers/clone_detector.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::node {

struct Peer {
  void link_down() {
    link_admitted = false;
    link_run_id.reset();
  }
  // Why either side refused the other. Empty if neither did.
  [[nodiscard]] const std::string& refusal() const {
    return local_refusal.empty() ? remote_refusal : local_refusal;
  }

  // The random ID of the remote process on each connection. Set while the connection is up.
  std::optional<std::uint64_t> link_run_id;
  std::optional<std::uint64_t> inbound_run_id;
  bool link_admitted = false;  // the link is up and its Hello was accepted
  bool ask_to_join = false;    // the next dial carries a join request (join_requests.hpp)
  // Both connections lead to the same admitted process.
  bool connected = false;
  // The peer is connected and takes part in the cluster. The replica talks only to such peers:
  // with a one-way connection, forwarded commands would get lost.
  bool introduced = false;
  bool lost_disk = false;               // the latest Hello came from a new, empty data directory
  std::optional<replica::Hello> hello;  // the latest accepted one, kept after a disconnect
  Instant link_since;
  Instant absent_since;  // valid while not introduced
  Instant alive_reported_at;
  CloneDetector clones;
  std::string local_refusal;
  std::string remote_refusal;
};

class PeerTable {
 public:
  void add(NodeId id) { peers_.try_emplace(id); }
  void erase(NodeId id) { peers_.erase(id); }

  // Null for an unknown peer.
  [[nodiscard]] Peer* find(NodeId id) {
    const auto found = peers_.find(id);
    return found == peers_.end() ? nullptr : &found->second;
  }
  // An unknown peer reads as one that has never connected.
  [[nodiscard]] const Peer& operator[](NodeId id) const {
    static const Peer kUnknown{};
    const auto found = peers_.find(id);
    return found == peers_.end() ? kUnknown : found->second;
  }
  [[nodiscard]] bool contains(NodeId id) const { return peers_.contains(id); }
  [[nodiscard]] auto size() const { return peers_.size(); }
  [[nodiscard]] auto begin() { return peers_.begin(); }
  [[nodiscard]] auto end() { return peers_.end(); }

 private:
  std::map<NodeId, Peer> peers_;
};

}  // namespace kvcluster::node
