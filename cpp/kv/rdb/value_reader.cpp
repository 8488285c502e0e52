#include "kv/rdb/value_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <optional>

#include "base/integer.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/rdb/foreign.hpp"
#include "kv/rdb/format.hpp"
#include "kv/rdb/packed.hpp"
#include "kv/rdb/stream.hpp"

namespace kvcluster::kv::rdb {
namespace {

enum class Layout : std::uint8_t {
  kPlain,         // a count, then strings; scores are doubles
  kTextScores,    // like kPlain, but scores are text
  kPacked,        // one packed string
  kBlocks,        // a count, then packed strings
  kTaggedBlocks,  // like kBlocks, but a block may be one large element
};

enum class FieldTtls : std::uint8_t {
  kNone,
  // The value starts with a u64 base time, which is not after any field's expiry. A plain field is
  // preceded by 1 + its expiry - the base time. A packed field is followed by its expiry. In both
  // cases, 0 means no TTL.
  kRedis,
  // Each field is followed by its expiry as an i64, where -1 means no TTL.
  kValkey,
};

struct Encoding {
  std::uint8_t number;
  RecordType type;
  Layout layout = Layout::kPlain;
  bool (*unpack)(BytesView, const ElementVisitor&) = nullptr;
  FieldTtls field_ttls = FieldTtls::kNone;
};

constexpr std::uint8_t kModuleType = 7;
constexpr std::uint8_t kRedisArrayType = 28;

constexpr Encoding kCommonEncodings[] = {
    {0, RecordType::kString},
    {1, RecordType::kList},
    {10, RecordType::kList, Layout::kPacked, unpack_ziplist},
    {14, RecordType::kList, Layout::kBlocks, unpack_ziplist},
    {kListOfListpacks, RecordType::kList, Layout::kTaggedBlocks, unpack_listpack},
    {2, RecordType::kSet},
    {11, RecordType::kSet, Layout::kPacked, unpack_intset},
    {20, RecordType::kSet, Layout::kPacked, unpack_listpack},
    {4, RecordType::kHash},
    {13, RecordType::kHash, Layout::kPacked, unpack_ziplist},
    {16, RecordType::kHash, Layout::kPacked, unpack_listpack},
    {5, RecordType::kSortedSet},
    {3, RecordType::kSortedSet, Layout::kTextScores},
    {12, RecordType::kSortedSet, Layout::kPacked, unpack_ziplist},
    {17, RecordType::kSortedSet, Layout::kPacked, unpack_listpack},
    {kOldStreamType, RecordType::kStream},
    {kStreamType, RecordType::kStream},
    {kActiveTimeStreamType, RecordType::kStream},
};
constexpr Encoding kRedisEncodings[] = {
    {kHashWithExpiries, RecordType::kHash, Layout::kPlain, nullptr, FieldTtls::kRedis},
    {25, RecordType::kHash, Layout::kPacked, unpack_listpack, FieldTtls::kRedis},
    {kIdempotentStreamType, RecordType::kStream},
    {kNackStreamType, RecordType::kStream},
};
constexpr Encoding kValkeyEncodings[] = {
    {22, RecordType::kHash, Layout::kPlain, nullptr, FieldTtls::kValkey},
};

const Encoding* find_encoding(std::uint8_t type, std::uint16_t version) {
  const auto find_in = [type](std::span<const Encoding> table) {
    const auto found = std::ranges::find(table, type, &Encoding::number);
    return found == table.end() ? nullptr : &*found;
  };
  if (const Encoding* const common = find_in(kCommonEncodings)) return common;
  return is_valkey(version) ? find_in(kValkeyEncodings) : find_in(kRedisEncodings);
}

class CollectionReader {
 public:
  CollectionReader(Reader& in, const Encoding& encoding, ValueVisitor& visitor)
      : in_(in), encoding_(encoding), visitor_(visitor) {}

  void read() {
    if (encoding_.field_ttls == FieldTtls::kRedis) base_time_ = in_.u64();
    if (encoding_.layout == Layout::kPacked) return read_block();
    in_.repeat([this] { encoding_.unpack == nullptr ? read_element() : read_block(); });
  }

 private:
  [[nodiscard]] bool is_hash() const { return encoding_.type == RecordType::kHash; }
  [[nodiscard]] bool has_scores() const { return encoding_.type == RecordType::kSortedSet; }
  [[nodiscard]] std::size_t words_per_element() const {
    if (encoding_.field_ttls != FieldTtls::kNone) return 3;
    return is_hash() || has_scores() ? 2 : 1;
  }

  void read_element() {
    if (encoding_.field_ttls == FieldTtls::kRedis) {
      const std::uint64_t offset = in_.length();
      set_expiry(offset == 0 ? 0 : static_cast<std::int64_t>(base_time_ + offset - 1));
    }
    set_name(in_.string());
    if (is_hash()) set_value(in_.string());
    if (has_scores()) set_score(read_score());
    if (encoding_.field_ttls == FieldTtls::kValkey) {
      const auto time = static_cast<std::int64_t>(in_.u64());
      set_expiry(time == -1 ? 0 : std::clamp<std::int64_t>(time, 1, kMaxDumpedExpiryMs));
    }
    if (in_.ok()) visitor_.element(element_);
  }

  std::optional<double> read_score() {
    constexpr std::uint8_t kNotANumber = 253;
    constexpr std::uint8_t kPlusInfinity = 254;  // 255 is minus infinity
    constexpr double kInfinity = std::numeric_limits<double>::infinity();
    if (encoding_.layout == Layout::kPlain) return std::bit_cast<double>(in_.u64());
    const std::uint8_t size = in_.u8();
    if (size < kNotANumber) return parse_score(in_.raw(size));
    if (size == kNotANumber) return std::nullopt;
    return size == kPlusInfinity ? kInfinity : -kInfinity;
  }

  void read_block() {
    constexpr std::uint64_t kOneElement = 1;
    const auto tag = encoding_.layout == Layout::kTaggedBlocks ? in_.length() : kPackedNode;
    if (tag == kOneElement) return read_element();
    std::size_t column = 0;
    const auto add_word = [&](BytesView word) {
      set_packed_word(column, word);
      column = (column + 1) % words_per_element();
      if (column == 0 && in_.ok()) visitor_.element(element_);
      return in_.ok();
    };
    in_.require(tag == kPackedNode && encoding_.unpack(in_.string(), add_word) && column == 0,
                "invalid packed collection");
  }

  void set_packed_word(std::size_t column, BytesView word) {
    if (column == 0) return set_name(word);
    if (column == 1) return is_hash() ? set_value(word) : set_score(parse_score(word));
    set_expiry(parse_integer(word).value_or(-1));
  }

  // A read invalidates earlier views, so each word but the last of an element needs a copy.
  void set_name(BytesView name) {
    element_.name = words_per_element() > 1 ? BytesView(name_.assign(name)) : name;
  }
  void set_value(BytesView value) {
    element_.value = words_per_element() > 2 ? BytesView(value_.assign(value)) : value;
  }

  void set_score(std::optional<double> score) {
    in_.require(score && !std::isnan(*score), "invalid score");
    element_.score = score.value_or(0);
  }

  void set_expiry(std::int64_t time) {
    in_.require(time >= 0 && time <= kMaxDumpedExpiryMs, "invalid field expiry");
    element_.expire_at_ms = time;
  }

  Reader& in_;
  const Encoding& encoding_;
  ValueVisitor& visitor_;
  std::uint64_t base_time_ = 0;
  Element element_;
  Bytes name_;
  Bytes value_;
};

void skip_unsupported(Reader& in, std::uint8_t type, std::uint16_t version, ValueVisitor& visitor) {
  if (type == kModuleType) {
    const Bytes name = skip_module_data(in);
    if (in.ok()) visitor.unsupported_value("module type " + name);
  } else if (type == kRedisArrayType && !is_valkey(version)) {
    skip_array(in);
    if (in.ok()) visitor.unsupported_value("array type");
  } else {
    in.set_error(ErrorCode::kVersionMismatch, fmt::format("unknown encoding {}", type));
  }
}

}  // namespace

std::uint8_t read_type(Reader& in, std::uint8_t first, std::uint16_t version,
                       ValueVisitor& visitor) {
  if (Opcode{first} != Opcode::kKeyMetadata || is_valkey(version)) return first;
  skip_key_metadata(in);
  if (in.ok()) visitor.skipped_metadata("key metadata of a module");
  return in.u8();
}

void read_value(Reader& in, std::uint8_t type, std::uint16_t version, ValueVisitor& visitor) {
  const Encoding* const encoding = find_encoding(type, version);
  if (encoding == nullptr) return skip_unsupported(in, type, version, visitor);
  visitor.begin_value(encoding->type);
  if (is_stream(encoding->type)) return read_stream(in, type, visitor);
  if (is_collection(encoding->type)) return CollectionReader(in, *encoding, visitor).read();
  in.visit_string([&](BytesView part, std::uint64_t offset, std::uint64_t size) {
    visitor.string_part(part, offset, size);
  });
}

}  // namespace kvcluster::kv::rdb
