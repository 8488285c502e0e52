// Per-request limits. They are documented for users in docs/reference/limits.md.
#pragma once

#include <chrono>
#include <cstddef>

#include "base/time.hpp"

namespace kvcluster::kv {

struct Limits {
  // Maximum size of a command, a transaction, a script's writes or a script's reply.
  std::size_t max_request_bytes = 64U << 20U;
  // Maximum memory for one read or dry run (machine/dry_run.hpp), including the Lua heap, the
  // buffered writes and the reply.
  std::size_t max_memory_bytes = 512U << 20U;
  // Maximum duration of one read or dry run.
  Duration max_execution_time = std::chrono::milliseconds(10000);
};

// Upper bound for Limits::max_request_bytes. Peer frames and the WAL are sized for it.
inline constexpr std::size_t kMaxRequestLimit = 128U << 20U;

// Applications recognize a full store by these words of Redis. The cause and the advice follow.
inline constexpr const char* kOomPrefix =
    "OOM command not allowed when used memory > 'maxmemory'. Cause: ";

}  // namespace kvcluster::kv
