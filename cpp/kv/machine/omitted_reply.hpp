// The error that replaces the long saved reply of a session if the caller does not need that reply
// (see StateMachine::apply()).
#pragma once

#include <cstdint>

#include "kv/error_line.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

[[nodiscard]] inline Reply omitted_reply(std::uint64_t index) {
  return Reply::error(
      error_line("APPLIED", {{"index", index}, {"reason", "omitted"}},
                 "the command was applied. Keep the connection open to get its reply"));
}

[[nodiscard]] inline bool is_omitted(const Reply& reply) {
  const auto* const error = std::get_if<ErrorReply>(&reply.value);
  return error != nullptr && error_field(error->text, "reason") == "omitted";
}

}  // namespace kvcluster::kv
