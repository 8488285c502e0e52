// Formats replies as text or JSON.
#pragma once

#include <cstdint>
#include <string>

#include "kv/reply.hpp"

namespace kvcluster::client {

enum class Shape : std::uint8_t {
  kPlain,
  kPairs,   // a map, which RESP2 sends as a flat array
  kStatus,  // a RESP3 KV.STATUS reply; summarized in text (status_text.hpp), complete in JSON
  kHash,    // a KV.HASH FULL reply, whose values are given names
};

// Formats one value per line, with nested values indented and pairs as "name: value". There is no
// trailing newline.
[[nodiscard]] std::string to_text(const kv::Reply& reply, Shape shape);

// Returns one line of JSON. A string that is not valid UTF-8 becomes {"hex": "..."}.
[[nodiscard]] std::string to_json(const kv::Reply& reply, Shape shape);

// {"ok": false, "outcome": ..., "error": ...} on one line.
[[nodiscard]] std::string error_json(const std::string& outcome, const std::string& error);

}  // namespace kvcluster::client
