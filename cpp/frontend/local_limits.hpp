// Applies the request limits to work outside the state machine, such as matching a client's
// pattern.
#pragma once

#include <absl/functional/function_ref.h>

#include "base/result.hpp"
#include "frontend/node_view.hpp"
#include "kv/meter.hpp"

namespace kvcluster::frontend {

// Returns a meter that only reports progress, for work that has no request to abort.
[[nodiscard]] kv::Meter unlimited_meter(NodeView& view);

// The memory that a connection needs for each argument that it keeps, such as a channel or an
// awaited key: its copies, and a node in each of about five trees.
inline constexpr std::size_t kKeptArgumentBytes = 416;
inline constexpr std::size_t kKeptArgumentCopies = 5;

// Charges a command for its arguments before it runs. `bytes` is the size of the command, and
// `may_keep` says whether it is a local or blocking command, which no other meter covers.
// Errors: as for run_limited().
[[nodiscard]] Status charge_arguments(NodeView& view, std::size_t count, std::size_t bytes,
                                      bool may_keep);

// Runs `work` under the request limits, and notifies the peers if it runs for a long time.
// Requires: `work` is safe to abort at any use of the meter.
// Errors: kLimitExceeded, with the text of the error reply.
[[nodiscard]] Status run_limited(NodeView& view, absl::FunctionRef<void(kv::Meter&)> work);

// Like run_limited(), but returns the reply of `work` or an error reply.
[[nodiscard]] kv::Reply limited_reply(NodeView& view,
                                      absl::FunctionRef<kv::Reply(kv::Meter&)> work);

}  // namespace kvcluster::frontend
