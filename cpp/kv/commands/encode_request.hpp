// Turns a client's command into an encoded request (kv/codec/request.hpp).
#pragma once

#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/codec/request.hpp"

namespace kvcluster::kv {

// Returns true if `name` is a data command, ignoring case.
[[nodiscard]] bool is_data_command(BytesView name);
[[nodiscard]] std::unexpected<Error> unknown_command(std::span<const BytesView> args);

// Validates a command's arity, options, numbers and size, and appends the encoded request to `out`.
// For KV.ONCE, the wrapped command is nested in the request. Leaves `out` unchanged on error.
//
// Errors: kInvalidArgument, kLimitExceeded, or kNotFound for an unknown command or subcommand or a
// wrong arity. The error context is the complete RESP error text without the leading '-'.
[[nodiscard]] Result<RequestInfo> encode_request(std::span<const BytesView> args,
                                                 const Limits& limits, Bytes& out,
                                                 const Caller& caller = {});

// Like encode_request(), but honors BLOCK, which encode_request() ignores. If XREAD BLOCK finds no
// new stream entries, its reply is an array of integers: the applied index, followed by the
// position in each stream.
[[nodiscard]] Result<RequestInfo> encode_blocking_request(std::span<const BytesView> args,
                                                          const Limits& limits, Bytes& out,
                                                          const Caller& caller = {});

}  // namespace kvcluster::kv
