// The hash that orders the names of a long dictionary: the first bytes of SipHash-1-3 under
// StateHash::name_key(), little-endian.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstddef>
#include <vector>

#include "base/bytes.hpp"
#include "base/siphash.hpp"
#include "kv/state_hash.hpp"

namespace kvcluster::kv {

class NameHashes {
 public:
  static constexpr std::size_t kHashBytes = 6;  // some clients hold cursors as doubles
  static constexpr std::size_t kLongestRemembered = 1024;

  // `state` outlives this object.
  explicit NameHashes(const StateHash& state) : state_(state) {}

  // hash | name. Valid until the next call. A long name uses `buffer`.
  [[nodiscard]] BytesView key_of(BytesView name, Bytes& buffer);
  // The same for a name of up to kLongestRemembered bytes that is going to be asked for: if they
  // come in this order, none is hashed twice.
  [[nodiscard]] BytesView expect(BytesView name);
  // Those that were expected so far will not come.
  void expect_others() { next_expected_ = expected_count_ = 0; }

 private:
  void set_key(BytesView name, Bytes& key) const;

  const StateHash& state_;
  Bytes last_;  // kept for its memory
  // Keys by SipHash, under `expected_key_`. Those behind the count are kept for their memory.
  std::vector<Bytes> expected_;
  std::size_t expected_count_ = 0;
  std::size_t next_expected_ = 0;
  SipKey expected_key_{};
};

}  // namespace kvcluster::kv
