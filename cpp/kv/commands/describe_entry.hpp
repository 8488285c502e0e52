// Identifies the command and user of a log entry or request, for crash reports and the watchdog.
#pragma once

#include "base/bytes.hpp"

namespace kvcluster::kv {

struct EntryDescription {
  BytesView command;
  BytesView user;
};
// Does not allocate. Requires: is_valid_command_entry().
[[nodiscard]] EntryDescription describe_entry(BytesView payload);
// Does not allocate. Requires: inspect_request() accepts `request`.
[[nodiscard]] EntryDescription describe_request(BytesView request);
// Returns the command, followed by the SHA-1 or function name of its first script, if it has one.
// Requires: inspect_request() accepts `request`.
[[nodiscard]] Bytes command_with_script(BytesView request);

}  // namespace kvcluster::kv
