// Formats and parses error replies. An error consists of a code, optional machine-readable fields
// and a human-readable message:
//   READONLY leader=2 address=127.0.0.1:7002 node 1 is a follower
// docs/reference/protocol.md lists the codes, their fields, and what they imply about the command's
// outcome.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <utility>

#include "base/bytes.hpp"

namespace kvcluster::kv {

// Redis errors that clients recognize by their full text.
inline constexpr BytesView kNoScript = "NOSCRIPT No matching script. Please use EVAL.";
inline constexpr BytesView kNoSuchKey = "ERR no such key";
inline constexpr BytesView kTooManyClients = "ERR max number of clients reached";

struct ErrorField {
  BytesView name;  // lower case
  std::string value;

  ErrorField(BytesView field, std::string text) : name(field), value(std::move(text)) {}
  ErrorField(BytesView field, std::uint64_t number) : name(field), value(std::to_string(number)) {}
};

// Omits fields whose value is empty or contains a space or control character, because they could
// not be parsed back. Requires: `message` does not start with "name=".
[[nodiscard]] std::string error_line(BytesView code, std::initializer_list<ErrorField> fields,
                                     BytesView message);

// Returns the first word of `line`.
[[nodiscard]] BytesView error_code(BytesView line);

// Returns the value of a field, or an empty view if it is absent. MOVED uses the Redis format, in
// which `slot` and `address` are positional.
[[nodiscard]] BytesView error_field(BytesView line, BytesView name);

}  // namespace kvcluster::kv
