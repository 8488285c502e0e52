// The writes that have arrived, but are not routed yet. A follower routes them at once. On a
// leader, they stay here while the log batch is full, or while their records are read from the
// disk.
//
// Invariant: the writes of a connection are in order, and the sequencer has started each local one.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "replica/context/context.hpp"
#include "replica/routing/queued_write.hpp"

namespace kvcluster::replica {

class UnroutedWrites {
 public:
  explicit UnroutedWrites(const Context& context) : context_(context) {}

  void reserve(std::size_t count) { writes_.reserve(writes_.size() + count); }
  void add(QueuedWrite&& write) { writes_.push_back(std::move(write)); }
  // Adds writes that may have arrived before those that are here.
  void put_back(std::vector<QueuedWrite> writes);
  [[nodiscard]] std::vector<QueuedWrite> take_all() {
    cold_count_ = 0;
    return std::exchange(writes_, {});
  }
  // Visits the writes in order.
  void erase_if(auto predicate) { std::erase_if(writes_, predicate); }
  // Takes back the writes of `batch` that a leader cannot append in this iteration.
  // Requires: no write was added since take_all().
  void defer_from(std::vector<QueuedWrite>& batch);

  [[nodiscard]] const std::vector<QueuedWrite>& all() const { return writes_; }
  // Returns true if a write does not wait for the disk.
  [[nodiscard]] bool has_ready_write() const { return writes_.size() > cold_count_; }

 private:
  void defer_excess(std::vector<QueuedWrite>& batch);
  void defer_cold(std::vector<QueuedWrite>& batch);

  Context context_;
  std::vector<QueuedWrite> writes_;
  std::size_t cold_count_ = 0;  // the writes at the start of writes_ that wait for the disk
};

}  // namespace kvcluster::replica
