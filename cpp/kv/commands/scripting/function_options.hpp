// Parses the first line of a library. Each error's context is the complete error reply.
#pragma once

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv {

// Extracts the name from a library's first line, such as "#!lua name=mylib".
// Errors: kInvalidArgument.
[[nodiscard]] Result<BytesView> parse_library_name(BytesView source);

}  // namespace kvcluster::kv
