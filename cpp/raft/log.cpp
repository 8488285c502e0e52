#include "raft/log.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::raft {
namespace {

constexpr std::size_t kReleasedAtATime = 512;  // some ten microseconds

}  // namespace

Log::Log(EntryId base, const std::vector<Entry>& entries) : base_(base) {
  for (const Entry& entry : entries) append(entry);
}

EntryId Log::last() const {
  if (slots_.size() > dropped_) return {runs_.back().first.term, last_index()};
  return mutated(Mutant::kTermZeroAfterCompaction) ? EntryId{Term(0), base_.index} : base_;
}

std::deque<Log::Slot>::const_iterator Log::after(Index index) const {
  KV_CHECK(index >= base_.index && index <= last_index(), "only entries held can be read");
  return held() + static_cast<std::ptrdiff_t>(index.value() - base_.index.value());
}

std::optional<Term> Log::term_at(Index index) const {
  if (index == base_.index) return base_.term;
  if (index < base_.index || index > last_index()) return std::nullopt;
  return run_of(index)->first.term;
}

std::deque<Log::Run>::const_iterator Log::run_of(Index index) const {
  KV_CHECK(index > base_.index && index <= last_index(), "only entries held can be read");
  // Nearly always it is among the newest.
  std::ptrdiff_t back = 1;
  const std::ptrdiff_t all = std::ssize(runs_);
  while (back < all && runs_.end()[-back].first.index > index) back = std::min(2 * back, all);
  const auto first_index = [](const Run& run) { return run.first.index; };
  return std::prev(
      std::ranges::upper_bound(runs_.end() - back, runs_.end(), index, {}, first_index));
}

Entry Log::at(Index index) const {
  const Run& run = *run_of(index);
  const std::size_t size = bytes_between(index.prev(), index) - kEntryOverheadBytes;
  return {run.first.term, index, run.kind, Slice(run.buffer, {after(index.prev())->payload, size})};
}

std::optional<EntryId> Log::largest_at_most(EntryId limit) const {
  if (limit.index < base_.index || limit.term < base_.term) return std::nullopt;
  // Terms never go down along a log, so a binary search finds the border.
  const auto above = std::ranges::upper_bound(runs_, limit.term, {},
                                              [](const Run& run) { return run.first.term; });
  const Index border = above == runs_.end() ? last_index() : above->first.index.prev();
  const Index index = std::min(limit.index, border);
  return EntryId{*term_at(index), index};
}

std::uint64_t Log::bytes_through(Index index) const {
  return index == base_.index ? base_bytes_through_ : std::prev(after(index))->bytes_through;
}

std::size_t Log::bytes_between(Index after, Index last) const {
  return static_cast<std::size_t>(bytes_through(last) - bytes_through(after));
}

Index Log::last_within(Index first, std::size_t max_bytes) const {
  const std::uint64_t limit = bytes_through(first.prev()) + max_bytes;
  const auto above = std::upper_bound(
      after(first), slots_.end(), limit,
      [](std::uint64_t bytes, const Slot& candidate) { return bytes < candidate.bytes_through; });
  return base_.index.plus(static_cast<std::uint64_t>(above - held()));
}

Index Log::last_before(std::size_t max_bytes, Index last) const {
  const std::uint64_t through = bytes_through(last);
  const std::uint64_t least = through - std::min<std::uint64_t>(through, max_bytes);
  if (base_bytes_through_ >= least) return base_.index;
  const auto found = std::lower_bound(
      held(), after(last), least,
      [](const Slot& candidate, std::uint64_t bytes) { return candidate.bytes_through < bytes; });
  return base_.index.plus(static_cast<std::uint64_t>(found - held()) + 1);
}

void Log::copy(Index first, Index last, std::vector<Entry>& out) const {
  if (last < first) return;
  out.reserve(out.size() + static_cast<std::size_t>(last.value() - first.value()) + 1);
  KV_CHECK(last <= last_index(), "only entries held can be read");
  auto run = run_of(first);
  auto slot = after(first.prev());
  std::uint64_t before = bytes_through(first.prev());
  for (Index index = first; index <= last; index = index.next(), ++slot) {
    if (const auto next = std::next(run); next != runs_.end() && next->first.index == index) ++run;
    const std::size_t size =
        slot->bytes_through - std::exchange(before, slot->bytes_through) - kEntryOverheadBytes;
    out.emplace_back(run->first.term, index, run->kind, Slice(run->buffer, {slot->payload, size}));
  }
}

void Log::append(const Entry& entry) {
  const EntryId before = last();
  KV_CHECK(entry.index == before.index.next(), "a log has no gaps");
  KV_CHECK(entry.term >= before.term, "terms never go down along a log");
  const bool goes_on = !runs_.empty() && runs_.back().first.term == entry.term &&
                       runs_.back().kind == entry.kind &&
                       runs_.back().buffer == entry.payload.owner();
  if (!goes_on) runs_.push_back({entry.id(), entry.kind, entry.payload.owner()});
  const std::uint64_t bytes = slots_.empty() ? base_bytes_through_ : slots_.back().bytes_through;
  slots_.push_back(
      {entry.payload.view().data(), bytes + entry.payload.size() + kEntryOverheadBytes});
}

void Log::truncate(Index from) {
  KV_CHECK(from > base_.index, "a compacted entry is never truncated");
  if (from > last_index()) return;
  slots_.erase(after(from.prev()), slots_.end());
  while (!runs_.empty() && runs_.back().first.index >= from) runs_.pop_back();
}

void Log::compact(Index index) {
  const EntryId base{*term_at(index), index};
  const std::uint64_t through = bytes_through(index);
  dropped_ = static_cast<std::size_t>(after(index) - slots_.begin());
  base_ = base;
  base_bytes_through_ = through;
}

void Log::release_some() {
  const std::size_t count = std::min(dropped_, std::max(kReleasedAtATime, dropped_ / 256));
  slots_.erase(slots_.begin(), slots_.begin() + static_cast<std::ptrdiff_t>(count));
  dropped_ -= count;
  if (count == 0) return;
  if (slots_.empty()) runs_.clear();
  const Index first = Index(base_.index.value() - dropped_ + 1);
  while (runs_.size() > 1 && runs_[1].first.index <= first) runs_.pop_front();
}

void Log::reset(EntryId base) {
  slots_.clear();
  runs_.clear();
  dropped_ = 0;
  base_ = base;
}

}  // namespace kvcluster::raft
