// What a script is run with, and the form in which the log carries it:
//   args: the text, its SHA-1 or a function's name | the terms | keys... | arguments...
//   terms: varint x 4 Limits | u8 Asker::level | Asker::user to the end
#pragma once

#include <cstddef>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/parse_command.hpp"
#include "kv/request_format.hpp"

namespace kvcluster::kv {

// EVAL and the others: script, how many keys, keys..., arguments...
[[nodiscard]] Status parse_script(Call& call, Request& request);
// What a peer may send: exactly what parse_script() makes.
[[nodiscard]] bool script_fits(const Request& request);

// Requires: script_fits(request).
struct ScriptRequest {
  explicit ScriptRequest(const Request& request);

  BytesView script;
  Limits limits;
  Asker asker;
  std::span<const BytesView> keys;
  std::span<const BytesView> arguments;
};

// The first line of a script may say what it needs: "#!lua flags=no-writes".
struct ScriptHead {
  bool writes = true;
  std::size_t bytes = 0;  // without the end of the line
};
// Errors: kInvalidArgument, with the text of the reply.
[[nodiscard]] Result<ScriptHead> script_head(BytesView text);

// Errors: kLimitExceeded.
[[nodiscard]] Status check_script(BytesView text);
// Of a client: also that it compiles quickly. Older logs may hold scripts that do not.
[[nodiscard]] Status check_new_script(BytesView text);

}  // namespace kvcluster::kv
