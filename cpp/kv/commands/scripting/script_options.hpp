// Request layout for EVAL, FCALL and their variants:
//   numbers[0]: number of keys
//   args:       source, SHA-1 or function name | user | keys... | arguments...
#pragma once

#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/commands/scripting/library.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv {

namespace flag {
inline constexpr std::uint8_t kBySha = 0x01;  // the first argument is the SHA-1 of the script
}  // namespace flag

// Parses "script numkeys [key ...] [arg ...]".
[[nodiscard]] Status parse_script(Call& call, Request& request);
// Checks that a decoded request, which may come from a peer, has the layout above.
[[nodiscard]] bool is_valid_script(const Request& request);

// Requires: is_valid_script(request).
struct ScriptRequest {
  explicit ScriptRequest(const Request& request);

  BytesView script;
  BytesView user;  // empty for an unrestricted user
  std::uint8_t trace_flags;
  std::span<const BytesView> keys;
  std::span<const BytesView> arguments;
};

// Returns false if the user was deleted after the request was created.
[[nodiscard]] bool script_user_exists(const ReadContext& context, const ScriptRequest& request);
[[nodiscard]] Reply user_deleted_error();

// Returns the context for the writes of a script with these flags, or nullptr if it may not write.
// `context` is nullptr for a read-only call.
[[nodiscard]] const WriteContext* apply_flags(ScriptFlags flags, const WriteContext* context);

// Returns the flags in a script's optional first line, such as "#!lua flags=no-writes".
// Errors: kInvalidArgument, with the error reply as its context.
[[nodiscard]] Result<ScriptFlags> parse_shebang(BytesView text);

}  // namespace kvcluster::kv
