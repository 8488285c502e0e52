#include "kv/collection/name_hashes.hpp"

#include <cstring>
#include <utility>

#include "base/same_bytes.hpp"
#include "base/siphash.hpp"

namespace kvcluster::kv {

void NameHashes::set_key(BytesView name, Bytes& key) const {
  if (key.size() != kHashBytes + name.size()) key.resize(kHashBytes + name.size());
  const std::uint64_t number = siphash13(state_.name_key(), name);
  std::memcpy(key.data(), &number, kHashBytes);
  name.copy(key.data() + kHashBytes, name.size());
}

BytesView NameHashes::key_of(BytesView name, Bytes& buffer) {
  if (next_expected_ < expected_count_) {
    const BytesView next = expected_[next_expected_];
    if (same_bytes(next.substr(kHashBytes), name) && expected_key_ == state_.name_key()) {
      ++next_expected_;
      return next;
    }
  }
  Bytes& key = name.size() > kLongestRemembered ? buffer : last_;
  set_key(name, key);
  return key;
}

BytesView NameHashes::expect(BytesView name) {
  if (std::exchange(expected_key_, state_.name_key()) != state_.name_key()) expect_others();
  if (expected_count_ == expected_.size()) expected_.emplace_back();
  Bytes& key = expected_[expected_count_++];
  set_key(name, key);
  return key;
}

}  // namespace kvcluster::kv
