#include "kv/collection/name_hashes.hpp"

#include "base/crc32c.hpp"
#include "base/digest.hpp"
#include "base/same_bytes.hpp"

namespace kvcluster::kv {
namespace {

void set_hashed(BytesView name, Bytes& key) {
  key.assign(blake2b_256(name).view().substr(0, NameHashes::kHashBytes)).append(name);
}

}  // namespace

BytesView NameHashes::key_of(BytesView name, Bytes& room) {
  if (name.size() > kLongestRemembered) {
    set_hashed(name, room);
    return room;
  }
  Bytes& key = keys_[crc32c(name) % keys_.size()];
  if (key.empty() || !same_bytes(BytesView(key).substr(kHashBytes), name)) set_hashed(name, key);
  return key;
}

}  // namespace kvcluster::kv
