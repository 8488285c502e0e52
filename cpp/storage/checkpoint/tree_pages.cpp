#include "storage/checkpoint/tree_pages.hpp"

#include <sys/resource.h>

#include <algorithm>
#include <utility>

namespace kvcluster::storage {
namespace {

// Enough reads to keep an SSD busy. More would only delay the reads of clients.
constexpr std::size_t kReadAheadPages = 128;
// A command runs again after each window, so its windows grow further.
constexpr std::size_t kMaxRequestedPages = 512;
// The leaves that an unread branch page is assumed to have. This is a low estimate.
constexpr std::size_t kAssumedFanOut = 32;
// Up to this size, checking all pages of a value costs little more than checking two.
constexpr std::size_t kSmallValuePages = 32;
constexpr std::size_t kMaxResidentValues = 4096;

// Returns 0 if the page looks wrong.
std::size_t count_nodes(BytesView page, std::size_t height) {
  if (page.empty() || height == 0 || height > lmdb::kMaxDepth) return 0;
  const lmdb::PageHeader header = lmdb::load_header(page);
  const bool is_valid = header.kind == (height == 1 ? lmdb::kLeaf : lmdb::kBranch) &&
                        header.lower >= lmdb::kPageHeaderBytes && header.lower <= page.size();
  return is_valid ? (header.lower - lmdb::kPageHeaderBytes) / 2 : 0;
}

std::uint64_t child_page(BytesView branch, std::size_t index) {
  return lmdb::load_node(branch, lmdb::node_offset(branch, index)).child;
}

// Returns the first node whose key is greater than `key`. The first node of a branch has no key.
std::size_t first_node_after(BytesView page, std::size_t height, BytesView key) {
  std::size_t low = height == 1 ? 0 : 1;
  for (std::size_t high = count_nodes(page, height); low < high && !key.empty();) {
    const std::size_t middle = (low + high) / 2;
    if (lmdb::key_at(page, lmdb::node_offset(page, middle)) <= key) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

}  // namespace

bool TreePages::request(BytesView key) {
  visit_key(tree_.root, tree_.depth, key, SIZE_MAX);
  if (missing_.empty()) return true;
  file_.request(take_missing());
  return false;
}

void TreePages::read_ahead_keys(std::span<const BytesView> keys) {
  if (!should_read_ahead()) return;
  is_cold_ = false;
  // Each iteration gets one level further. Adjacent leaves and overflow pages add two levels.
  for (std::size_t level = 0; level < tree_.depth + 2U; ++level) {
    for (const BytesView key : keys) visit_key(tree_.root, tree_.depth, key, kSmallValuePages);
    if (missing_.empty()) return;
    is_cold_ = true;
    const std::vector<BytesView> ranges = take_missing();
    for (const BytesView range : ranges) file_.read_ahead(range);
    for (const BytesView range : ranges) file_.load(range);
  }
}

std::size_t TreePages::request_after(BytesView key) {
  Window window;
  visit_after(tree_.root, tree_.depth, key, window);
  if (missing_.empty()) return std::max<std::size_t>(window.records, 1);
  window.pages = window.max_value_pages = std::min(scanned_pages_, kMaxRequestedPages);
  visit_after(tree_.root, tree_.depth, key, window);
  file_.request(take_missing());
  return 0;
}

void TreePages::on_seek(const TreeRecord& record) {
  if (page_of(record) == scan_page_) return;
  scan_page_ = page_of(record);
  scanned_pages_ = 1;
  if (std::exchange(is_cold_, false)) check_interval_pages_ = 1;
}

// This thread waits for the disk anyway, so it starts the reads itself. A long reader therefore
// never occupies the queue of MappedFile::request().
void TreePages::read_ahead_of_scan(const TreeRecord& record, bool was_requested) {
  const std::size_t count = 1 + (record.stored.size() >> std::countr_zero(file_.page_bytes()));
  scan_page_ = page_of(record);
  scanned_pages_ += count;
  if (was_requested) return;
  unchecked_pages_ += count;
  if (unchecked_pages_ < check_interval_pages_) return;
  unchecked_pages_ = 0;
  check_interval_pages_ = std::min(2 * check_interval_pages_, kReadAheadPages);
  if (!should_read_ahead()) return;
  const std::size_t size = std::min(scanned_pages_, kReadAheadPages);
  // Windows overlap, because the overflow pages of a leaf are known only after it has been read.
  check_interval_pages_ = (size + 1) / 2;
  Window window{.pages = size, .max_value_pages = size};
  visit_after(tree_.root, tree_.depth, record.key, window);
  is_cold_ = !missing_.empty();
  for (const BytesView range : take_missing()) file_.read_ahead(range);
}

// Asking about a page costs as much as scanning it, so it starts only after a wait for the disk.
bool TreePages::should_read_ahead() {
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  return std::exchange(major_faults_, usage.ru_majflt) != usage.ru_majflt || is_cold_;
}

TreePages::Outside TreePages::visit_key(std::uint64_t number, std::size_t height, BytesView key,
                                        std::size_t max_value_pages) {
  const BytesView page = pages(number, 1);
  const std::size_t count = visit_page(number) ? count_nodes(page, height) : 0;
  if (count == 0) return Outside::kNone;
  const std::size_t after = first_node_after(page, height, key);
  if (height == 1) {
    if (after > 0) {
      visit_value(overflow_pages(page, after - 1, max_value_pages));
      if (lmdb::key_at(page, lmdb::node_offset(page, after - 1)) == key) return Outside::kNone;
    }
    if (after == count) return Outside::kAfter;
    visit_value(overflow_pages(page, after, max_value_pages));
    return after == 0 ? Outside::kBefore : Outside::kNone;
  }
  const Outside outside = visit_key(child_page(page, after - 1), height - 1, key, max_value_pages);
  if (outside == Outside::kNone || after == (outside == Outside::kBefore ? 1 : count))
    return outside;
  // In the adjacent subtree, the same search ends at the nearest record.
  const std::size_t adjacent = outside == Outside::kBefore ? after - 2 : after;
  visit_key(child_page(page, adjacent), height - 1, key, max_value_pages);
  return Outside::kNone;
}

// `key` is empty except on the path to the cursor, whose pages have been read already.
void TreePages::visit_after(std::uint64_t number, std::size_t height, BytesView key,
                            Window& window) {
  const auto spend = [&](std::size_t cost) { window.pages -= std::min(window.pages, cost); };
  const auto is_done = [&] { return window.pages == 0 && window.records > 0; };
  const BytesView page = pages(number, 1);
  const std::size_t count = !key.empty() || visit(page) ? count_nodes(page, height) : 0;
  if (count == 0) {
    ++window.records;
    return spend(height == 1 ? 1 : kAssumedFanOut);
  }
  const std::size_t after = first_node_after(page, height, key);
  if (height > 1) {
    for (std::size_t i = after - 1; i < count && !is_done(); ++i) {
      visit_after(child_page(page, i), height - 1, std::exchange(key, {}), window);
    }
    return;
  }
  for (std::size_t i = after; i < count; ++i, ++window.records) {
    const BytesView value = overflow_pages(page, i, window.max_value_pages);
    if (value.empty()) continue;
    if (is_done()) return;
    visit_value(value);
    spend(value.size() / page.size());
  }
  if (key.empty()) spend(1);
}

// A system call costs as much as a whole lookup. Lookups share the upper levels, and the kernel
// evicts a page that was just used last, so its answer is reused for a moment.
bool TreePages::visit_page(std::uint64_t number) {
  constexpr auto kAnswerLifetime = std::chrono::milliseconds(10);
  const auto now = std::chrono::steady_clock::now();
  SeenPage& seen = seen_[number % seen_.size()];
  if (seen.number == number && now - seen.at < kAnswerLifetime) return true;
  if (!visit(pages(number, 1))) return false;
  seen = {number, now};
  return true;
}

// A large value is checked in full once, and then at both ends, so that STRLEN stays cheap.
void TreePages::visit_value(BytesView range) {
  const bool is_large = range.size() > kSmallValuePages * file_.page_bytes();
  const char* const end = range.data() + range.size();
  const bool is_known = is_large && resident_values_.erase(end) > 0 &&
                        file_.is_resident(range.substr(0, 1)) &&
                        file_.is_resident(range.substr(range.size() - 1));
  if (resident_values_.size() >= kMaxResidentValues) resident_values_.clear();
  if ((is_known || visit(range)) && is_large) resident_values_.insert(end);
}

bool TreePages::visit(BytesView range) {
  if (range.empty() || file_.is_resident(range)) return true;
  missing_.push_back(range);
  return false;
}

BytesView TreePages::pages(std::uint64_t first, std::uint64_t count) const {
  const std::size_t total = contents_.size() >> std::countr_zero(file_.page_bytes());
  if (first >= total || count > total - first) return {};
  return contents_.substr(first * file_.page_bytes(), count * file_.page_bytes());
}

BytesView TreePages::overflow_pages(BytesView leaf, std::size_t index, std::size_t limit) const {
  const std::size_t offset = lmdb::node_offset(leaf, index);
  const lmdb::Node node = lmdb::load_node(leaf, offset);
  const std::size_t value = offset + lmdb::kNodeHeaderBytes + node.key_bytes;
  if ((node.flags & lmdb::kBigData) == 0 || value + sizeof(std::uint64_t) > leaf.size()) return {};
  const std::size_t count = (lmdb::kPageHeaderBytes - 1 + node.value_bytes) / leaf.size() + 1;
  return pages(lmdb::load<std::uint64_t>(leaf, value), std::min(count, limit));
}

std::vector<BytesView> TreePages::take_missing() {
  std::ranges::sort(missing_, {}, [](BytesView range) { return range.data(); });
  std::vector<BytesView> merged;
  for (const BytesView range : missing_) {
    if (merged.empty() || merged.back().end() < range.begin()) merged.push_back(range);
    merged.back() = {merged.back().begin(), std::max(merged.back().end(), range.end())};
  }
  missing_.clear();
  return merged;
}

}  // namespace kvcluster::storage
