// The newest write of each connection. A read that was asked after it must see it; one that was
// asked before it must not, and cannot be asked again once the write may be applied.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "replica/origin.hpp"

namespace kvcluster::replica {

class LastWrites {
 public:
  // What is older than `kept` may be forgotten: nobody waits any more.
  explicit LastWrites(Duration kept) : kept_(kept) {}

  // Appended by this node at `index` in `term`; without them: sent to the leader.
  void add(const Origin& origin, Term term = {}, Index index = {}) {
    Write& newest = newer_[key(origin)];
    newest = {std::max(newest.number, origin.number), term, index};
  }
  void connection_closed(std::uint64_t connection) {
    newer_.erase({kNoNode.value(), connection});
    older_.erase({kNoNode.value(), connection});
  }
  // Once a turn.
  void forget_old(Instant now) {
    if (now < next_turn_) return;
    older_ = std::exchange(newer_, {});
    next_turn_ = now + kept_;
  }

  // Where it stands, when this node appended it in `term`; else 0.
  [[nodiscard]] Index index(const Origin& origin, Term term) const {
    const Write* const write = find(origin);
    return write != nullptr && write->term == term ? write->index : Index{};
  }
  // This connection wrote after it asked `read`.
  [[nodiscard]] bool overtook(const Origin& read) const {
    const Write* const write = find(read);
    return write != nullptr && write->number > read.number;
  }

 private:
  using Key = std::pair<std::uint64_t, std::uint64_t>;  // node, connection
  struct Write {
    std::uint64_t number = 0;
    Term term;
    Index index;
  };

  [[nodiscard]] static Key key(const Origin& origin) {
    return {origin.node.value(), origin.connection};
  }
  [[nodiscard]] const Write* find(const Origin& origin) const {
    for (const auto* writes : {&newer_, &older_}) {
      const auto found = writes->find(key(origin));
      if (found != writes->end()) return &found->second;
    }
    return nullptr;
  }

  Duration kept_;
  Instant next_turn_{};
  // Looked up only, never walked.
  absl::flat_hash_map<Key, Write> newer_;
  absl::flat_hash_map<Key, Write> older_;
};

}  // namespace kvcluster::replica
