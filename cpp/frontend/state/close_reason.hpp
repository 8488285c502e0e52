// The reasons for which a connection runs no further commands, and closes after its last reply.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

namespace kvcluster::frontend {

enum class CloseReason : std::uint8_t {
  kQuit,
  kHangUp,
  kHangUpInOutage,
  kProtocolError,
  kKilled,
  kAccessRevoked,
  kUnknownOutcome,
  kPopReturned,
  kRdbTransferEnded,
  kNodeStopping,
  kNodeUnavailable,
  kLongAbsence,
  kNotResumed,
  kMessagesSkipped,
  kMessagesGone,
};

// Returns true if another node could continue the connection.
[[nodiscard]] constexpr bool is_outage(CloseReason reason) {
  using enum CloseReason;
  return reason == kUnknownOutcome || reason == kPopReturned || reason == kNodeStopping ||
         reason == kNodeUnavailable || reason == kLongAbsence || reason == kMessagesSkipped;
}

[[nodiscard]] constexpr std::string_view describe(CloseReason reason) {
  constexpr std::string_view kTexts[] = {
      "the client sent QUIT",
      "the client hung up",
      "the client hung up during an outage",
      "the client violated the protocol",
      "CLIENT KILL selected the client",
      "the client's user lost its access",
      "the outcome of a write is unknown",
      "a popped element was returned to its key",
      "the RDB transfer has ended",
      "this node is stopping",
      "this node cannot serve",
      "the cluster has served without this node",
      "the stream of a proxy cannot continue after its move",
      "this node installed a snapshot, and may have missed messages",
      "the next node no longer has the messages that the subscriber has missed",
  };
  return kTexts[std::to_underlying(reason)];
}

}  // namespace kvcluster::frontend
