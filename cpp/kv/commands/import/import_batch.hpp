// Translates a part of a Redis replication stream into the writes of KV.IMPORT APPLY.
#pragma once

#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv {

// Appends one encoded write to `request.args` for each write in `commands`, a sequence of RESP
// arrays. The new arguments are views into `call.scratch`.
// Errors: kInvalidArgument.
[[nodiscard]] Status parse_import_batch(BytesView commands, Call& call, Request& request);

// Shortens `text` and escapes its unprintable bytes, for an error message.
[[nodiscard]] Bytes printable_excerpt(BytesView text);

}  // namespace kvcluster::kv
