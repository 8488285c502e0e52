// Of some kind of commands, the newest of each connection. What was asked after it must see it;
// what was asked before it must come before it, and so cannot be asked again once it may be
// executed.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "replica/origin.hpp"

namespace kvcluster::replica {

class LastCommands {
 public:
  // What is older than `kept` may be forgotten: nobody waits any more.
  explicit LastCommands(Duration kept) : kept_(kept) {}

  // Appended by this node at `index` in `term`; without them: sent to the leader.
  void add(const Origin& origin, Term term = {}, Index index = {}) {
    const auto [at, is_first] = newer_.try_emplace(origin.connection_key());
    Command& newest = at->second;
    if (is_first && older_.contains(at->first)) newest = older_.at(at->first);
    newest = {std::max(newest.number, origin.number), term, index};
  }
  void connection_closed(std::uint64_t connection) {
    newer_.erase({kNoNode.value(), connection});
    older_.erase({kNoNode.value(), connection});
  }
  // Once a turn, when what waited for too long has been given up. A write in the log stays until it
  // is committed: the node that sent it may be more patient than this one.
  void forget_old(Instant now, Index committed = {}) {
    if (now < next_turn_) return;
    for (const auto& each : older_) {
      if (each.second.index > committed) newer_.insert(each);
    }
    older_ = std::exchange(newer_, {});
    next_turn_ = now + kept_;
  }

  // Where it stands, when this node appended it in `term`; else 0.
  [[nodiscard]] Index index(const Origin& origin, Term term) const {
    const Command* const last = find(origin);
    return last != nullptr && last->term == term ? last->index : Index{};
  }
  // Its connection's newest was asked after `earlier`.
  [[nodiscard]] bool overtook(const Origin& earlier) const {
    const Command* const last = find(earlier);
    return last != nullptr && last->number > earlier.number;
  }

 private:
  struct Command {
    std::uint64_t number = 0;
    Term term;
    Index index;
  };

  [[nodiscard]] const Command* find(const Origin& origin) const {
    for (const auto* commands : {&newer_, &older_}) {
      const auto found = commands->find(origin.connection_key());
      if (found != commands->end()) return &found->second;
    }
    return nullptr;
  }

  Duration kept_;
  Instant next_turn_{};
  // Their order decides nothing.
  absl::flat_hash_map<Origin::ConnectionKey, Command> newer_;
  absl::flat_hash_map<Origin::ConnectionKey, Command> older_;
};

}  // namespace kvcluster::replica
