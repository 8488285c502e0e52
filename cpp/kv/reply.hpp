// The protocol-independent result of a command. wire/ serializes it as RESP2 or RESP3.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "base/result.hpp"

namespace kvcluster::kv {

struct Reply;

// Allows a script reply nested 1,000 levels deep, plus enclosing levels such as the EXEC array.
inline constexpr std::size_t kMaxReplyDepth = 1024;

struct Nil {
  bool is_array = false;  // RESP2 distinguishes a null array from a null bulk string
  friend bool operator==(const Nil&, const Nil&) = default;
};
struct SimpleString {  // +OK
  std::string text;
  friend bool operator==(const SimpleString&, const SimpleString&) = default;
};
struct ErrorReply {  // -CODE message; the code is the first word
  std::string text;
  friend bool operator==(const ErrorReply&, const ErrorReply&) = default;
};
struct BulkString {
  Bytes bytes;
  friend bool operator==(const BulkString&, const BulkString&) = default;
};
// A number with more digits than a double has. RESP3 sends it as a double, and RESP2 as a string.
struct DecimalNumber {
  std::string text;
  friend bool operator==(const DecimalNumber&, const DecimalNumber&) = default;
};
struct Array {
  // RESP2 encodes every kind as a flat array. RESP3 encodes kSet as a set and kPairs as an array of
  // two-element arrays. kTraced never reaches a client (codec/script_trace.hpp).
  enum class Kind : std::uint8_t { kPlain, kSet, kPairs, kTraced };
  std::vector<Reply> items;
  Kind kind = Kind::kPlain;
  friend bool operator==(const Array&, const Array&) = default;
};
struct Map {
  std::vector<std::pair<Reply, Reply>> items;
  bool as_pairs = false;  // If true, RESP2 uses an array of pairs instead of a flat array.
  friend bool operator==(const Map&, const Map&);  // defined below, once Reply is complete
};

struct Reply {
  using Value = std::variant<Nil, SimpleString, ErrorReply, std::int64_t, bool, double, BulkString,
                             Array, Map, DecimalNumber>;
  [[no_unique_address]] Value value;  // `limit` uses the variant's padding
  // The limit that caused an error. Clients do not see it, and comparisons ignore it.
  LimitKind limit = LimitKind::kNone;

  static Reply nil() { return {Nil{}}; }
  static Reply nil_array() { return {Nil{.is_array = true}}; }
  static Reply ok() { return {SimpleString{"OK"}}; }
  static Reply simple(std::string text) { return {SimpleString{std::move(text)}}; }
  static Reply error(std::string text, LimitKind limit = LimitKind::kNone) {
    return {ErrorReply{std::move(text)}, limit};
  }
  static Reply error(const Error& cause) { return error(cause.context, cause.limit); }
  static Reply integer(std::int64_t number) { return {number}; }
  static Reply bulk(BytesView bytes) { return {BulkString{Bytes(bytes)}}; }
  static Reply array(std::vector<Reply> items) { return {Array{std::move(items)}}; }
  static Reply set(std::vector<Reply> items) {
    return {Array{.items = std::move(items), .kind = Array::Kind::kSet}};
  }
  // Requires: an even number of items.
  static Reply pairs(std::vector<Reply> items) {
    return {Array{.items = std::move(items), .kind = Array::Kind::kPairs}};
  }
  static Reply map(std::vector<std::pair<Reply, Reply>> items) { return {Map{std::move(items)}}; }
  static Reply map_of_pairs(std::vector<std::pair<Reply, Reply>> items) {
    return {Map{.items = std::move(items), .as_pairs = true}};
  }

  [[nodiscard]] bool is_error() const { return std::holds_alternative<ErrorReply>(value); }
  [[nodiscard]] bool is_traced() const {
    const auto* const parts = std::get_if<Array>(&value);
    return parts != nullptr && parts->kind == Array::Kind::kTraced && parts->items.size() == 2;
  }
  friend bool operator==(const Reply& a, const Reply& b) { return a.value == b.value; }
};

// Instantiates the members of Map before a type trait of Reply needs them. clangd skips the
// function bodies above, and would otherwise report a recursive instantiation in libstdc++.
static_assert(Map{}.items.empty());

inline bool operator==(const Map& a, const Map& b) {
  return a.as_pairs == b.as_pairs && a.items == b.items;
}

// Returns the total length of the strings in `reply`, plus `item_bytes` per value at any depth.
[[nodiscard]] std::size_t size_of(const Reply& reply, std::size_t item_bytes);
// Returns the memory usage of `reply`, in bytes.
[[nodiscard]] std::size_t memory_of(const Reply& reply);

// Appends a compact binary encoding, used for forwarded replies, sessions and the log.
// The first feature level omits Reply::limit.
void encode(const Reply& reply, Bytes& out, FeatureLevel level = kFirstLevel);
// Errors: kCorruption. Nesting is bounded by kMaxReplyDepth.
[[nodiscard]] Result<Reply> decode_reply(BytesView in);

}  // namespace kvcluster::kv
