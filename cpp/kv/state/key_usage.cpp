#include "kv/state/key_usage.hpp"

#include <algorithm>

#include "base/codec.hpp"
#include "base/xxh3.hpp"

namespace kvcluster::kv {
namespace {

// If all other keys are in use, both slots of an unused key collide with a probability of 15 %.
constexpr std::uint64_t kSlotsPerKey = 4;
constexpr std::size_t kMinUsageSlots = (256U << 10U) / sizeof(std::uint32_t);
constexpr std::size_t kMaxUsageSlots = (32U << 20U) / sizeof(std::uint32_t);
// Counters saturate, so that a few very popular keys cannot cause the halving of all others.
constexpr std::uint32_t kMaxUseCount = 255;
// TinyLFU halves its counters after about ten uses per key. This is 8 to 16.
constexpr std::size_t kIncrementsPerSlot = 2;
// About twice the lookups that the reads of one event loop iteration can make.
constexpr std::size_t kMaxUsageReportBytes = 65'536 * sizeof(std::uint64_t);

}  // namespace

void KeyUsage::update(EvictionPolicy::Order order, Index applied, std::uint64_t keys) {
  if (std::exchange(order_, order) != order) slots_ = std::vector<std::uint32_t>();
  if (order != EvictionPolicy::Order::kLru && order != EvictionPolicy::Order::kLfu) return;

  if (slots_.empty()) slots_.resize(kMinUsageSlots);
  while (slots_.size() < kSlotsPerKey * keys && slots_.size() < kMaxUsageSlots) {
    // One more bit of the hash now selects the slot. With equal halves, no estimate changes.
    const std::size_t half = slots_.size();
    slots_.resize(2 * half);
    std::copy_n(slots_.data(), half, slots_.data() + half);
  }

  if (order != EvictionPolicy::Order::kLru) return;
  if (applied.value() - base_index_ > UINT32_MAX) {
    const std::uint64_t shift = applied.value() - base_index_ - UINT32_MAX / 2;
    for (std::uint32_t& slot : slots_)
      slot = slot > shift ? static_cast<std::uint32_t>(slot - shift) : 0;
    base_index_ += shift;
  }
  now_ = static_cast<std::uint32_t>(applied.value() - base_index_);
}

std::uint64_t KeyUsage::hash_of(Partition partition, BytesView key) {
  return xxh3_of_words({std::to_underlying(partition), xxh3(key)});
}

bool KeyUsage::record(std::uint64_t hash) {
  if (is_paused_) return false;
  const auto [first, second] = slots_of(hash);
  const std::uint32_t estimate = std::min(slots_[first], slots_[second]);
  if (order_ == EvictionPolicy::Order::kLru) {
    slots_[first] = slots_[second] = now_;
    return estimate != now_;
  }
  if (estimate == kMaxUseCount) return true;  // the leader may have halved its counter
  for (const std::size_t slot : {first, second})
    slots_[slot] = std::max(slots_[slot], estimate + 1);
  if (++increments_ >= kIncrementsPerSlot * slots_.size()) {
    increments_ = 0;
    for (std::uint32_t& slot : slots_) slot /= 2;
  }
  return true;
}

void KeyUsage::on_read(Partition partition, BytesView key) {
  if (slots_.empty()) return;
  const std::uint64_t hash = hash_of(partition, key);
  if (record(hash) && report_.size() < kMaxUsageReportBytes) Encoder(report_).u64(hash);
}

void KeyUsage::add_report(BytesView report) {
  if (slots_.empty()) return;
  Decoder in(report.substr(0, kMaxUsageReportBytes));
  while (in.remaining() >= sizeof(std::uint64_t)) record(in.u64());
}

KeyUsage::Rank KeyUsage::rank(Partition partition, BytesView key, std::uint64_t revision) const {
  if (slots_.empty()) return {revision, 0};
  const auto [first, second] = slots_of(hash_of(partition, key));
  const std::uint32_t estimate = std::min(slots_[first], slots_[second]);
  if (order_ == EvictionPolicy::Order::kLfu) return {estimate, revision};
  const std::uint64_t used_at = estimate == 0 ? 0 : base_index_ + estimate;
  return {std::max(revision, used_at), used_at};
}

}  // namespace kvcluster::kv
