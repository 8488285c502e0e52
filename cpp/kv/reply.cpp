#include "kv/reply.hpp"

#include <algorithm>
#include <bit>

#include "base/codec.hpp"
#include "kv/long_double.hpp"

namespace kvcluster::kv {
namespace {

// These values are persisted with sessions. Do not change or reuse them.
enum class Tag : std::uint8_t {
  kNil = 0,
  kSimple = 1,
  kError = 2,
  kInteger = 3,
  kFalse = 4,
  kTrue = 5,
  kDouble = 6,
  kBulk = 7,
  kArray = 8,
  kMap = 9,
  kMapOfPairs = 10,
  kNilArray = 11,
  kSet = 12,
  kPairs = 13,
  kTraced = 14,
  kLimitError = 15,  // from feature level 2
  kDecimal = 16,     // from feature level 2
};

// Caps preallocation, because the item count comes from a peer and is not trusted.
constexpr std::size_t kMaxReserve = 1024;

void put_tag(Encoder& out, Tag tag) { out.u8(static_cast<std::uint8_t>(tag)); }

struct EncodeValue {
  Encoder& out;
  FeatureLevel level;

  void put(const Reply& reply) {
    if (reply.limit == LimitKind::kNone || !reply.is_error() || level < kSecondLevel)
      return std::visit(*this, reply.value);
    put_tag(out, Tag::kLimitError);
    out.u8(std::to_underlying(reply.limit));
    out.bytes(std::get<ErrorReply>(reply.value).text);
  }
  void operator()(const Nil& nil) { put_tag(out, nil.is_array ? Tag::kNilArray : Tag::kNil); }
  void operator()(const SimpleString& simple) {
    put_tag(out, Tag::kSimple);
    out.bytes(simple.text);
  }
  void operator()(const ErrorReply& error) {
    put_tag(out, Tag::kError);
    out.bytes(error.text);
  }
  void operator()(std::int64_t number) {
    put_tag(out, Tag::kInteger);
    out.u64(static_cast<std::uint64_t>(number));
  }
  void operator()(bool value) { put_tag(out, value ? Tag::kTrue : Tag::kFalse); }
  void operator()(double number) {
    put_tag(out, Tag::kDouble);
    out.u64(std::bit_cast<std::uint64_t>(number));
  }
  void operator()(const BulkString& bulk) {
    put_tag(out, Tag::kBulk);
    out.bytes(bulk.bytes);
  }
  void operator()(const DecimalNumber& number) {
    put_tag(out, Tag::kDecimal);
    out.bytes(number.text);
  }
  void operator()(const Array& array) {
    constexpr Tag kTagsByKind[] = {Tag::kArray, Tag::kSet, Tag::kPairs, Tag::kTraced};
    put_tag(out, kTagsByKind[std::to_underlying(array.kind)]);
    out.varint(array.items.size());
    for (const Reply& item : array.items) put(item);
  }
  void operator()(const Map& map) {
    put_tag(out, map.as_pairs ? Tag::kMapOfPairs : Tag::kMap);
    out.varint(map.items.size());
    for (const auto& [key, value] : map.items) {
      put(key);
      put(value);
    }
  }
};

Reply decode_item(Decoder& in, std::size_t depth);

// Reads an item count and checks it against the remaining input, given that each item takes at
// least `item_bytes`.
std::size_t decode_count(Decoder& in, std::size_t item_bytes) {
  const std::uint64_t count = in.varint();
  if (count > in.remaining() / item_bytes) {
    in.mark_bad();
    return 0;
  }
  return static_cast<std::size_t>(count);
}

Reply decode_array(Decoder& in, Array::Kind kind, std::size_t depth) {
  const std::size_t count = decode_count(in, 1);
  std::vector<Reply> items;
  items.reserve(std::min(count, kMaxReserve));
  for (std::size_t i = 0; i < count && in.ok(); ++i) items.push_back(decode_item(in, depth + 1));
  if (kind == Array::Kind::kPairs && items.size() % 2 != 0) in.mark_bad();
  return {Array{.items = std::move(items), .kind = kind}};
}

Reply decode_map(Decoder& in, bool as_pairs, std::size_t depth) {
  const std::size_t count = decode_count(in, 2);
  std::vector<std::pair<Reply, Reply>> items;
  items.reserve(std::min(count, kMaxReserve));
  for (std::size_t i = 0; i < count && in.ok(); ++i) {
    Reply key = decode_item(in, depth + 1);
    Reply value = decode_item(in, depth + 1);
    items.emplace_back(std::move(key), std::move(value));
  }
  return as_pairs ? Reply::map_of_pairs(std::move(items)) : Reply::map(std::move(items));
}

Reply decode_item(Decoder& in, std::size_t depth) {
  if (depth > kMaxReplyDepth) {
    in.mark_bad();
    return Reply::nil();
  }
  switch (static_cast<Tag>(in.u8())) {
    case Tag::kNil:
      return Reply::nil();
    case Tag::kNilArray:
      return Reply::nil_array();
    case Tag::kSimple:
      return Reply::simple(Bytes(in.bytes()));
    case Tag::kError:
      return Reply::error(Bytes(in.bytes()));
    case Tag::kLimitError: {
      const auto limit = static_cast<LimitKind>(in.u8());
      if (limit == LimitKind::kNone || limit > kLastLimitKind) in.mark_bad();
      return Reply::error(Bytes(in.bytes()), limit);
    }
    case Tag::kInteger:
      return Reply::integer(static_cast<std::int64_t>(in.u64()));
    case Tag::kFalse:
      return {false};
    case Tag::kTrue:
      return {true};
    case Tag::kDouble:
      return {std::bit_cast<double>(in.u64())};
    case Tag::kDecimal: {
      const BytesView text = in.bytes();
      if (!parse_long_double(text)) in.mark_bad();
      return {DecimalNumber{Bytes(text)}};
    }
    case Tag::kBulk:
      return Reply::bulk(in.bytes());
    case Tag::kArray:
      return decode_array(in, Array::Kind::kPlain, depth);
    case Tag::kSet:
      return decode_array(in, Array::Kind::kSet, depth);
    case Tag::kPairs:
      return decode_array(in, Array::Kind::kPairs, depth);
    case Tag::kTraced:
      return decode_array(in, Array::Kind::kTraced, depth);
    case Tag::kMap:
      return decode_map(in, /*as_pairs=*/false, depth);
    case Tag::kMapOfPairs:
      return decode_map(in, /*as_pairs=*/true, depth);
  }
  in.mark_bad();
  return Reply::nil();
}

// Memory overhead per item. It is fixed so that all platforms compute the same usage.
constexpr std::size_t kItemBytes = 40;
static_assert(sizeof(Reply) <= kItemBytes);

}  // namespace

std::size_t size_of(const Reply& reply, std::size_t item_bytes) {
  std::size_t bytes = item_bytes;
  if (const auto* bulk = std::get_if<BulkString>(&reply.value)) bytes += bulk->bytes.size();
  if (const auto* simple = std::get_if<SimpleString>(&reply.value)) bytes += simple->text.size();
  if (const auto* error = std::get_if<ErrorReply>(&reply.value)) bytes += error->text.size();
  if (const auto* number = std::get_if<DecimalNumber>(&reply.value)) bytes += number->text.size();
  if (const auto* array = std::get_if<Array>(&reply.value)) {
    for (const Reply& item : array->items) bytes += size_of(item, item_bytes);
  }
  if (const auto* map = std::get_if<Map>(&reply.value)) {
    for (const auto& [key, value] : map->items) {
      bytes += size_of(key, item_bytes) + size_of(value, item_bytes);
    }
  }
  return bytes;
}

std::size_t memory_of(const Reply& reply) { return size_of(reply, kItemBytes); }

void encode(const Reply& reply, Bytes& out, FeatureLevel level) {
  Encoder encoder(out);
  EncodeValue{encoder, level}.put(reply);
}

Result<Reply> decode_reply(BytesView in) {
  Decoder decoder(in);
  Reply reply = decode_item(decoder, 0);
  if (!decoder.finished()) {
    return fail(ErrorCode::kCorruption, "malformed or unsupported reply encoding");
  }
  return reply;
}

}  // namespace kvcluster::kv
