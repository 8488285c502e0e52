// Maps connection ids, which each process numbers from 1, to the ids that clients see.
//
// Each process adds a random 52-bit offset. This needs no quorum, disk or clock, and works for any
// node ID. Two processes that accept n connections each share an id with probability n / 2^51.
// A proxy's stream keeps its id on every node, so that id is a keyed hash in a range of its own.
// Every id is below 2^53, so JavaScript and Lua represent it exactly.
#pragma once

#include <cstdint>
#include <string>

#include "base/codec.hpp"
#include "base/result.hpp"
#include "base/siphash.hpp"

namespace kvcluster::frontend {

class ClientIds {
 public:
  ClientIds() = default;  // client ids equal connection ids
  explicit ClientIds(std::uint64_t random) : offset_(kMinOffset + (random >> 12U)) {}

  [[nodiscard]] std::uint64_t next_connection() { return ++last_connection_; }
  [[nodiscard]] std::int64_t of(std::uint64_t connection) const {
    return static_cast<std::int64_t>(offset_ + connection);
  }
  // `proxy` is the secret ID of the stream's proxy.
  [[nodiscard]] static std::int64_t of_stream(BytesView proxy, std::uint64_t stream) {
    Decoder key(proxy);
    const std::uint64_t hash = siphash13({key.u64(), key.u64()}, std::to_string(stream));
    return static_cast<std::int64_t>(kMinStreamId + (hash >> 13U));
  }
  [[nodiscard]] static bool is_of_stream(std::int64_t id) {
    return id >= std::int64_t{kMinStreamId};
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
  static constexpr std::uint64_t kMinStreamId = std::uint64_t{3} << 51U;

  std::uint64_t offset_ = 0;
  std::uint64_t last_connection_ = 0;
};

}  // namespace kvcluster::frontend
