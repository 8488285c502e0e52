#include "kv/collection/name_hashes.hpp"

#include <cstring>
#include <utility>

#include "base/crc32c.hpp"
#include "base/digest.hpp"
#include "base/same_bytes.hpp"
#include "base/siphash.hpp"

namespace kvcluster::kv {

void NameHashes::set_key(NameHash hash, BytesView name, Bytes& key) const {
  if (key.size() != kHashBytes + name.size()) key.resize(kHashBytes + name.size());
  if (hash == NameHash::kSipHash) {
    const std::uint64_t number = siphash13(state_.name_key(), name);
    std::memcpy(key.data(), &number, kHashBytes);
  } else {
    std::memcpy(key.data(), blake2b_256(name).bytes.data(), kHashBytes);
  }
  name.copy(key.data() + kHashBytes, name.size());
}

BytesView NameHashes::key_of(NameHash hash, BytesView name, Bytes& room) {
  if (hash == NameHash::kSipHash && next_expected_ < expected_count_) {
    const BytesView next = expected_[next_expected_];
    if (same_bytes(next.substr(kHashBytes), name) && expected_key_ == state_.name_key()) {
      ++next_expected_;
      return next;
    }
  }
  const bool is_long = name.size() > kLongestRemembered;
  if (is_long || hash == NameHash::kSipHash) {
    Bytes& key = is_long ? room : last_;
    set_key(hash, name, key);
    return key;
  }
  Bytes& key = remembered_[crc32c(name) % remembered_.size()];
  if (key.empty() || !same_bytes(BytesView(key).substr(kHashBytes), name)) set_key(hash, name, key);
  return key;
}

BytesView NameHashes::expect(NameHash hash, BytesView name) {
  if (hash != NameHash::kSipHash) return key_of(hash, name, last_);
  if (std::exchange(expected_key_, state_.name_key()) != state_.name_key()) expect_others();
  if (expected_count_ == expected_.size()) expected_.emplace_back();
  Bytes& key = expected_[expected_count_++];
  set_key(hash, name, key);
  return key;
}

}  // namespace kvcluster::kv
