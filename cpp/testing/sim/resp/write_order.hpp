// Checks that an abandoned write does not overtake a later write of its client.
//
// Each client appends increasing numbers to its own list, so the list shows the order in which its
// writes were applied. A write that its client gave up on may follow a later one only in the cases
// that docs/reference/protocol.md lists under "Abandoned writes".
//
// The check must not share a mistake with the nodes. It therefore uses what the clients did, when
// the network carried each message, and which faults were injected. It never asks what a node has
// noticed. The outages are the silences of outages.hpp.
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
  // Called for each message between nodes.
  void on_sent(std::uint8_t sender, const replica::PeerMessage& message);
  void on_delivered(std::uint8_t receiver, const replica::PeerMessage& message);
  void add(const Absence& absence) { absences_.push_back(absence); }
  // Requires: the clients have stopped.
  void check_lists(const Host& host) const;

 private:
  struct Write {
    Bytes element;
    std::shared_ptr<const ClientStream> stream;
    Instant sent_at;
    std::optional<Instant> abandoned_at{};
    // The last forward of the write, and the last one before the hang-up arrived at its node.
    Instant forwarded_at{};
    Instant forwarded_in_time_at{};
    Instant reached_leader_at = Instant::max();  // of the last forward
  };
  // A node leads from its first AppendEntries of a term until it sends a message of a later term.
  struct Leadership {
    std::uint8_t node = 0;
    Term term;
    Instant begin;
    Instant end = Instant::max();
  };

  [[nodiscard]] std::vector<Write*> writes_in(const replica::PeerMessage& message);
  // Returns true if the node led at any time from `begin` to `end`.
  [[nodiscard]] bool has_led(std::uint8_t node, Instant begin, Instant end) const;
  // Returns the served time of the absence in which the client gave up. Returns zero if there was
  // none, or if the write had reached the leader before it.
  [[nodiscard]] Duration absence_at_hang_up(const Write& write) const;
  // Returns the longest time from `begin` to `until` in which one outage delayed the write.
  // Outages that began after the client gave up do not count.
  [[nodiscard]] Duration longest_delay(const Write& write, Instant begin, Instant until) const;
  // Returns the reason why the write must not overtake another, or nullopt if it may.
  [[nodiscard]] std::optional<std::string> why_forbidden(const Write& write) const;

  World& world_;
  std::deque<Write> writes_;  // indexed by the number in the element
  std::set<Bytes> keys_;
  std::vector<Absence> absences_;
  std::vector<Leadership> leaderships_;
};

}  // namespace kvcluster::sim
