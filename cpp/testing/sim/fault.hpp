// Fault definitions. The schedule is generated from the seed before a run starts, so the run can be
// replayed with some faults omitted.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace kvcluster::sim {

enum class FaultKind : std::uint8_t {
  // Network. For the four partitions, `amount` is 0 to drop frames, 1 to delay them, or 2 to also
  // reset the connections.
  kIsolate,   // partitions off `node`, and among more than three nodes also a lower `peer`
  kCutPair,   // partitions `node` from `peer`
  kOneWay,    // blocks traffic from `node` to `peer`
  kRing,      // nodes reach only their neighbors (with three nodes, one link is cut)
  kLossy,     // drops `amount` of every 1000 frames on all links
  kSlowLink,  // adds `amount` microseconds of latency from `node` to `peer`
  kCorrupt,   // flips a bit in the next frame from `node` to `peer`
  kReset,     // resets the connections between `node` and `peer`
  // Processes
  kKill,             // kills the process and restarts it after `duration`
  kStop,             // graceful shutdown with leadership transfer, then a restart
  kPowerCut,         // crashes the machine, which loses unsynced data
  kPowerCutInWrite,  // like kPowerCut, after `amount` more disk operations
  kPause,            // SIGSTOP
  kPauseLeader,      // pauses the leader until the other nodes commit without it
  kOverload,         // delays the leader's input by `amount` us, then transfers leadership
  kWipe,             // restarts the node with an empty disk
  // Disk
  kSlowDisk,           // adds `amount` microseconds to every sync
  kHungDisk,           // blocks all writes
  kFullDisk,           // leaves `amount` bytes of free space
  kWriteError,         // fails one disk operation after `amount` successful ones
  kCorruptCheckpoint,  // flips a bit in the checkpoint, found by a later read or startup
  kCorruptLog,         // flips a bit in the synced log and crashes the node
  kMisdirectedWrite,   // like kCorruptLog, but moves a sector to the wrong offset
  kDestroyLog,         // like kCorruptLog, but corrupts the entire log
  kLyingDisk,          // loses all writes since the fault began, even synced ones
  // Other
  kMemory,           // corrupts the in-memory state checksum
  kClockJump,        // steps the wall clock by `amount` - kClockJumpBias milliseconds
  kTransfer,         // transfers leadership to `node`
  kLoadSpike,        // multiplies the client request rate by `amount`
  kCheckpoint,       // forces a checkpoint
  kCrashNewLeaders,  // cuts power to each new leader within `amount` us or when it commits
  kClone,            // starts a second process from a copy of the member's disk
  kMembers,          // adds `node`, or replaces (`amount` 0), removes (1) or moves (2) it
  kUpgrade,          // raises the feature level (`amount` 0) or switches the node's version
};
inline constexpr std::size_t kFaultKinds = 34;
// Added to the `amount` of a kClockJump so that it can encode negative steps.
inline constexpr std::int64_t kClockJumpBias = std::int64_t{1} << 40U;

[[nodiscard]] std::string_view to_string(FaultKind kind);

struct Fault {
  Duration at{};  // since the start of the run
  FaultKind kind{};
  std::uint8_t node = 1;
  std::uint8_t peer = 2;
  Duration duration{};
  std::uint64_t amount = 0;

  friend bool operator==(const Fault&, const Fault&) = default;
};

// Returns a one-line description.
[[nodiscard]] std::string describe(const Fault& fault);

struct Profile;
// Returns the fault schedule for a run, sorted by time. The number of faults is capped.
[[nodiscard]] std::vector<Fault> generate_faults(const Profile& profile, std::uint64_t seed,
                                                 Duration time);

}  // namespace kvcluster::sim
