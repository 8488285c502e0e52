#include "base/digest.hpp"

#include <blake2.h>

#include <cstring>
#include <memory>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster {
namespace {

using ChainingValue = std::array<std::uint64_t, 8>;

void init_unkeyed(blake2b_state& state) {
  KV_CHECK(blake2b_init(&state, sizeof(Digest::bytes)) == 0, "blake2b_init failed");
}

void update_state(blake2b_state& state, BytesView bytes) {
  blake2b_update(&state, reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size());
}

void finalize_state(blake2b_state& state, std::uint8_t* out, std::size_t size) {
  KV_CHECK(blake2b_final(&state, out, size) == 0, "blake2b_final failed");
}

// Adds `element_hash` to `sum` if `negate` is 0. Subtracts it if `negate` is all ones.
void add_to(MultisetHash::ElementHash& sum, const MultisetHash::ElementHash& element_hash,
            std::uint64_t negate) {
  bool carry = negate != 0;
#pragma GCC unroll 8
  for (std::size_t i = 0; i < sum.size(); ++i) {
    const bool overflow = __builtin_add_overflow(sum[i], element_hash[i] ^ negate, &sum[i]);
    carry = __builtin_add_overflow(sum[i], std::uint64_t{carry}, &sum[i]) | overflow;
  }
}

template <std::size_t Size>
blake2b_state& state_of(std::array<std::byte, Size>& storage) {
  static_assert(sizeof(blake2b_state) <= Size);
  return *reinterpret_cast<blake2b_state*>(storage.data());
}

template <std::size_t Size>
const blake2b_state& state_of(const std::array<std::byte, Size>& storage) {
  return *reinterpret_cast<const blake2b_state*>(storage.data());
}

}  // namespace

std::string to_hex(std::span<const std::uint8_t> bytes) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string text;
  text.reserve(2 * bytes.size());
  for (const std::uint8_t byte : bytes) {
    text.push_back(kDigits[byte >> 4U]);
    text.push_back(kDigits[byte & 0xFU]);
  }
  return text;
}

Digest Digest::from(BytesView raw) {
  Digest digest;
  KV_CHECK(raw.size() == digest.bytes.size(), "a digest must be 32 bytes");
  std::memcpy(digest.bytes.data(), raw.data(), raw.size());
  return digest;
}

Digest blake2b_256(BytesView bytes) {
  blake2b_state state;
  init_unkeyed(state);
  update_state(state, bytes);
  Digest digest;
  finalize_state(state, digest.bytes.data(), digest.bytes.size());
  return digest;
}

Digest blake2b_256_keyed(const HashKey& key, BytesView bytes) {
  Digest digest;
  const int result = blake2b(digest.bytes.data(), bytes.data(), key.data(), digest.bytes.size(),
                             bytes.size(), key.size());
  KV_CHECK(result == 0, "blake2b failed");
  return digest;
}

Blake2b256::Blake2b256() { init_unkeyed(*std::construct_at(&state_of(state_))); }

void Blake2b256::update(BytesView bytes) { update_state(state_of(state_), bytes); }

Digest Blake2b256::digest() const {
  blake2b_state copy = state_of(state_);
  Digest digest;
  finalize_state(copy, digest.bytes.data(), digest.bytes.size());
  return digest;
}

void Blake2b256::encode(Bytes& out) const {
  const blake2b_state& state = state_of(state_);
  Encoder encoder(out);
  for (const std::uint64_t limb : state.h) encoder.u64(limb);
  encoder.u64(state.t[0]);
  encoder.raw({reinterpret_cast<const char*>(state.buf), state.buflen});
}

std::optional<Blake2b256> Blake2b256::decode(BytesView raw) {
  Decoder decoder(raw);
  ChainingValue value;
  for (std::uint64_t& limb : value) limb = decoder.u64();
  const std::uint64_t hashed_bytes = decoder.u64();
  const BytesView buffered = decoder.raw(decoder.remaining());
  if (!decoder.ok() || hashed_bytes % BLAKE2B_BLOCKBYTES != 0 ||
      buffered.size() > sizeof(blake2b_state::buf)) {
    return std::nullopt;
  }
  Blake2b256 stream;
  blake2b_state& state = state_of(stream.state_);
  std::memcpy(&state.h, &value, sizeof(value));
  state.t[0] = hashed_bytes;
  stream.update(buffered);
  return stream;
}

MultisetHash::ElementHash MultisetHash::hash_element(BytesView element) const {
  ElementHash sum;
  auto* const out = reinterpret_cast<std::uint8_t*>(sum.data());
  const int result =
      blake2b(out, element.data(), key_.data(), sizeof(sum), element.size(), key_.size());
  KV_CHECK(result == 0, "blake2b failed");
  return sum;
}

void MultisetHash::add(const ElementHash& element_hash) {
  add_to(sum_, element_hash, 0);
  ++count_;
}

void MultisetHash::remove(const ElementHash& element_hash) {
  KV_CHECK(count_ > 0, "cannot remove from an empty multiset");
  add_to(sum_, element_hash, ~std::uint64_t{0});
  --count_;
}

Digest MultisetHash::digest(std::uint64_t index) const {
  Bytes input;
  encode(input);
  Encoder(input).u64(index);
  return blake2b_256_keyed(key_, input);
}

void MultisetHash::encode(Bytes& out) const {
  Encoder encoder(out);
  for (const std::uint64_t limb : sum_) encoder.u64(limb);
  encoder.u64(count_);
}

void MultisetHash::decode(BytesView raw) {
  KV_CHECK(raw.size() == kEncodedSize, "an encoded multiset hash must be 72 bytes");
  Decoder decoder(raw);
  for (std::uint64_t& limb : sum_) limb = decoder.u64();
  count_ = decoder.u64();
}

}  // namespace kvcluster
