#include "replica/writes/data_quota.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "replica/disk_advice.hpp"

namespace kvcluster::replica {

namespace {

// Beyond the margin, clients still need sessions, scripts and pending pops to delete data. This
// covers about 10,000 of them. Writes that free nothing may use only a small part.
constexpr std::uint64_t kMaxOverdraftBytes = 1U << 20U;
constexpr std::uint64_t kIdleOverdraftDivisor = 32;

}  // namespace

void DataQuota::set_disk_space(const DiskSpace& disk) {
  disk_ = disk;
  refresh();
}

std::uint64_t DataQuota::max_data_bytes() const {
  const std::uint64_t bytes = agreed_.get().bytes;
  return bytes == AgreedQuota::kUnlimited ? 0 : bytes;
}

void DataQuota::refresh() {
  agreed_.refresh();
  // A reservation may lie beyond the log if its proposal failed or its entries were replaced.
  const Index applied = context_.state.applied();
  while (!reservations_.empty() &&
         std::min(reservations_.front().first, context_.core.last_index()) <= applied) {
    reserved_bytes_ -= reservations_.front().second;
    reservations_.pop_front();
  }

  if (context_.core.quorum_may_have_space()) {
    quorum_full_at_.reset();
  } else if (!quorum_full_at_) {
    quorum_full_at_ = data_bytes();
  }

  limit_ = {Cause::kDisk, disk_.limit_bytes, disk_.hard_limit_bytes};
  const auto lower_to = [this](Cause cause, std::uint64_t bytes, std::uint64_t margin_base) {
    if (bytes < limit_.bytes) limit_ = {cause, bytes, limit_.hard_bytes};
    limit_.hard_bytes =
        std::min(limit_.hard_bytes, margin_base + margin_base / kQuotaMarginDivisor);
  };
  if (const std::uint64_t bytes = max_data_bytes(); bytes != 0)
    lower_to(Cause::kSetting, bytes, bytes);
  if (quorum_full_at_) lower_to(Cause::kQuorum, 0, *quorum_full_at_);
  if (data_bytes() < limit_.bytes) lowest_bytes_ = UINT64_MAX;
}

void DataQuota::reserve(std::size_t entries, std::uint64_t bytes) {
  if (bytes == 0) return;
  reservations_.emplace_back(context_.core.last_index().plus(entries), bytes);
  reserved_bytes_ += bytes;
}

std::uint64_t DataQuota::limit_for(const kv::Evaluation& write, bool may_cross) const {
  if (!write.denies_oom) return limit_.hard_bytes;
  if (!may_cross || limit_.cause != Cause::kSetting) return limit_.bytes;
  return std::min(limit_.hard_bytes, limit_.bytes + limit_.bytes / kQuotaMarginDivisor / 2);
}

std::optional<kv::Reply> DataQuota::check(std::uint64_t size, const kv::Evaluation& write,
                                          bool is_direct) {
  if (write.request.size() > disk_.max_entry_bytes)
    return kv::Reply::error(kv::kOomPrefix + describe(Cause::kDisk, size, write.request.size()),
                            LimitKind::kDiskSpace);

  const auto added = static_cast<std::uint64_t>(std::max<std::int64_t>(write.growth, 0));
  if (size + added <= limit_for(write, is_direct && size < limit_.bytes)) {
    lowest_bytes_ = UINT64_MAX;
    return std::nullopt;
  }

  lowest_bytes_ = std::min(lowest_bytes_, size);
  const std::uint64_t overdraft = std::min(kMaxOverdraftBytes, disk_.max_entry_bytes) /
                                  (write.key_growth < 0 ? 1 : kIdleOverdraftDivisor);
  if (added == 0 || (write.key_growth <= 0 && size + added <= lowest_bytes_ + overdraft))
    return std::nullopt;
  return kv::Reply::error(
      kv::kOomPrefix + describe(limit_.cause, size, added),
      limit_.cause == Cause::kSetting ? LimitKind::kDataSize : LimitKind::kDiskSpace);
}

std::optional<std::string> DataQuota::error() const {
  if (data_bytes() < limit_.bytes) return std::nullopt;
  return describe(limit_.cause, data_bytes(), 0);
}

std::string DataQuota::describe(Cause cause, std::uint64_t size, std::uint64_t added) const {
  const std::uint64_t self = context_.options.raft.self.value();
  if (cause == Cause::kSetting) {
    return fmt::format(
        "the data {} {} bytes, and max-data-bytes is {}. Delete data (INFO persistence shows "
        "the size of each kind), or raise the limit with CONFIG SET maxmemory.",
        added == 0 ? "takes" : "would take", size + added, max_data_bytes());
  }
  if (cause == Cause::kQuorum) {
    return "disk full on too many nodes to form a quorum. KV.WHY on each follower says how much "
           "space must be free.";
  }
  const bool can_delete = deleting_keys_helps(context_.state.keyspace().sizes().keys,
                                              disk_.free_bytes, disk_.required_bytes);
  if (disk_.state.full) {
    return fmt::format("disk full on node {}: {} bytes are free, and {} must be free. {}.", self,
                       disk_.free_bytes, disk_.required_bytes,
                       can_delete ? "Delete keys or add disk space" : "Add disk space");
  }
  return fmt::format(
      "disk almost full on node {}: {} bytes are free. For a write of {} bytes, {} must be free, "
      "plus four times the write for each node on this disk. Write less at once, or add disk "
      "space.",
      self, disk_.free_bytes, added, disk_.required_bytes);
}

}  // namespace kvcluster::replica
