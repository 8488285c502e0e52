#include "kv/machine/meta.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint8_t kVersionWithoutLevel = 10;  // the only one that version 0.3.0 reads
constexpr std::uint8_t kVersion = 12;
constexpr std::array kSizeFields = {&DataSizes::keys, &DataSizes::pending_pops,
                                    &DataSizes::sessions, &DataSizes::scripts};

void encode_optional(const std::optional<Bytes>& payload, Encoder& out) {
  out.boolean(payload.has_value());
  out.bytes(payload ? BytesView(*payload) : BytesView());
}

std::optional<Bytes> decode_optional(Decoder& in) {
  const bool present = in.boolean();
  const BytesView payload = in.bytes();
  if (!present && !payload.empty()) in.mark_bad();
  return present ? std::optional<Bytes>(payload) : std::nullopt;
}

}  // namespace

StateParts parts_of(const Meta& meta) {
  return {.has_genesis = meta.genesis.has_value(),
          .has_membership = meta.configuration.has_value(),
          .has_users = !meta.users.empty(),
          .genesis = meta.genesis ? BytesView(*meta.genesis) : BytesView(),
          .membership = meta.configuration ? BytesView(*meta.configuration) : BytesView(),
          .users = meta.users};
}

void encode(const Meta& meta, const Counts& counts, const StateChecksum& hash, Bytes& out) {
  Encoder encoder(out);
  const bool has_level = hash.level() > kFirstLevel;
  encoder.u8(has_level ? kVersion : kVersionWithoutLevel);
  if (has_level) encoder.u8(hash.level());
  encoder.u64(meta.index.value());
  encoder.u64(meta.term.value());
  encoder.u64(meta.time);
  encoder.u64(static_cast<std::uint64_t>(meta.wall_offset));
  Bytes history;
  meta.history.encode(history);
  encoder.bytes(history);
  encoder.raw({reinterpret_cast<const char*>(hash.key().data()), hash.key().size()});
  hash.encode(out);
  for (const std::uint64_t keys : counts.keys) encoder.varint(keys);
  for (const ExpiringKeys& expiring : counts.expiring) {
    encoder.varint(expiring.count);
    encoder.varint(absl::Uint128High64(expiring.time_sum));
    encoder.varint(absl::Uint128Low64(expiring.time_sum));
    encoder.varint(expiring.hashes);
  }
  encoder.u64(counts.sessions);
  encode_optional(meta.genesis, encoder);
  encode_optional(meta.configuration, encoder);
  counts.deletions.encode(encoder);
  encoder.bytes(meta.users);
  for (const auto size : kSizeFields) encoder.varint(counts.sizes.*size);
}

Result<RestoredMeta> decode_meta(BytesView in) {
  Decoder decoder(in);
  const std::uint8_t version = decoder.u8();
  if (decoder.ok() && version != kVersion && version != kVersionWithoutLevel) {
    return fail(
        ErrorCode::kVersionMismatch,
        fmt::format("unsupported state format version {} (expected {})", version, kVersion));
  }
  const FeatureLevel level = version == kVersion ? decoder.u8() : kFirstLevel;
  if (decoder.ok()) KV_TRY(kSupportedLevels.check(level, "the saved state"));
  Meta meta;
  meta.index = Index(decoder.u64());
  meta.term = Term(decoder.u64());
  meta.time = decoder.u64();
  meta.wall_offset = static_cast<std::int64_t>(decoder.u64());
  const auto history = HistoryChecksum::decode(decoder.bytes());
  const BytesView key = decoder.raw(sizeof(HashKey));
  const BytesView sum = decoder.raw(StateChecksum::kEncodedSize);
  Counts counts;
  for (std::uint64_t& keys : counts.keys) keys = decoder.varint();
  for (ExpiringKeys& expiring : counts.expiring) {
    expiring.count = decoder.varint();
    const std::uint64_t high = decoder.varint();
    expiring.time_sum = absl::MakeUint128(high, decoder.varint());
    expiring.hashes = decoder.varint();
  }
  counts.sessions = decoder.u64();
  meta.genesis = decode_optional(decoder);
  meta.configuration = decode_optional(decoder);
  counts.deletions = RecentDeletions::Block::decode(decoder);
  meta.users = decoder.bytes();
  for (const auto size : kSizeFields) counts.sizes.*size = decoder.varint();
  if (meta.genesis) counts.level = level;
  if (!decoder.finished() || !history || meta.time > kMaxTimeMs ||
      !is_valid_wall_offset(meta.wall_offset)) {
    return fail(ErrorCode::kCorruption, "the saved state machine metadata is malformed");
  }
  meta.history = *history;
  HashKey hash_key;
  std::ranges::copy(key, reinterpret_cast<char*>(hash_key.data()));
  RestoredMeta restored{std::move(meta), counts, StateChecksum(hash_key, level)};
  restored.hash.decode(sum);
  return restored;
}

}  // namespace kvcluster::kv
