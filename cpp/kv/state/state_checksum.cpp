#include "kv/state/state_checksum.hpp"

#include <utility>

#include "base/codec.hpp"
#include "base/xxh3.hpp"

namespace kvcluster::kv {

StateChecksum::StateChecksum(const HashKey& key, FeatureLevel level)
    : key_(key), level_(level), sum_(key), survivors_(key) {
  const Digest derived = blake2b_256_keyed(key, "names");
  Decoder in(derived.view());
  for (std::uint64_t& half : name_key_) half = in.u64();
}

StateChecksum StateChecksum::counting_copy() const {
  StateChecksum copy = *this;
  copy.counts_only_ = true;
  return copy;
}

MultisetHash::ElementHash StateChecksum::hash_of(Space space, BytesView key,
                                                 BytesView stored) const {
  if (counts_only_) return {};
  if (level_ >= kSecondLevel)
    return {xxh3_of_words({std::to_underlying(space), xxh3(key), xxh3(stored)})};
  Bytes element(1, static_cast<char>(space));
  Encoder(element).bytes(key);
  return sum_.hash_element(element.append(stored));
}

MultisetHash::ElementHash StateChecksum::hash_of(StatePart part, BytesView payload) const {
  if (level_ >= kSecondLevel)
    return {xxh3_of_words({std::to_underlying(part), xxh3(""), xxh3(payload)})};
  return sum_.hash_element(Bytes(1, static_cast<char>(part)).append(payload));
}

void StateChecksum::add(Space space, BytesView key, BytesView stored) {
  const MultisetHash::ElementHash element_hash = hash_of(space, key, stored);
  sum_.add(element_hash);
  if (spec_of(space).survives_flush) survivors_.add(element_hash);
}

void StateChecksum::remove(Space space, BytesView key, BytesView stored) {
  const MultisetHash::ElementHash element_hash = hash_of(space, key, stored);
  sum_.remove(element_hash);
  if (spec_of(space).survives_flush) survivors_.remove(element_hash);
}

void StateChecksum::add(StatePart part, BytesView payload) {
  const MultisetHash::ElementHash element_hash = hash_of(part, payload);
  sum_.add(element_hash);
  survivors_.add(element_hash);
}

void StateChecksum::remove(StatePart part, BytesView payload) {
  const MultisetHash::ElementHash element_hash = hash_of(part, payload);
  sum_.remove(element_hash);
  survivors_.remove(element_hash);
}

void StateChecksum::add(const StateParts& parts) {
  if (parts.has_genesis) add(StatePart::kGenesis, parts.genesis);
  if (parts.has_membership) add(StatePart::kMembership, parts.membership);
  if (parts.has_users) add(StatePart::kUsers, parts.users);
}

void StateChecksum::encode(Bytes& out) const {
  sum_.encode(out);
  survivors_.encode(out);
}

void StateChecksum::decode(BytesView raw) {
  sum_.decode(raw.substr(0, MultisetHash::kEncodedSize));
  survivors_.decode(raw.substr(MultisetHash::kEncodedSize));
}

StateChecksum recompute_state_checksum(const Table& table, const StateParts& parts,
                                       const HashKey& key, FeatureLevel level, Meter& meter) {
  StateChecksum hash(key, level);
  for (const Space space : kHashedSpaces) {
    table.scan(space, {}, [&](BytesView record_key, BytesView stored) {
      meter.tick_bytes(stored.size());
      hash.add(space, record_key, stored);
      return true;
    });
  }
  hash.add(parts);
  return hash;
}

Digest canonical_digest(const Table& table, const StateParts& parts, Meter& meter) {
  Blake2b256 hash;
  Bytes buffer;
  for (const Space space : kHashedSpaces) {
    table.scan(space, {}, [&](BytesView key, BytesView stored) {
      meter.tick_bytes(stored.size());
      buffer.clear();
      Encoder encoder(buffer);
      encoder.u8(static_cast<std::uint8_t>(space));
      encoder.bytes(key);
      encoder.bytes(stored);
      hash.update(buffer);
      return true;
    });
  }
  const auto add_part = [&](StatePart part, BytesView payload) {
    buffer.clear();
    Encoder encoder(buffer);
    encoder.u8(static_cast<std::uint8_t>(part));
    encoder.bytes(payload);
    hash.update(buffer);
  };
  if (parts.has_genesis) add_part(StatePart::kGenesis, parts.genesis);
  if (parts.has_membership) add_part(StatePart::kMembership, parts.membership);
  if (parts.has_users) add_part(StatePart::kUsers, parts.users);
  return hash.digest();
}

}  // namespace kvcluster::kv
