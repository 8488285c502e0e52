// The limits that a request or a connection can hit. The code that enforces a limit attaches its
// kind to the error, and the client's node logs and counts it (frontend/stats/limit_hits.hpp).
#pragma once

#include <cstdint>

namespace kvcluster {

// These values are part of the encoding of replies. Do not change or reuse them.
enum class LimitKind : std::uint8_t {
  kNone = 0,
  kExecutionTime = 1,
  kRequestMemory = 2,
  kRequestSize = 3,
  kScriptOutput = 4,
  kScriptTotal = 5,
  kStoredScripts = 6,
  kDataSize = 7,
  kDiskSpace = 8,
  kStringSize = 9,
  kInlineSize = 10,
  kDatabases = 11,
  kLuaStack = 12,
  kLuaSource = 13,
  kLibraryLoad = 14,
  kSavedReply = 15,
  kAclSize = 16,
  kWatches = 17,
  kWatchHistory = 18,
  kTrackedKeys = 19,
  kWaitingRequests = 20,
  kBackups = 21,
  kClientList = 22,
  kUnauthenticatedSize = 23,
  kUnauthenticatedArgs = 24,
  kHandshakeTime = 25,
  kConnections = 26,
  kConnectionShare = 27,
  kClientMemory = 28,
  kUnreadMessages = 29,
};

inline constexpr LimitKind kLastLimitKind = LimitKind::kUnreadMessages;

}  // namespace kvcluster
