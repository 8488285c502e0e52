// Checks that an abandoned write does not overtake a later write of its client.
//
// Each client appends increasing numbers to its own list, so the list shows the order in which its
// writes were applied. A write that its client gave up on may follow a later one only within the
// limits of the guarantee:
//
// - No outage of its node has delayed it for half a second. A pause does not count if the node then
//   read the write while its client was still waiting.
// - It had reached the leader, or was on its way over a working link, when the client hung up.
// - The node could not see the hang-up, and was away for less than the absence limit.
// - The cluster is below feature level 4. The node must then drop only the writes that it holds.
//
// Not thread-safe.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "testing/sim/resp/resp_client.hpp"

namespace kvcluster::sim {

class WriteOrder {
 public:
  // A period in which a node was paused or partitioned off.
  struct Absence {
    std::uint8_t node = 0;
    Instant begin;
    Instant end;
    Duration served{};  // the others committed writes for at least this long
  };

  explicit WriteOrder(World& world) : world_(world) {}

  // Returns the element that the client is about to append to the list `key`.
  [[nodiscard]] Bytes next_element(const RespClient& client, const Bytes& key);
  // Called when the client gives up on its latest writes, before it hangs up.
  void on_abandoned(const RespClient& client);
  // Called when a node sends a request to the leader.
  void on_forwarded(BytesView request);
  // Called when that request arrives at a leader that was elected at `elected_at`.
  void on_reached_leader(BytesView request, Instant elected_at);
  void add(const Absence& absence) { absences_.push_back(absence); }
  // Requires: the clients have stopped.
  void check_lists(const Host& host) const;

 private:
  struct Write {
    std::shared_ptr<const ClientStream> stream;
    Instant sent_at;
    bool is_upgraded = false;  // its node had applied feature level 4
    std::optional<Instant> abandoned_at{};
    bool is_on_leader = false;              // its node was the leader when it was abandoned
    std::optional<Instant> forwarded_at{};  // the last time
    Instant reached_leader_at{};            // the last time
    Instant leader_elected_at{};
    Instant delivered_in_time_at{};  // when it last reached a leader before the hang-up
  };

  [[nodiscard]] std::vector<Write*> writes_in(BytesView request);
  // Returns the reason why the write must not overtake another, or nullopt if it may.
  [[nodiscard]] std::optional<std::string> why_forbidden(const Write& write) const;

  World& world_;
  std::deque<Write> writes_;  // indexed by the number in the element
  std::set<Bytes> keys_;
  std::vector<Absence> absences_;
};

}  // namespace kvcluster::sim
