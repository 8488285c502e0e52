// Hit counters for rare code paths. A path that no seed of a long campaign reaches is untested.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvcluster::sim {

// X(name, description)
#define KVCLUSTER_SIM_PATHS(X)                                                \
  X(ElectionTimeout, "a follower's election timeout expired")                 \
  X(LeaderLost, "a closed connection started a fast election")                \
  X(PreVoteRejected, "a pre-vote was rejected because the leader is active")  \
  X(VoteRejected, "a vote was rejected")                                      \
  X(CheckQuorumStepDown, "a leader without a quorum stepped down")            \
  X(DiskStallStepDown, "a leader whose disk hung stepped down")               \
  X(NewTermStepDown, "a leader saw a newer term")                             \
  X(Transferred, "leadership was transferred")                                \
  X(TransferAborted, "a leadership transfer was aborted")                     \
  X(LogTruncated, "a follower truncated conflicting entries")                 \
  X(FollowerCaughtUp, "a follower caught up")                                 \
  X(SnapshotSending, "a snapshot was sent")                                   \
  X(SnapshotInstalled, "a snapshot was installed")                            \
  X(SnapshotUnavailable, "a snapshot could not be read")                      \
  X(SnapshotRejected, "a snapshot failed its hash check")                     \
  X(CheckpointSuperseded, "a snapshot superseded a running checkpoint")       \
  X(CheckpointWritten, "a checkpoint became durable")                         \
  X(CheckpointLost, "a crash interrupted a checkpoint")                       \
  X(FileCompacted, "a checkpoint file was compacted")                         \
  X(LogReset, "the log was reset after a snapshot")                           \
  X(LogResetAtStart, "recovery completed the log reset after a snapshot")     \
  X(LogCompacted, "the log was compacted")                                    \
  X(SegmentRotated, "the log rotated to a new segment")                       \
  X(SegmentRecycled, "a segment was recycled")                                \
  X(SparePreallocated, "a spare segment was preallocated while idle")         \
  X(ScrubFoundCorruption, "scrubbing found corruption")                       \
  X(TornTail, "recovery truncated a torn write")                              \
  X(UnsyncedSurvived, "unsynced entries survived a crash")                    \
  X(CrashInWrite, "a node crashed during a write")                            \
  X(GroupCommit, "one sync made several batches durable")                     \
  X(DiskFull, "a node stopped with ENOSPC")                                   \
  X(WriteRejected, "a write was rejected because the disk is full")           \
  X(QuotaCleared, "a node dropped back below its disk quota")                 \
  X(NodeFailed, "a node exited with a disk error")                            \
  X(Stopped, "a node shut down gracefully")                                   \
  X(FatalCorruption, "a node exited with unrecoverable corruption")           \
  X(CorruptionFound, "corruption was detected")                               \
  X(ColdRead, "work waited for a cold record")                                \
  X(CorruptRecordRead, "a corrupt record interrupted an iteration")           \
  X(Diverged, "a node's state differed from the majority's")                  \
  X(RepairStarted, "a node discarded its state to start a repair")            \
  X(RepairResumed, "a repair resumed after a restart")                        \
  X(RepairCompleted, "a repair completed")                                    \
  X(BatchedApply, "committed entries were applied in batches")                \
  X(FollowerRead, "the leader confirmed a read index for a follower")         \
  X(Forwarded, "a follower forwarded a write")                                \
  X(ForwardNotSent, "a command could not be forwarded and was queued")        \
  X(NotLeader, "a client was redirected to the leader")                       \
  X(NoLeader, "a request timed out waiting for a leader")                     \
  X(Uncertain, "a write ended with an unknown outcome")                       \
  X(ProvenNotApplied, "a different entry was committed at a write's index")   \
  X(OnceRetried, "an exactly-once command was retried")                       \
  X(OnceDeduplicated, "a retry got the reply saved in its session")           \
  X(ScriptRun, "a write was wrapped in a script")                             \
  X(ScriptBySha, "EVALSHA ran a stored script")                               \
  X(ScriptUnknown, "EVALSHA did not find its script")                         \
  X(ScriptFailed, "a script failed after a write")                            \
  X(ScriptUsedRandom, "a script used randomness")                             \
  X(TimeExceeded, "a request exceeded the execution time limit")              \
  X(MemoryExceeded, "a request exceeded the memory limit")                    \
  X(SizeExceeded, "a script exceeded the request size limit")                 \
  X(TransactionAborted, "a limit aborted a transaction")                      \
  X(WriteTransaction, "a mixed transaction was applied")                      \
  X(ReadTransaction, "a transaction ran without a log entry")                 \
  X(DryRunCompared, "an applied entry was compared with its dry run")         \
  X(DryRunReplaced, "another leader replaced an evaluated entry")             \
  X(BusyAnnounced, "a long request sent heartbeats")                          \
  X(PopWoken, "a blocked pop was woken")                                      \
  X(PopWokenInNewTerm, "a blocked pop was woken after an election")           \
  X(MessageDelivered, "a node delivered published messages")                  \
  X(ReadExpired, "a read timed out")                                          \
  X(LocalReadWaited, "a local read waited for its index")                     \
  X(Pipelined, "pipelined commands got their replies in order")               \
  X(PipelineForwarded, "a pipeline was served through a follower")            \
  X(PipelineLoading, "a pipeline received LOADING")                           \
  X(HalfClosed, "a client half-closed its connection")                        \
  X(SendBufferFull, "a slow client filled the node's send buffer")            \
  X(WriteAbandoned, "a client gave up on a write and hung up")                \
  X(WriteOvertook, "a write overtook within the guarantee's limits")          \
  X(RepliedAfterAbsence, "a node that was away answered a write and closed")  \
  X(ClosedAfterAbsence, "a node that was away closed its clients")            \
  X(ListenerNotified, "a listener received a change")                         \
  X(ListenerClosed, "a node without a leader closed a listener")              \
  X(LockExpired, "a lock expired and was granted again")                      \
  X(LockUncertain, "a delayed grant of a lock became UNCERTAIN")              \
  X(WatchFailed, "EXEC followed a WATCH that had failed")                     \
  X(PermissionGranted, "a user gained a permission during its requests")      \
  X(CommandRevoked, "a command failed after a revocation")                    \
  X(SecondCluster, "a member started alone on an empty disk")                 \
  X(KeyEvicted, "a key was evicted to stay below the quota")                  \
  X(JobRepeated, "a job was delivered twice after an outage")                 \
  X(JobDropped, "a worker could not record its job in an outage")             \
  X(LearnerPromoted, "a learner that had caught up became a voter")           \
  X(VotersChanged, "a change of the voter set completed")                     \
  X(DisksFilled, "clients filled all disks and then freed them")              \
  X(SyncedWritesLost, "a disk lost synced writes")                            \
  X(EntriesLost, "a leader resent entries that a follower had lost")          \
  X(StaleLink, "a node reconnected because its peer had restarted")           \
  X(DiskReplaced, "a member with a wiped disk rejoined")                      \
  X(Expired, "cluster time was advanced to expire a key")                     \
  X(WatchConflict, "a watched key aborted a transaction")                     \
  X(StreamTrimmed, "a stream was trimmed")                                    \
  X(MultiPageRead, "a client read a multi-page collection")                   \
  X(PeerRejected, "a node with a wiped disk was rejected")                    \
  X(GenesisAccepted, "an empty node accepted the genesis entry")              \
  X(FrameCorrupt, "a corrupted frame closed a connection")                    \
  X(LinkReplaced, "a link switched to a new connection")                      \
  X(SnapshotContinued, "a snapshot continued on a new connection")            \
  X(HalfOpen, "a half-open connection was replaced")                          \
  X(MemberAdded, "a node was added as a learner")                             \
  X(MemberLeft, "a removed member exited")                                    \
  X(LevelRaised, "the cluster's feature level was raised")                    \
  X(Downgraded, "a node was downgraded")                                      \
  X(CloneRejected, "a clone of a member was rejected")                        \
  X(QuorumNotReady, "healing began with most voters starting or in repair")   \
  X(StreamResumed, "a proxy continued a stream on a new connection")          \
  X(StreamError, "a command got an error instead of continuing after a move") \
  X(StreamClosed, "a proxy closed a connection after a failure")              \
  X(StreamEnded, "a stopping proxy ended a connection without a doubt")       \
  X(ListenerMoved, "a listener behind a proxy received a push after a move")  \
  X(StreamReleased, "a stream exceeded the memory budget of its proxy")       \
  X(StateHashesCompared, "state checksums were compared")

enum class Path : std::uint8_t {
#define KVCLUSTER_SIM_ENUMERATOR(name, text) k##name,
  KVCLUSTER_SIM_PATHS(KVCLUSTER_SIM_ENUMERATOR)
#undef KVCLUSTER_SIM_ENUMERATOR
      kCount
};
inline constexpr std::size_t kPathCount = static_cast<std::size_t>(Path::kCount);

struct PathName {
  std::string_view name;
  std::string_view text;
};
inline constexpr std::array<PathName, kPathCount> kPathNames = {{
#define KVCLUSTER_SIM_NAME(name, text) {#name, text},
    KVCLUSTER_SIM_PATHS(KVCLUSTER_SIM_NAME)
#undef KVCLUSTER_SIM_NAME
}};

class Coverage {
 public:
  void hit(Path path) { ++counts_[static_cast<std::size_t>(path)]; }
  [[nodiscard]] std::uint64_t count(Path path) const {
    return counts_[static_cast<std::size_t>(path)];
  }
  void add(const Coverage& other) {
    for (std::size_t i = 0; i < kPathCount; ++i) counts_[i] += other.counts_[i];
  }

 private:
  std::array<std::uint64_t, kPathCount> counts_{};
};

}  // namespace kvcluster::sim
