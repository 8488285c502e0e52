// Maps connection ids, which each process numbers from 1, to the ids that clients see.
//
// Each process adds a random 52-bit offset. This needs no quorum, disk or clock, and works for any
// node ID. Two processes that accept n connections each share an id with probability n / 2^51.
// Every id is below 2^53, so JavaScript and Lua represent it exactly.
#pragma once

#include <cstdint>
#include <string>

#include "base/result.hpp"

namespace kvcluster::frontend {

class ClientIds {
 public:
  ClientIds() = default;  // client ids equal connection ids
  explicit ClientIds(std::uint64_t random) : offset_(kMinOffset + (random >> 12U)) {}

  [[nodiscard]] std::uint64_t next_connection() { return ++last_connection_; }
  // Connection 0 stands for no connection, and has the id 0.
  [[nodiscard]] std::int64_t of(std::uint64_t connection) const {
    return connection == 0 ? 0 : static_cast<std::int64_t>(offset_ + connection);
  }
  // The inverse of of(). The connection need not exist.
  // Errors: kInvalidArgument, with the text of the error reply, for an id of another process.
  [[nodiscard]] Result<std::uint64_t> local_connection(std::int64_t id) const {
    const std::uint64_t connection = static_cast<std::uint64_t>(id) - offset_;
    if (id <= std::int64_t{kMinOffset} || connection <= last_connection_) return connection;
    return fail(ErrorCode::kInvalidArgument,
                "ERR client ID " + std::to_string(id) +
                    " belongs to another node, or predates a restart. This command requires both "
                    "connections to use the same node");
  }

 private:
  // Smaller numbers are not the id of any client.
  static constexpr std::uint64_t kMinOffset = std::uint64_t{1} << 40U;

  std::uint64_t offset_ = 0;
  std::uint64_t last_connection_ = 0;
};

}  // namespace kvcluster::frontend
