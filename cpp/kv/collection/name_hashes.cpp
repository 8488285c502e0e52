#include "kv/collection/name_hashes.hpp"

#include "base/crc32c.hpp"
#include "base/digest.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kLongestRememberedName = 1024;

void set_hashed(BytesView name, Bytes& key) {
  key.assign(blake2b_256(name).view().substr(0, NameHashes::kHashBytes)).append(name);
}

}  // namespace

Bytes NameHashes::key_of(BytesView name) {
  if (name.size() > kLongestRememberedName) {
    Bytes key;
    set_hashed(name, key);
    return key;
  }
  Bytes& key = keys_[crc32c(name) % keys_.size()];
  if (key.empty() || BytesView(key).substr(kHashBytes) != name) set_hashed(name, key);
  return key;
}

}  // namespace kvcluster::kv
