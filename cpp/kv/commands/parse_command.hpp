// From the arguments of a client to a request: what the parsers that the rows of commands name have
// in common. All errors carry the whole text of the reply; what is refused here is certainly not in
// the log.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/arguments.hpp"
#include "kv/codec/request.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::kv {

// One command of a client. `args` begins with its name, and has the right count.
struct Call {
  BytesView name;  // lower case
  Arguments args;
  const Asker& asker;
  std::optional<std::int64_t> block_ms{};  // out: how long the client may be kept waiting
  Bytes made{};                            // what an argument of the request may be a view of
};
// Where the keys stand among the arguments of a command that says it by itself: the first, and how
// many.
struct NamedKeys {
  std::size_t first = 0;
  std::size_t count = 0;
};
// The request has the operation and the flags of the command's row.
// Errors: kInvalidArgument or kLimitExceeded.
using Parser = Status (*)(Call& call, Request& request);

// All arguments, as they are.
[[nodiscard]] Status parse_as_given(Call& call, Request& request);

// Into request.numbers, from the first on.
[[nodiscard]] Status parse_numbers(Arguments texts, Request& request);
}  // namespace kvcluster::kv
