// BLAKE2b (RFC 7693) using libb2, and an incremental multiset hash built on it.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.hpp"

namespace kvcluster {

// Returns two lowercase hex digits per byte.
[[nodiscard]] std::string to_hex(std::span<const std::uint8_t> bytes);

// A BLAKE2b-256 value.
struct Digest {
  std::array<std::uint8_t, 32> bytes{};

  [[nodiscard]] BytesView view() const {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
  }
  [[nodiscard]] std::string hex() const { return to_hex(bytes); }
  // Requires: exactly 32 bytes.
  static Digest from(BytesView raw);

  friend auto operator<=>(const Digest&, const Digest&) = default;
};

// A 32-byte BLAKE2b key, generated when the cluster is created.
using HashKey = std::array<std::uint8_t, 32>;

[[nodiscard]] Digest blake2b_256(BytesView bytes);
[[nodiscard]] Digest blake2b_256_keyed(const HashKey& key, BytesView bytes);

// Incremental, unkeyed BLAKE2b-256.
class Blake2b256 {
 public:
  Blake2b256();

  void update(BytesView bytes);
  // Returns the digest of the input so far. The caller may continue to call update().
  [[nodiscard]] Digest digest() const;

  // Serializes the hash state so that another process can resume it. Layout: the chaining value (64
  // bytes), the number of bytes it covers (u64), and the buffered input (at most 256 bytes).
  void encode(Bytes& out) const;
  // Returns nullopt if `raw` is not a valid state.
  [[nodiscard]] static std::optional<Blake2b256> decode(BytesView raw);

 private:
  // libb2's blake2b_state.
  alignas(std::uint64_t) std::array<std::byte, 360> state_;
};

// An incremental hash of a multiset (MSet-Add-Hash; Clarke, Devadas, van Dijk, Gassend and Suh,
// ASIACRYPT 2003): the sum modulo 2^512 of a keyed BLAKE2b-512 of each element. Adding and removing
// cost one hash each, in any order.
class MultisetHash {
 public:
  static constexpr std::size_t kEncodedSize = 64 + 8;

  // An element's contribution to the sum, as little-endian limbs. hash_element() returns its keyed
  // BLAKE2b-512. A caller that needs only a checksum may supply a cheaper hash.
  using ElementHash = std::array<std::uint64_t, 8>;

  explicit MultisetHash(const HashKey& key) : key_(key) {}

  [[nodiscard]] ElementHash hash_element(BytesView element) const;
  void add(const ElementHash& element_hash);
  // Requires: the element was added and not yet removed.
  void remove(const ElementHash& element_hash);
  void add(BytesView element) { add(hash_element(element)); }
  void remove(BytesView element) { remove(hash_element(element)); }

  [[nodiscard]] std::uint64_t count() const { return count_; }
  // Returns BLAKE2b-256_K(sum || count || index), which does not reveal the sum.
  [[nodiscard]] Digest digest(std::uint64_t index) const;

  // Appends the sum and the count (kEncodedSize bytes), for use in a checkpoint.
  void encode(Bytes& out) const;
  // Requires: kEncodedSize bytes.
  void decode(BytesView raw);

  friend bool operator==(const MultisetHash&, const MultisetHash&) = default;

 private:
  HashKey key_;
  ElementHash sum_{};
  std::uint64_t count_ = 0;
};

}  // namespace kvcluster
