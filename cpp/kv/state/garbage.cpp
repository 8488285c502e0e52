#include "kv/state/garbage.hpp"

#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {

void Garbage::push_tree(std::uint64_t page) { push(Kind::kTree, page, {}); }

void Garbage::push_partition(Partition partition, BytesView resume_at) {
  push(Kind::kPartition, std::to_underlying(partition), resume_at);
}

void Garbage::push(Kind kind, std::uint64_t id, BytesView resume_at) {
  Bytes value;
  Encoder out(value);
  out.u8(std::to_underlying(kind));
  out.varint(id);
  out.raw(resume_at);
  ++size_;
  table_.put(Space::kGarbage, big_endian_bytes(~size_), value);
}

std::optional<Garbage::Item> Garbage::pop() {
  if (empty()) return std::nullopt;
  const Bytes key = big_endian_bytes(~size_);
  --size_;
  const auto stored = table_.get(Space::kGarbage, key);
  KV_CHECK(stored, "the garbage stack must have no gaps");
  Decoder in(*stored);
  Item top{.kind = Kind{in.u8()}, .id = in.varint(), .resume_at = Bytes(in.raw(in.remaining()))};
  table_.erase(Space::kGarbage, key);
  return top;
}

void Garbage::reload() {
  size_ = 0;
  table_.scan(Space::kGarbage, {}, [this](BytesView key, BytesView) {
    size_ = ~read_big_endian(key);
    return false;
  });
}

}  // namespace kvcluster::kv
