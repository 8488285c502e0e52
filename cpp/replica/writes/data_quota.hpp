// Enforces the limit on the size of the data (kv::DataSizes). Only the leader checks writes.
//
// The limit is the lowest of max-data-bytes, what this node's disk can take, and the size at which
// a quorum's disks became full. A write is accepted if one of these holds:
//
//   - It does not grow the data, or the result is within the limit.
//   - Redis would accept it above maxmemory, and the result is within a margin of 10 %.
//   - It only grows sessions, scripts or pending pops, and a small overdraft covers that.
//
// A direct write skips the dry run that measures its growth, as long as the upper bound on that
// growth fits within the limit.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "kv/machine/evaluation.hpp"
#include "replica/context/context.hpp"
#include "replica/disk_space.hpp"
#include "replica/writes/agreed_quota.hpp"

namespace kvcluster::replica {

class DataQuota {
 public:
  explicit DataQuota(const Context& context) : context_(context) {}

  void set_disk_space(const DiskSpace& disk);
  // Accounts for applied entries, changed settings and the followers' disks.
  void refresh();

  // The quota that this node enforces, or 0 if there is none.
  [[nodiscard]] std::uint64_t max_data_bytes() const;
  [[nodiscard]] kv::EvictionPolicy eviction_policy() const { return agreed_.get().policy; }
  [[nodiscard]] std::uint64_t max_entry_bytes() const { return disk_.max_entry_bytes; }
  [[nodiscard]] std::uint64_t data_bytes() const {
    return context_.state.keyspace().sizes().total();
  }
  // Returns true if no disk would refuse an entry of `entry_bytes` that leads to data of `size`.
  [[nodiscard]] bool fits_on_disks(std::uint64_t size, std::size_t entry_bytes) const {
    return size <= disk_.limit_bytes && entry_bytes <= disk_.max_entry_bytes && !quorum_full_at_;
  }
  // An upper bound on the size of the data once the whole log is applied.
  [[nodiscard]] std::uint64_t projected_bytes() const { return data_bytes() + reserved_bytes_; }
  // Returns true if data of `size` bytes can take a direct write without a dry run.
  [[nodiscard]] bool fits(std::uint64_t size, std::uint64_t max_growth) const {
    return max_growth == 0 || size + max_growth <= limit_.bytes;
  }
  // Records that the next `entries` entries of the log add up to `bytes`.
  void reserve(std::size_t entries, std::uint64_t bytes);

  // Returns the size that the data may have after `write`. One direct write may cross the quota by
  // half the margin. Otherwise the data would never reach the quota, and the node would not report
  // it.
  [[nodiscard]] std::uint64_t limit_for(const kv::Evaluation& write, bool may_cross) const;
  // Returns the error for a write that was evaluated on data of `size` bytes, or nullopt if the
  // write is accepted.
  [[nodiscard]] std::optional<kv::Reply> check(std::uint64_t size, const kv::Evaluation& write,
                                               bool is_direct);
  // Returns the error for writes that grow the data, if the data has reached the limit.
  [[nodiscard]] std::optional<std::string> error() const;

 private:
  enum class Cause : std::uint8_t { kSetting, kDisk, kQuorum };
  struct Limit {
    Cause cause = Cause::kDisk;
    std::uint64_t bytes = UINT64_MAX;
    std::uint64_t hard_bytes = UINT64_MAX;  // with the margin
  };

  [[nodiscard]] std::string describe(Cause cause, std::uint64_t size, std::uint64_t added) const;

  Context context_;
  AgreedQuota agreed_{context_};
  DiskSpace disk_;
  Limit limit_;
  std::optional<std::uint64_t> quorum_full_at_;               // the size of the data at that time
  std::deque<std::pair<Index, std::uint64_t>> reservations_;  // by the index of their last entry
  std::uint64_t reserved_bytes_ = 0;
  // The lowest size since the data passed the margin. The overdraft is counted from here.
  std::uint64_t lowest_bytes_ = UINT64_MAX;
};

}  // namespace kvcluster::replica
