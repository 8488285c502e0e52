#include "testing/sim/checks/invariants.hpp"

namespace kvcluster::sim {

std::string_view to_string(Check check) {
  switch (check) {
    case Check::kElectionSafety:
      return "election safety";
    case Check::kLogMatching:
      return "log matching";
    case Check::kLeaderCompleteness:
      return "leader completeness";
    case Check::kStateMachineSafety:
      return "state machine safety";
    case Check::kStateHash:
      return "state hash";
    case Check::kMonotonicIndexes:
      return "monotonic indexes";
    case Check::kIndexOrder:
      return "applied <= commit <= last";
    case Check::kDurableAck:
      return "durable acknowledgement";
    case Check::kDurability:
      return "durability";
    case Check::kMatchIndex:
      return "match index";
    case Check::kConfiguration:
      return "configuration";
    case Check::kExactlyOnce:
      return "exactly once";
    case Check::kLinearizable:
      return "linearizability";
    case Check::kLogOrder:
      return "log order";
    case Check::kMonotonicReads:
      return "monotonic reads";
    case Check::kReplies:
      return "replies";
    case Check::kUncertain:
      return "unjustified UNCERTAIN";
    case Check::kStreams:
      return "streams";
    case Check::kDryRun:
      return "dry run";
    case Check::kMessages:
      return "messages";
    case Check::kWakeUps:
      return "wake-ups";
    case Check::kListeners:
      return "listeners";
    case Check::kPushOrder:
      return "order of pushes";
    case Check::kRedelivery:
      return "redelivery";
    case Check::kHangUps:
      return "hang-ups";
    case Check::kAbandonedWrites:
      return "abandoned writes";
    case Check::kAvailability:
      return "availability";
    case Check::kLocks:
      return "locks";
    case Check::kWatch:
      return "watch";
    case Check::kConnectionState:
      return "connection state";
    case Check::kPermissions:
      return "permissions";
    case Check::kResend:
      return "resend";
    case Check::kProxy:
      return "proxy";
    case Check::kRecovery:
      return "recovery";
    case Check::kWipedNodeRejected:
      return "wiped node rejected";
    case Check::kOneCluster:
      return "one cluster";
    case Check::kLiveness:
      return "liveness";
    case Check::kConvergence:
      return "convergence";
    case Check::kStableTerm:
      return "stable term";
    case Check::kResourceRelease:
      return "resource release";
    case Check::kTime:
      return "time";
    case Check::kExpiry:
      return "expiry";
    case Check::kFalseAlarm:
      return "false alarm";
    case Check::kRepair:
      return "repair";
    case Check::kUniqueProcess:
      return "unique process";
    case Check::kQuota:
      return "quota";
    case Check::kEviction:
      return "eviction";
    case Check::kSickNodes:
      return "sick nodes";
    case Check::kAssertion:
      return "assertion";
  }
  return "?";
}

}  // namespace kvcluster::sim
