#include "kv/state/old_versions.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <tuple>

namespace kvcluster::kv {
namespace {

// A version is encoded as this header, the key and the value.
struct VersionHeader {
  Index replaced_at;
  std::uint32_t value_bytes;
  std::uint16_t key_bytes;
  Space space;
  bool exists;
};

// A pointer in a B-tree node that is half full.
constexpr std::size_t kIndexBytesPerVersion = 2 * sizeof(const char*);
// Finding an entry takes a pass over one chunk.
constexpr std::size_t kVersionChunkBytes = 32U << 10U;

OldVersions::Version decode_version(const char* encoded) {
  VersionHeader header{};
  std::memcpy(&header, encoded, sizeof(header));
  const BytesView key(encoded + sizeof(header), header.key_bytes);
  const BytesView value(key.end(), header.value_bytes);
  return {header.space, key, header.replaced_at,
          header.exists ? std::optional(value) : std::nullopt};
}

auto version_order(const OldVersions::Version& version) {
  return std::tuple(version.space, version.key, version.replaced_at);
}
auto version_order(const char* encoded) { return version_order(decode_version(encoded)); }

}  // namespace

bool OldVersions::Order::operator()(const auto& a, const auto& b) const {
  return version_order(a) < version_order(b);
}

void OldVersions::begin_entry(Index index, bool is_proxied) {
  current_ = index;
  if (!is_proxied) return;
  if (!is_recording()) dropped_through_ = index.prev();
  last_proxied_ = index;
}

void OldVersions::add(Space space, BytesView key, std::optional<BytesView> value) {
  const BytesView stored = value.value_or("");
  const std::size_t size = sizeof(VersionHeader) + key.size() + stored.size();
  if (size > max_bytes_) return clear();
  if (chunks_.empty() ||
      chunks_.back().versions.capacity() - chunks_.back().versions.size() < size) {
    Chunk& added = chunks_.emplace_back();
    added.versions.reserve(std::max(size, std::min(kVersionChunkBytes, max_bytes_ / 8)));
    bytes_ += added.bytes = added.versions.capacity();
  }
  const VersionHeader header{current_, static_cast<std::uint32_t>(stored.size()),
                             static_cast<std::uint16_t>(key.size()), space, value.has_value()};
  Chunk& chunk = chunks_.back();
  const std::size_t begin = chunk.versions.size();
  chunk.versions.resize_and_overwrite(begin + size, [&](char* data, std::size_t /*capacity*/) {
    std::memcpy(data + begin, &header, sizeof(header));
    key.copy(data + begin + sizeof(header), key.size());
    stored.copy(data + begin + size - stored.size(), stored.size());
    return begin + size;
  });
  chunk.last = current_;
  chunk.bytes += kIndexBytesPerVersion;
  bytes_ += kIndexBytesPerVersion;
  while (bytes_ > max_bytes_) drop_oldest_chunk();
}

void OldVersions::drop_oldest_chunk() {
  dropped_through_ = chunks_.front().last;
  if (!is_recording()) return clear();
  if (indexed_from_ <= dropped_through_ && !index_.empty()) {
    for_each(indexed_from_, dropped_through_.next(),
             [this](const char* version) { index_.erase(version); });
    indexed_from_ = dropped_through_.next();
  }
  bytes_ -= chunks_.front().bytes;
  chunks_.pop_front();
}

void OldVersions::clear(Index index) {
  index_.clear();
  chunks_.clear();
  bytes_ = 0;
  dropped_through_ = last_proxied_ = index;
}

void OldVersions::for_each(Index first, Index end,
                           absl::FunctionRef<void(const char*)> visit) const {
  if (first >= end) return;
  for (auto chunk = std::ranges::lower_bound(chunks_, first, {}, &Chunk::last);
       chunk != chunks_.end(); ++chunk) {
    for (BytesView rest = chunk->versions; !rest.empty();) {
      const Version version = decode_version(rest.data());
      if (version.replaced_at >= end) return;
      if (version.replaced_at >= first) visit(rest.data());
      rest.remove_prefix(sizeof(VersionHeader) + version.key.size() +
                         version.value.value_or("").size());
    }
  }
}

void OldVersions::index_from(Index index, Meter& meter) {
  const auto insert = [&](const char* version) {
    meter.tick();
    index_.insert(version);
  };
  if (index_.empty()) indexed_from_ = indexed_end_ = index;
  for_each(index, indexed_from_, insert);
  for_each(indexed_end_, current_.next(), insert);
  indexed_from_ = std::min(indexed_from_, index);
  indexed_end_ = current_.next();
}

auto OldVersions::lower_bound(Space space, BytesView key, Index index) const
    -> std::optional<Version> {
  const auto found = index_.lower_bound(Version{space, key, index});
  if (found == index_.end() || decode_version(*found).space != space) return std::nullopt;
  return decode_version(*found);
}

}  // namespace kvcluster::kv
