#include "kv/collection/page.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {
namespace {

char* put_bytes(char* to, BytesView bytes) { return to + bytes.copy(to, bytes.size()); }

template <typename Number>
char* put_number(char* to, std::size_t value) {
  const auto number = static_cast<Number>(value);
  std::memcpy(to, &number, sizeof(number));
  return to + sizeof(number);
}

// The first 8 bytes of a key, with zeros behind a shorter one: a smaller number is a smaller key.
// Bytes up to `end` can be read, also behind the key.
inline std::uint64_t head_of(BytesView key, const char* end) {
  std::uint64_t head = 0;
  if (end - key.data() >= std::ptrdiff_t{sizeof(head)}) [[likely]] {
    std::memcpy(&head, key.data(), sizeof(head));
  } else {
    key.copy(reinterpret_cast<char*>(&head), sizeof(head));
  }
  const std::size_t half_of_bits = 4 * std::min(key.size(), sizeof(head));  // no shift is by 64
  return std::byteswap(head) & ~(~std::uint64_t{0} >> half_of_bits >> half_of_bits);
}

}  // namespace

Item Page::long_item(BytesView stored) {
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
  // The pages above the leaves are seldom in a processor cache: their lines come together, not one
  // with each probe. The table has brought those of a leaf.
  constexpr std::size_t kLine = 64;
  const std::size_t fetched = level_ == 1 ? std::min(bytes_.size(), kFullBytes) : 0;
  for (std::size_t at = kLine; at < fetched; at += kLine) __builtin_prefetch(bytes_.data() + at);
  const std::uint64_t wanted_head = head_of(wanted, wanted.data() + wanted.size());
  const auto is_before = [&](std::size_t at) {
    const BytesView here = key(at);
    const std::uint64_t head = head_of(here, bytes_.data() + bytes_.size());
    if (head == wanted_head) [[unlikely]] {
      return is_leaf() ? here < wanted : here <= wanted;
    }
    return head < wanted_head;
  };
  // Without a branch on what is found: the processor would guess wrong at every second step.
  std::size_t low = is_leaf() ? 0 : 1;
  std::size_t left = size_ - std::min(low, size_);
  for (; left > 1; left -= left / 2) low += left / 2 * std::size_t{is_before(low + left / 2)};
  if (left == 1) low += std::size_t{is_before(low)};
  return is_leaf() ? low : low - 1;
}

template <typename End>
Bytes Page::spliced(std::size_t first, std::size_t end, std::span<const BytesView> fresh,
                    std::size_t entry_bytes) const {
  const Page old = *this;  // the compiler keeps a copy in registers while bytes are written
  const std::size_t count = size_ - (end - first) + fresh.size();
  const std::size_t bytes = kHeadBytes + count * sizeof(End) + entry_bytes;
  Bytes page;
  page.resize_and_overwrite(bytes, [&](char* to, std::size_t /*room*/) {
    to = put_number<std::uint8_t>(to, level_ | (sizeof(End) > 2 ? kWidePage : 0));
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
    return bytes;
  });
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

void Page::recount(std::span<char> page, std::size_t at, std::uint64_t items) {
  const auto child = Page({page.data(), page.size()}).child_at(at) - page.data();
  std::memcpy(page.data() + child + kNumberBytes, &items, kCountBytes);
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
