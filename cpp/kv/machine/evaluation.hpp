// Evaluates one request of a dry run (dry_run.hpp), and builds the request to log in its place.
#pragma once

#include <cstdint>

#include "kv/machine/executor.hpp"

namespace kvcluster::kv {

// The result of a dry run of one request.
struct Evaluation {
  Bytes request;  // to be logged in place of the original
  Reply reply;
  bool aborted = false;  // a limit was exceeded, and `request` holds only the error

  // The change of DataSizes, in bytes. Garbage counts as freed up to the size of what the request
  // wrote, because each entry collects that much.
  std::int64_t growth = 0;
  std::int64_t key_growth = 0;  // the change of DataSizes::keys alone
  bool denies_oom = false;      // Redis would refuse the request above maxmemory
};

// Like Executor::run_entry(), but enforces `limits` and can run Lua. An abort leaves the keyspace
// inconsistent.
// Requires: the executor's keyspace is a throwaway copy. `scripts` is set if the request runs Lua.
[[nodiscard]] Evaluation evaluate_entry(Executor& executor, Index index, const CommandEntry& entry,
                                        const Limits& limits, ScriptEngine* scripts);

}  // namespace kvcluster::kv
