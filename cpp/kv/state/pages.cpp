#include "kv/state/pages.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/prefetch.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint64_t kPageCounter = 0;

}  // namespace

Page Pages::get(std::uint64_t number) const {
  const MeteredTable& table = records_.table();
  const std::uint64_t generation = scopes_ + table.writes();
  CachedPage& cached = cache_[number % cache_.size()];
  if (is_caching_ && cached.number == number && cached.generation == generation) {
    table.meter().tick();
    return Page(cached.bytes);
  }
  const auto stored = table.get(Space::kPage, big_endian_bytes(number));
  KV_CHECK(stored, "a referenced page must exist");
  // A binary search of the page would otherwise wait for one cache miss after another.
  prefetch_bytes(stored->data(), std::min(stored->size(), Page::kMaxBytes));
  // A long overflow page is not cached, so that every read of it counts toward the time limit.
  if (stored->size() <= Page::kMaxBytes) cached = {number, generation, *stored};
  return Page(*stored);
}

std::uint64_t Pages::add(BytesView page) {
  const auto highest = records_.table().get(Space::kPage, big_endian_bytes(kPageCounter));
  const std::uint64_t number = (highest ? Decoder(*highest).varint() : 0) + 1;
  Bytes encoded;
  Encoder(encoded).varint(number);
  write(kPageCounter, encoded);
  write(number, page);
  return number;
}

void Pages::write(std::uint64_t number, BytesView page) {
  records_.put(Space::kPage, big_endian_bytes(number), page);
}

void Pages::splice(std::uint64_t number, const Page& old, const Page::Splice& splice) {
  const auto update = [&](char* page) { Page({page, old.bytes().size()}).splice_to(page, splice); };
  records_.edit(Space::kPage, big_endian_bytes(number),
                {old.bytes(), old.spliced_size(splice), Page::kMaxBytes, update});
}

void Pages::adjust_count(std::uint64_t number, std::size_t child, std::int64_t delta) {
  const BytesView old = get(number).bytes();
  const auto update = [&](char* page) {
    Page({page, old.size()}).adjust_count(page, child, delta);
  };
  records_.edit(Space::kPage, big_endian_bytes(number), {old, old.size(), old.size(), update});
}

void Pages::erase(std::uint64_t number) { records_.erase(Space::kPage, big_endian_bytes(number)); }

}  // namespace kvcluster::kv
