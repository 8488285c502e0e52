// The hash by which a long dictionary orders its names. A dictionary keeps the kind with which it
// came into pages.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "base/siphash.hpp"
#include "kv/state_hash.hpp"

namespace kvcluster::kv {

enum class NameHash : std::uint8_t {
  kBlake2b,  // the first bytes of BLAKE2b-256
  kSipHash,  // those of SipHash-1-3 under StateHash::name_key(), little-endian
};
// From this level on, new dictionaries take SipHash.
inline constexpr FeatureLevel kSipHashLevel = 9;

// The content of a record in pages ends with a number of a page, whose last byte is never 0; for
// SipHash, with a 0 behind that.
[[nodiscard]] inline NameHash name_hash_in(BytesView content) {
  return content.ends_with('\0') ? NameHash::kSipHash : NameHash::kBlake2b;
}
inline void append_name_hash(NameHash hash, Bytes& content) {
  if (hash == NameHash::kSipHash) content.push_back('\0');
}

class NameHashes {
 public:
  static constexpr std::size_t kHashBytes = 6;  // some clients hold cursors as doubles
  static constexpr std::size_t kLongestRemembered = 1024;

  // `state` outlives this object.
  explicit NameHashes(const StateHash& state) : state_(state) {}

  // hash | name. Valid until the next call. `room`: for that of a long name.
  [[nodiscard]] BytesView key_of(NameHash hash, BytesView name, Bytes& room);
  // The same for a name of up to kLongestRemembered bytes that is going to be asked for: if they
  // come in this order, none is hashed twice.
  [[nodiscard]] BytesView expect(NameHash hash, BytesView name);
  // Those that were expected so far will not come.
  void expect_others() { next_expected_ = expected_count_ = 0; }

 private:
  void set_key(NameHash hash, BytesView name, Bytes& key) const;

  const StateHash& state_;
  Bytes last_;  // kept for its memory
  // Keys by SipHash, under `expected_key_`. Those behind the count are kept for their memory.
  std::vector<Bytes> expected_;
  std::size_t expected_count_ = 0;
  std::size_t next_expected_ = 0;
  SipKey expected_key_{};
  // A name is looked for more than once for a command, and BLAKE2b is slow: its last short keys, by
  // the checksum of the name. Empty: none yet.
  std::array<Bytes, 256> remembered_;
};

}  // namespace kvcluster::kv
