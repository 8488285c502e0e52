// Error handling. Every operation that can fail returns a Result<T> or a Status.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <utility>

#include "base/limit_kind.hpp"

namespace kvcluster {

enum class ErrorCode : std::uint8_t {
  kInvalidArgument,  // invalid input; nothing was changed
  kNotFound,         // the requested item does not exist
  kLimitExceeded,    // a configured limit would be exceeded; nothing was changed
  kIo,               // a read, write or sync failed
  kDiskFull,         // out of disk space; reads still work
  kCorruption,       // stored or received data is malformed or fails its checksum
  kVersionMismatch,  // unsupported format or protocol version
  kWrongIdentity,    // belongs to another node or another cluster
  kSuperseded,       // belongs to a cluster that a recovery has replaced
  kBusy,             // locked by another process
  kUnavailable,      // no quorum or no leader; definitely not applied
  kTimeout,          // outcome unknown
  kClosed,           // the connection is closed or the node has stopped
};

[[nodiscard]] std::string_view to_string(ErrorCode code);

struct Error {
  ErrorCode code;
  std::string context;                 // one line that describes the failure and how to fix it
  LimitKind limit = LimitKind::kNone;  // the limit that a client has hit

  // Returns the code and the context, e.g. "corruption: wal-0000000003.seg: ...".
  [[nodiscard]] std::string message() const;
};

template <typename T>
using Result = std::expected<T, Error>;
using Status = Result<void>;

[[nodiscard]] inline std::unexpected<Error> fail(ErrorCode code, std::string context,
                                                 LimitKind limit = LimitKind::kNone) {
  return std::unexpected(Error{code, std::move(context), limit});
}

}  // namespace kvcluster

// Returns from the enclosing function when `expression` is an error.
#define KV_TRY(expression)                                      \
  do {                                                          \
    if (auto kv_try_status = (expression); !kv_try_status) {    \
      return std::unexpected(std::move(kv_try_status).error()); \
    }                                                           \
  } while (false)
