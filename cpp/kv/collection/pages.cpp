#include "kv/collection/pages.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint64_t kNewestNumber = 0;
// In the place of a damaged one: a number that is used again could close a tree into a ring.
constexpr std::uint64_t kFarNumber = std::uint64_t{1} << (8 * Page::kNumberBytes - 1);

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

Page Pages::get(std::uint64_t number) const {
  const auto stored = table_.get_noted(Space::kPage, PageKey(number).view());
  Page page(stored ? stored->value : BytesView());
  KV_CHECK(!page.bytes().empty() || table_.damaged(), "a collection has all of its pages");
  return page;
}

bool Pages::fetch(std::span<const std::uint64_t> numbers) const {
  const std::vector<PageKey> keys(numbers.begin(), numbers.end());
  std::vector<BytesView> views(keys.size());
  std::ranges::transform(keys, views.begin(), &PageKey::view);
  return table_.fetch(Space::kPage, views, 1);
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
  const Page old = get(number);
  const std::size_t bytes = old.bytes().size();
  if (bytes == 0) return;  // damaged
  const auto update = [&](char* page) { old.recount(page, child, more); };
  changed_bytes_ += bytes;
  if (table_.edit(Space::kPage, PageKey(number).view(),
                  {UnsettledRecords::kNoTerm, bytes, bytes, update}))
    return;
  Bytes copy(old.bytes());
  update(copy.data());
  put(number, copy);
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
}

}  // namespace kvcluster::kv
