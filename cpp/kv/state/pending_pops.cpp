#include "kv/state/pending_pops.hpp"

#include <utility>
#include <vector>

#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

Bytes pop_key(NodeId owner, Index index) {
  return big_endian_bytes(owner.value()) + big_endian_bytes(index.value());
}

std::pair<NodeId, Index> split_pop_key(BytesView key) {
  constexpr std::size_t kOwnerBytes = sizeof(std::uint64_t);
  return {NodeId(read_big_endian(key.substr(0, kOwnerBytes))),
          Index(read_big_endian(key.substr(kOwnerBytes)))};
}

}  // namespace

void PendingPops::add(NodeId owner, Index index, Database database, BytesView push) {
  records_.put(Space::kPendingPop, pop_key(owner, index),
               Bytes(1, static_cast<char>(database)).append(push));
  ++counts_[owner];
}

std::optional<Bytes> PendingPops::take(NodeId owner, Index index) {
  const Bytes key = pop_key(owner, index);
  const auto stored = records_.table().get(Space::kPendingPop, key);
  if (!stored) return std::nullopt;
  Bytes push(stored->substr(1));
  records_.erase(Space::kPendingPop, key);
  if (--counts_[owner] == 0) counts_.erase(owner);
  return push;
}

NodeId PendingPops::owner_of(Index index) const {
  for (const auto& [owner, count] : counts_) {
    if (records_.table().get(Space::kPendingPop, pop_key(owner, index))) return owner;
  }
  return kNoNode;
}

void PendingPops::discard(std::optional<Database> database) {
  if (counts_.empty()) return;
  std::vector<std::pair<NodeId, Index>> pops;
  records_.table().scan(Space::kPendingPop, {}, [&](BytesView key, BytesView stored) {
    if (!database || stored.starts_with(static_cast<char>(*database)))
      pops.push_back(split_pop_key(key));
    return true;
  });
  for (const auto& [owner, index] : pops) std::ignore = take(owner, index);
}

void PendingPops::scan(NodeId owner, Index from,
                       absl::FunctionRef<bool(Index, BytesView)> visitor) const {
  if (!counts_.contains(owner)) return;
  records_.table().scan(Space::kPendingPop, pop_key(owner, from),
                        [&](BytesView key, BytesView stored) {
                          const auto [found, index] = split_pop_key(key);
                          return found == owner && visitor(index, stored.substr(1));
                        });
}

void PendingPops::reload() {
  counts_.clear();
  records_.table().scan(Space::kPendingPop, {}, [this](BytesView key, BytesView /*stored*/) {
    ++counts_[split_pop_key(key).first];
    return true;
  });
}

}  // namespace kvcluster::kv
