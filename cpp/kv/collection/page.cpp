#include "kv/collection/page.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {
namespace {

constexpr unsigned kWidePage = 0x80;

char* put_bytes(char* to, BytesView bytes) { return to + bytes.copy(to, bytes.size()); }

template <typename Number>
char* put_number(char* to, std::size_t value) {
  const auto number = static_cast<Number>(value);
  std::memcpy(to, &number, sizeof(number));
  return to + sizeof(number);
}

// Most keys of a page differ within a few bytes, sooner than memcmp is called.
int order_of(BytesView one, BytesView other) {
  constexpr std::size_t kFewBytes = 6;
  const std::size_t few = std::min({one.size(), other.size(), kFewBytes});
  for (std::size_t at = 0; at < few; ++at) {
    const int order = static_cast<unsigned char>(one[at]) - static_cast<unsigned char>(other[at]);
    if (order != 0) return order;
  }
  return one.compare(other);
}

}  // namespace

Page::Page(BytesView bytes) : bytes_(bytes) {
  if (bytes.empty()) return;
  KV_CHECK(bytes.size() >= kHeadBytes, "a stored page is damaged");
  const auto first = load<std::uint8_t>(bytes.data());
  level_ = first & ~kWidePage;
  is_wide_ = (first & kWidePage) != 0;
  size_ = load<std::uint16_t>(bytes.data() + 1);
  const std::size_t before_entries = kHeadBytes + size_ * (is_wide_ ? 4 : 2);
  KV_CHECK(before_entries <= bytes.size(), "a stored page is damaged");
  entries_ = bytes.substr(before_entries);
}

Item Page::item(std::size_t at) const {
  const BytesView stored = entry(at);
  const auto length = load<std::uint8_t>(stored.data());
  if (length < 0x80U && length < stored.size()) {  // nearly always
    return {.key = stored.substr(1, length), .value = stored.substr(1 + length)};
  }
  Decoder in(stored);
  const BytesView key = in.bytes();
  KV_CHECK(in.ok(), "a stored page is damaged");
  return {.key = key, .value = in.raw(in.remaining())};
}

std::uint64_t Page::items(std::size_t first, std::size_t end) const {
  if (is_leaf()) return end - first;
  std::uint64_t sum = 0;
  for (std::size_t at = first; at < end; ++at) sum += items_below(at);
  return sum;
}

std::size_t Page::search(BytesView wanted) const {
  // A leaf is seldom in a processor cache: its lines come together, not one with each probe.
  constexpr std::size_t kLine = 64;
  constexpr std::size_t kMostLines = 16;
  const std::size_t fetched = is_leaf() ? std::min(bytes_.size(), kMostLines * kLine) : 0;
  for (std::size_t at = kLine; at < fetched; at += kLine) __builtin_prefetch(bytes_.data() + at);
  std::size_t low = is_leaf() ? 0 : 1;
  for (std::size_t high = size_; low < high;) {
    const std::size_t middle = (low + high) / 2;
    const int order = order_of(key(middle), wanted);
    if (order < 0 || (order == 0 && !is_leaf())) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return is_leaf() ? low : low - 1;
}

template <typename End>
Bytes Page::spliced(std::size_t first, std::size_t end, std::span<const BytesView> fresh,
                    std::size_t entry_bytes) const {
  const Page old = *this;  // the compiler keeps a copy in registers while bytes are written
  const std::size_t count = size_ - (end - first) + fresh.size();
  Bytes page(kHeadBytes + count * sizeof(End) + entry_bytes, '\0');
  char* to = put_number<std::uint8_t>(page.data(), level_ | (sizeof(End) > 2 ? kWidePage : 0));
  to = put_number<std::uint16_t>(to, count);
  for (std::size_t at = 1; at <= first; ++at) to = put_number<End>(to, old.begin_of(at));
  std::size_t offset = begin_of(first);
  for (const BytesView each : fresh) to = put_number<End>(to, offset += each.size());
  const std::size_t rest = begin_of(end);
  for (std::size_t at = end + 1; at <= old.size_; ++at)
    to = put_number<End>(to, old.begin_of(at) - rest + offset);
  to = put_bytes(to, entries_.substr(0, begin_of(first)));
  for (const BytesView each : fresh) to = put_bytes(to, each);
  put_bytes(to, entries_.substr(rest));
  return page;
}

Bytes Page::spliced(std::size_t first, std::size_t end, std::span<const BytesView> fresh) const {
  KV_CHECK(first <= end && end <= size_, "the entries to replace are in the page");
  std::size_t bytes =
      entries_.substr(0, begin_of(first)).size() + entries_.substr(begin_of(end)).size();
  for (const BytesView each : fresh) bytes += each.size();
  return bytes <= UINT16_MAX ? spliced<std::uint16_t>(first, end, fresh, bytes)
                             : spliced<std::uint32_t>(first, end, fresh, bytes);
}

Bytes Page::recounted(std::size_t at, std::uint64_t items) const {
  Bytes page(bytes_);
  std::memcpy(page.data() + (child_at(at) - bytes_.data()) + kNumberBytes, &items, kCountBytes);
  return page;
}

Bytes Page::of(unsigned level, std::span<const BytesView> entries) {
  Page empty;
  empty.level_ = level;
  return empty.spliced(0, 0, entries);
}

Bytes item_entry(const Item& item) {
  Bytes entry;
  entry.reserve(encoded_bytes(item));
  Encoder encoder(entry);
  encoder.bytes(item.key);
  encoder.raw(item.value);
  return entry;
}

Bytes child_entry(std::uint64_t page, std::uint64_t items, BytesView key) {
  Bytes entry(Page::kNumberBytes + Page::kCountBytes, '\0');
  std::memcpy(entry.data(), &page, Page::kNumberBytes);
  std::memcpy(entry.data() + Page::kNumberBytes, &items, Page::kCountBytes);
  return entry.append(key);
}

std::size_t encoded_bytes(const Item& item) {
  std::size_t bytes = sizeof(std::uint16_t) + 1 + item.key.size() + item.value.size();
  for (std::size_t size = item.key.size(); size >= 0x80; size >>= 7U) ++bytes;
  return bytes;
}

BytesView shortest_between(BytesView before, BytesView key) {
  const auto common = std::ranges::mismatch(before, key).in2 - key.begin();
  return key.substr(0, static_cast<std::size_t>(common) + 1);
}

}  // namespace kvcluster::kv
