#include "kv/collection/pages.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <ranges>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/prefetch.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint64_t kNewestNumber = 0;
// In the place of a damaged one: a number that is used again could close a tree into a ring.
constexpr std::uint64_t kFarNumber = std::uint64_t{1} << (8 * Page::kNumberBytes - 1);
constexpr std::size_t kMostBranches = 4096;  // of which there are copies: 5 MiB
// Of the kept ways, in the search for one: many a key that is sought was not expected.
constexpr std::ptrdiff_t kMostPassedOver = 8;

// Made several times for each command, so without the heap or a loop.
class PageKey {
 public:
  explicit PageKey(std::uint64_t number) {
    const std::uint64_t reversed = std::byteswap(number);
    std::memcpy(bytes_.data(), &reversed, sizeof(reversed));
  }
  [[nodiscard]] BytesView view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::array<char, sizeof(std::uint64_t)> bytes_{};
};

}  // namespace

Bytes Pages::key_of(std::uint64_t number) { return Bytes(PageKey(number).view()); }

std::uint64_t Pages::number_in(BytesView key) { return big_endian(key); }

[[gnu::flatten]] Page Pages::get(std::uint64_t number) const {
  table_.meter().tick();
  const auto copy = branches_.find(number);
  return copy != branches_.end() ? copy->second.page : read(number);
}

Page Pages::read(std::uint64_t number) const {
  const auto stored = table_.get_noted(Space::kPage, PageKey(number).view());
  Page page(stored ? stored->value : BytesView());
  KV_CHECK(!page.bytes().empty() || table_.damaged(), "a collection has all of its pages");
  if (!page.is_leaf()) keep_copy(number, page);
  return page;
}

[[gnu::noinline]] void Pages::keep_copy(std::uint64_t number, const Page& page) const {
  if (branches_.size() >= kMostBranches) return;
  Copy& copy = branches_[number];
  if (!page.key(page.size() - 1).empty()) copy.memory = page.heads();
  copy.heads = static_cast<std::uint16_t>(copy.memory.size());
  const std::size_t bytes = page.bytes().size();
  copy.memory.resize(copy.heads + (bytes + sizeof(Page::Head) - 1) / sizeof(Page::Head));
  page.bytes().copy(copy.bytes(), bytes);
  copy.page = Page({copy.bytes(), bytes}, copy.heads > 0 ? copy.memory.data() : nullptr);
}

const Page* Pages::searchable(std::uint64_t number) const {
  const auto copy = branches_.find(number);
  return copy != branches_.end() && copy->second.heads > 0 ? &copy->second.page : nullptr;
}

// They are few, and likely in a processor cache.
bool Pages::pass_upper_branches(const Page* root, Expected& each) const {
  for (const Page* branch = root; branch != nullptr; branch = searchable(each.way.page)) {
    if (branch->level() == 1) return true;
    const auto child = branch->search(each.key.head);
    if (!child) return false;
    each.way.step(*branch, *child);
    if (branch->level() == 2) return true;
  }
  return false;
}

// Further down all take each step together, so that they wait for memory together.
[[gnu::flatten]] void Pages::prefetch(std::span<const Sought> keys) const {
  expected_.clear();
  expected_.reserve(keys.size());
  next_expected_ = 0;
  absl::InlinedVector<Expected*, Table::kPrefetchedKeys> going;
  const Page* root = nullptr;
  for (std::uint64_t last_root = 0; const Sought key : keys) {
    if (std::exchange(last_root, key.root) != key.root) root = searchable(key.root);
    Expected& each = expected_.emplace_back();
    each.key = key;
    each.way.page = key.root;
    if (!pass_upper_branches(root, each)) continue;
    prefetch_slot(branches_, each.way.page);
    going.push_back(&each);
  }
  for (Expected* const each : going) {
    each->branch = searchable(each->way.page);
    if (each->branch != nullptr) each->branch->prefetch_heads();
  }
  for (Expected* const each : going) {
    const auto child =
        each->branch != nullptr ? each->branch->search(each->key.head) : std::nullopt;
    each->is_kept = child.has_value();
    if (child) each->branch->prefetch_child(each->child = *child);
  }
  absl::InlinedVector<PageKey, Table::kPrefetchedKeys> leaves;
  for (Expected* const each : going) {
    if (!each->is_kept) continue;
    each->way.step(*each->branch, each->child);
    leaves.emplace_back(each->way.page);
  }
  absl::InlinedVector<BytesView, Table::kPrefetchedKeys> views;
  for (const PageKey& leaf : leaves) views.emplace_back(leaf.view());
  table_.prefetch(Space::kPage, views);
}

const Way* Pages::way_to(Sought key) const {
  const auto rest =
      std::span(expected_).subspan(next_expected_) | std::views::take(kMostPassedOver);
  const auto found = std::ranges::find(rest, key, &Expected::key);
  if (found == rest.end()) return nullptr;
  next_expected_ += static_cast<std::size_t>(found - rest.begin()) + 1;
  return found->is_kept ? &found->way : nullptr;
}

bool Pages::fetch(std::span<const std::uint64_t> numbers) const {
  const std::vector<PageKey> keys(numbers.begin(), numbers.end());
  std::vector<BytesView> views(keys.size());
  std::ranges::transform(keys, views.begin(), &PageKey::view);
  return table_.fetch(Space::kPage, views, 1);
}

void Pages::forget(std::uint64_t number) {
  branches_.erase(number);
  for (Expected& each : std::span(expected_).subspan(next_expected_)) {
    for (const Way::Step& step : each.way.path) each.is_kept &= step.page != number;
  }
}

std::uint64_t Pages::add(BytesView page) {
  const auto newest = table_.get(Space::kPage, key_of(kNewestNumber));
  const std::uint64_t without = !newest && table_.damaged() ? kFarNumber : 0;
  const std::uint64_t number = (newest ? Decoder(*newest).varint() : without) + 1;
  Bytes encoded;
  Encoder(encoded).varint(number);
  write(kNewestNumber, encoded);
  write(number, page);
  return number;
}

void Pages::write(std::uint64_t number, BytesView page) {
  changed_bytes_ += page.size();
  if (page.size() > Page::kFullBytes) long_bytes_ += page.size();
  put(number, page);
  const bool had_copy = branches_.contains(number);
  forget(number);
  // Now, while it is near: else the next way through it could not be gone beforehand.
  if (had_copy) keep_copy(number, Page(page));
}

void Pages::splice(std::uint64_t number, const Page& old, const Page::Splice& splice) {
  const std::size_t bytes = old.bytes_after(splice);
  const std::size_t old_bytes = old.bytes().size();
  const auto write_there = [&](char* page) { Page({page, old_bytes}).splice_to(page, splice); };
  const Table::Edit edit{.note = UnsettledRecords::kNoTerm,
                         .bytes = bytes,
                         .room = Page::kFullBytes,
                         .write = write_there};
  changed_bytes_ += bytes;
  if (!table_.edit(Space::kPage, PageKey(number).view(), edit)) {
    put(number, old.spliced(splice));
  }
}

void Pages::recount(std::uint64_t number, std::size_t child, std::int64_t more) {
  const auto found = branches_.find(number);
  if (found == branches_.end()) return recount_in_table(number, child, more);
  Copy& copy = found->second;
  copy.page.recount(copy.bytes(), child, more);
  changed_bytes_ += copy.page.bytes().size();
  if (copy.is_newer) return;
  put(number, copy.page.bytes());
  copy.is_newer = true;
  newer_.push_back(number);
}

void Pages::recount_in_table(std::uint64_t number, std::size_t child, std::int64_t more) {
  Bytes page(get(number).bytes());
  if (page.empty()) return;  // damaged
  Page(page).recount(page.data(), child, more);
  write(number, page);
}

void Pages::put(std::uint64_t number, BytesView page) {
  const PageKey key(number);
  const auto old = table_.get_noted(Space::kPage, key.view());
  if (!old || !UnsettledRecords::contains(*old)) {
    if (old) hash_.remove(Space::kPage, key.view(), *old);
    unsettled_.add(Space::kPage, key.view());
  }
  if (page.size() > 2 * Page::kFullBytes) unsettled_.weigh(Space::kPage, key.view(), page.size());
  table_.put_noted(Space::kPage, key.view(), page, UnsettledRecords::kNoTerm);
}

void Pages::erase(std::uint64_t number) {
  const PageKey key(number);
  if (const auto old = table_.get_noted(Space::kPage, key.view())) {  // else it is damaged
    hash_.remove(Space::kPage, key.view(), *old);
  }
  table_.erase(Space::kPage, key.view());
  forget(number);
}

void Pages::write_back() {
  for (const std::uint64_t number : newer_) {
    const auto found = branches_.find(number);
    if (found == branches_.end() || !std::exchange(found->second.is_newer, false)) continue;
    put(number, found->second.page.bytes());
  }
  newer_.clear();
  if (branches_.size() == kMostBranches) branches_.clear();  // the busy ones come back
}

BytesView Pages::newest(std::uint64_t number, BytesView stored) const {
  const auto copy = branches_.find(number);
  return copy != branches_.end() && copy->second.is_newer ? copy->second.page.bytes() : stored;
}

void Pages::restored() {
  next_expected_ = expected_.size();
  branches_.clear();
  newer_.clear();
}

}  // namespace kvcluster::kv
