// KV.IMPORT applies batches of writes from another server exactly once and in order. Each batch
// moves the position in the import record (state/import_state.hpp) with a compare-and-set.
#pragma once

#include "kv/state/operation.hpp"

namespace kvcluster::kv {

// Runs KV.IMPORT APPLY in a dry run, and appends the request to log to `logged`. That request holds
// only the writes that ran. Those that ran Lua, such as FUNCTION LOAD, are replaced by their
// effects.
[[nodiscard]] Reply evaluate_import_batch(const WriteContext& context, const Request& batch,
                                          Bytes& logged);

}  // namespace kvcluster::kv
