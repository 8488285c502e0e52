#include "kv/collection/pages.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <ranges>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/long_work.hpp"
#include "kv/big_endian.hpp"
#include "kv/collection/page.hpp"

namespace kvcluster::kv {
namespace {

constexpr char kMark = '\xFF';
constexpr std::uint64_t kNewestNumber = 0;
constexpr std::size_t kMostBranches = 4096;  // of which there are copies: 4 MiB
constexpr std::size_t kPagesAtOnce = 32;     // that settle() prefetches
constexpr unsigned kReadsUntold = 256;

// Made several times for each command, so without the heap or a loop.
class PageKey {
 public:
  explicit PageKey(std::uint64_t number) {
    const std::uint64_t reversed = std::byteswap(number);
    std::memcpy(&bytes_[1], &reversed, sizeof(reversed));
  }
  [[nodiscard]] BytesView view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::array<char, 1 + sizeof(std::uint64_t)> bytes_{kMark};
};

}  // namespace

Bytes Pages::key_of(std::uint64_t number) { return Bytes(PageKey(number).view()); }

std::uint64_t Pages::number_in(BytesView key) { return big_endian(key.substr(1)); }

BytesView Pages::get(std::uint64_t number) const {
  if (++reads_ % kReadsUntold == 0) LongWork::goes_on();
  if (const auto copy = branches_.find(number); copy != branches_.end()) {
    return {copy->second.data(), copy->second.size()};
  }
  const BytesView page = table_.get(Space::kStream, PageKey(number).view()).value_or(BytesView());
  KV_CHECK(!page.empty() || table_.damaged(), "a collection has all of its pages");
  const bool has_room = page.size() <= Page::kFullBytes && branches_.size() < kMostBranches;
  if (has_room && !Page(page).is_leaf()) branches_.try_emplace(number, page.begin(), page.end());
  return page;
}

void Pages::prefetch(std::span<const std::uint64_t> numbers) const {
  const absl::InlinedVector<PageKey, kPagesAtOnce> keys(numbers.begin(), numbers.end());
  absl::InlinedVector<BytesView, kPagesAtOnce> views;
  for (const PageKey& key : keys) views.push_back(key.view());
  table_.prefetch(Space::kStream, views);
}

std::uint64_t Pages::add(BytesView page) {
  const auto newest = table_.get(Space::kStream, key_of(kNewestNumber));
  const std::uint64_t number = (newest ? Decoder(*newest).varint() : 0) + 1;
  Bytes encoded;
  Encoder(encoded).varint(number);
  write(kNewestNumber, encoded);
  write(number, page);
  return number;
}

void Pages::write(std::uint64_t number, BytesView page) {
  put(number, page);
  branches_.erase(number);
}

void Pages::recount(std::uint64_t number, std::size_t child, std::uint64_t items) {
  const auto copy = branches_.find(number);
  if (copy == branches_.end()) {
    Bytes page(get(number));
    Page::recount(page, child, items);
    return write(number, page);
  }
  Page::recount(copy->second, child, items);
  put(number, {copy->second.data(), copy->second.size()});
}

void Pages::put(std::uint64_t number, BytesView page) {
  const PageKey key(number);
  touch(number, key.view());
  changed_bytes_ += page.size();
  table_.put(Space::kStream, key.view(), page);
}

void Pages::erase(std::uint64_t number) {
  const Bytes key = key_of(number);
  if (unsettled_.erase(number) == 0) {
    unhash(key);
  } else if (records_) {
    journal_.emplace_back(number, false);
  }
  table_.erase(Space::kStream, key);
  branches_.erase(number);
}

void Pages::touch(std::uint64_t number, BytesView key) {
  if (!unsettled_.insert(number).second) return;
  if (records_) journal_.emplace_back(number, true);
  unhash(key);
}

void Pages::unhash(BytesView key) {
  const auto old = table_.get_noted(Space::kStream, key);
  if (!old) return;  // a new one
  if (old->note != nullptr) {
    hash_.remove(*old->note);
  } else {
    hash_.remove(Space::kStream, key, old->value);
  }
}

void Pages::settle() {
  // In any order: it is a sum.
  const std::vector<std::uint64_t> numbers(unsettled_.begin(), unsettled_.end());
  for (std::size_t at = 0; at < numbers.size(); ++at) {
    if (at % kPagesAtOnce == 0) {
      prefetch(std::span(numbers).subspan(at, std::min(kPagesAtOnce, numbers.size() - at)));
    }
    const PageKey key(numbers[at]);
    const auto page = table_.get(Space::kStream, key.view());
    if (!page) continue;  // damaged
    table_.note(Space::kStream, key.view(), hash_.add(Space::kStream, key.view(), *page));
  }
  unsettled_.clear();
  if (branches_.size() == kMostBranches) branches_.clear();  // the busy ones come back
}

void Pages::restored() {
  unsettled_.clear();
  branches_.clear();
}

void Pages::keep() {
  records_ = false;
  journal_.clear();
}

void Pages::undo() {
  branches_.clear();
  for (const auto& [number, came] : std::views::reverse(journal_)) {
    if (came) {
      unsettled_.erase(number);
    } else {
      unsettled_.insert(number);
    }
  }
  keep();
}

}  // namespace kvcluster::kv
