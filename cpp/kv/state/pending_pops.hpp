// The pops whose replies may not have reached their clients (commands/queue/redelivery.hpp).
//
// Space::kPendingPop: u64 owner | u64 index -> u8 database | request. Both numbers are big-endian.
// The owner is the client's node, the index is that of the pop, and the request undoes the pop.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/database.hpp"
#include "kv/state/hashed_table.hpp"

namespace kvcluster::kv {

class PendingPops {
 public:
  using Counts = absl::btree_map<NodeId, std::uint64_t>;

  explicit PendingPops(HashedTable& records) : records_(records) {}
  // Forks `base` for a dry run (trial execution of a write).
  PendingPops(const PendingPops& base, HashedTable& records)
      : records_(records), counts_(base.counts_) {}

  void add(NodeId owner, Index index, Database database, BytesView push);
  // Erases a pop and returns the request that undoes it, or nullopt if the pop is not pending.
  [[nodiscard]] std::optional<Bytes> take(NodeId owner, Index index);
  // Returns kNoNode if the pop is not pending.
  [[nodiscard]] NodeId owner_of(Index index) const;
  // Erases the pops of one database, or those of all.
  void discard(std::optional<Database> database);
  // Visits the owner's pops from index `from` on, in order, while `visitor` returns true.
  void scan(NodeId owner, Index from, absl::FunctionRef<bool(Index, BytesView push)> visitor) const;

  // The number of pops of each owner that has any.
  [[nodiscard]] const Counts& counts() const { return counts_; }
  // The number of pops that this process has undone for redelivery. It is not replicated.
  [[nodiscard]] std::uint64_t returned() const { return returned_; }
  void on_returned(Index index) {
    ++returned_;
    newly_returned_.push_back(index);
  }
  // The pops that were undone since the last call.
  [[nodiscard]] std::vector<Index> take_returned() { return std::exchange(newly_returned_, {}); }

  // Called after the table was replaced or cleared.
  void reload();

 private:
  HashedTable& records_;
  Counts counts_;
  std::uint64_t returned_ = 0;
  std::vector<Index> newly_returned_;
};

}  // namespace kvcluster::kv
