#include "kv/collection/pages.hpp"

#include <array>
#include <bit>
#include <cstring>
#include <utility>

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
  if (const auto copy = branches_.find(number); copy != branches_.end()) return copy->second.view();
  const BytesView page = table_.get(Space::kStream, PageKey(number).view()).value_or(BytesView());
  KV_CHECK(!page.empty() || table_.damaged(), "a collection has all of its pages");
  const bool has_room = page.size() <= Page::kFullBytes && branches_.size() < kMostBranches;
  if (has_room && !Page(page).is_leaf()) branches_[number].bytes.assign(page.begin(), page.end());
  return page;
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
  changed_bytes_ += page.size();
  put(number, page);
  branches_.erase(number);
}

void Pages::recount(std::uint64_t number, std::size_t child, std::uint64_t items) {
  const auto found = branches_.find(number);
  if (found == branches_.end()) {
    Bytes page(get(number));
    Page::recount(page, child, items);
    return write(number, page);
  }
  Copy& copy = found->second;
  Page::recount(copy.bytes, child, items);
  changed_bytes_ += copy.bytes.size();
  if (copy.is_newer) return;
  put(number, copy.view());
  if (table_.can_undo()) return;
  copy.is_newer = true;
  newer_.push_back(number);
}

void Pages::put(std::uint64_t number, BytesView page) {
  const PageKey key(number);
  const auto old = table_.get_noted(Space::kStream, key.view());
  if (!old || !UnsettledRecords::contains(*old)) {
    if (old) hash_.remove(Space::kStream, key.view(), *old);
    unsettled_.add(Space::kStream, key.view());
  }
  if (page.size() > 2 * Page::kFullBytes) unsettled_.weigh(Space::kStream, key.view(), page.size());
  table_.put_noted(Space::kStream, key.view(), page, UnsettledRecords::kNoTerm);
}

void Pages::erase(std::uint64_t number) {
  const PageKey key(number);
  if (const auto old = table_.get_noted(Space::kStream, key.view())) {  // else it is damaged
    hash_.remove(Space::kStream, key.view(), *old);
  }
  table_.erase(Space::kStream, key.view());
  branches_.erase(number);
}

void Pages::write_back() {
  for (const std::uint64_t number : newer_) {
    const auto found = branches_.find(number);
    if (found == branches_.end() || !std::exchange(found->second.is_newer, false)) continue;
    put(number, found->second.view());
  }
  newer_.clear();
  if (branches_.size() == kMostBranches) branches_.clear();  // the busy ones come back
}

void Pages::restored() {
  branches_.clear();
  newer_.clear();
}

}  // namespace kvcluster::kv
