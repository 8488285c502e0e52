// Classifies error replies by what they imply for the outcome of the command.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "client/address.hpp"

namespace kvcluster::client {

// docs/reference/protocol.md lists the codes. python/kvcluster/client/error_reply.py has the same
// rules, and tests/data/retry.txt tests both.
enum class ErrorKind : std::uint8_t {
  kRefused,      // the command failed, and would fail on any node
  kNotAdmitted,  // rejected by a limit or an access check; an earlier attempt may have been applied
  kRetryable,    // not applied; may succeed later or on another node
  kRedirect,     // not applied; the error names the leader
  kUnknown,      // may still be applied
  kApplied,      // applied, but the reply is lost or the script failed after writing
};
[[nodiscard]] ErrorKind classify_error(BytesView error);

// Returns true if an error in the handshake ends the call. Otherwise another node may admit the
// client.
[[nodiscard]] bool is_final_in_handshake(BytesView error);

// Returns the leader address in a MOVED or READONLY error.
[[nodiscard]] std::optional<Address> redirect_address(BytesView error);

}  // namespace kvcluster::client
