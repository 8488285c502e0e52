// Deliberate bugs for mutation testing. kv_sim_mutants enables one mutant at a time, to verify that
// the simulator detects it. No other program can enable one:
//
// - A build without tests, such as a release, compiles the bugs out.
// - A build with tests defines KVCLUSTER_MUTANTS, and all programs share its object files. The
//   linker takes mutated() from mutant.cpp, where it returns false. Only kv_sim_mutants has its
//   own.
//
// Each name describes its bug. A mutant is one statement, `if (mutated(X)) ...`, with nothing else
// in the condition and no `else`, so the surrounding code is correct without it.
#pragma once

#include <cstdint>

namespace kvcluster {

// X(name, description)
#define KVCLUSTER_MUTANT_LIST(X)                                                              \
  /* elections and commit */                                                                  \
  X(CommitOldTerm, "entries of older terms are committed by counting (Figure 8)")             \
  X(ReadBeforeNoop, "reads are served before the leader's no-op is committed")                \
  X(VoteNotDurable, "a vote is sent before the term and vote are durable")                    \
  X(SelfVoteUnrecorded, "a candidate does not record its vote for itself")                    \
  X(TermZeroAfterCompaction, "the last log term is 0 when the whole log is compacted")        \
  X(NoPreVote, "pre-vote is skipped, so a rejoining node deposes the leader")                 \
  X(VoteForStaleLog, "a vote is granted to a candidate with a stale log")                     \
  X(DiskHangKeepsLead, "a leader with a stalled disk keeps sending heartbeats")               \
  X(RepairFloorIgnored, "a node that lost acknowledged entries votes as if it had not")       \
  X(WipedMemberAdmitted, "a member with a wiped disk is admitted as if it had its data")      \
  X(MatchInherited, "a new data directory inherits the match index of the old one")           \
  X(IgnoreBackupOrigin, "an empty member may lead a restored cluster without the backup")     \
  X(TrustShortLog, "a follower's match index includes entries that it has lost")              \
  X(AdmitClone, "a clone of a member repeatedly takes over its connections")                  \
  X(SecondClusterServes, "a node that lost its disk goes on as a cluster of its own")         \
  X(MajorityForms, "empty nodes form a cluster although a listed member is unreachable")      \
  X(CommitBeyondMessage, "a follower commits past the last entry of an AppendEntries")        \
  /* membership changes */                                                                    \
  X(JointMajorityOfOne, "a joint quorum requires only a majority of the old voters")          \
  X(ConfigurationAtCommit, "a configuration is used when it is committed, not when appended") \
  X(NoConfigurationRollback, "a truncated configuration stays in effect")                     \
  X(LearnerCounted, "a learner counts toward the quorum")                                     \
  X(CountLeavingMember, "an outgoing voter counts toward the new configuration's quorum")     \
  X(SnapshotOldMembers, "a snapshot carries the latest configuration instead of its own")     \
  X(UpgradeTooEarly, "the feature level is raised before all members support it")             \
  /* replication and clients */                                                               \
  X(AckOwnTail, "a follower acknowledges its whole log instead of the matched prefix")        \
  X(AckBeforeSync, "a follower acknowledges entries before they are durable")                 \
  X(LeaderCountsUndurable, "a leader counts its unsynced entries toward the quorum")          \
  X(DurableIndexKept, "truncation does not lower the durable index")                          \
  X(StaleAppendTruncates, "a delayed AppendEntries truncates entries from a later one")       \
  X(BatchedApplySkips, "an entry is skipped after a full batch of committed entries")         \
  X(SuccessAfterStepDown, "a write succeeds although another entry replaced it")              \
  X(FailedButCommits, "a write that may still commit is reported as not applied")             \
  X(BlindRetry, "a forwarded write that may have been applied is retried")                    \
  X(SessionForgotten, "a duplicate KV.ONCE is executed again")                                \
  X(SessionsNotInSnapshot, "snapshots omit the sessions")                                     \
  X(ReadRoundReused, "replies to an earlier round confirm a read")                            \
  X(AnyFollowerConfirms, "a follower's request confirms its read without a quorum")           \
  X(FollowerReadBeforeNoop, "a follower gets a read index before the no-op is committed")     \
  X(FollowerReadsTooEarly, "a follower reads before it has applied the read index")           \
  X(EarlyDryRun, "a dry run starts before the leader has applied its whole log")              \
  X(DryRunLeaks, "a dry run writes to the real state")                                        \
  /* per-connection ordering */                                                               \
  X(ReadSkipsOwnWrite, "a read does not wait for the write before it")                        \
  X(FollowerReadOvertakes, "a follower reads before it has applied the write before it")      \
  X(FollowerWriteOvertakes, "a write that the leader answered overtakes an earlier read")     \
  X(ReadEvaluatedLate, "a read sees a later write from its connection")                       \
  X(ReadAfterUnknownWrite, "a read runs although a later write has an unknown outcome")       \
  X(ReturnedCommandOvertaken, "a declined command is retried after later commands")           \
  /* failover */                                                                              \
  X(UncertainTooSoon, "any lost connection makes forwarded writes uncertain")                 \
  X(ForwardNeverExpires, "an unanswered forwarded request never times out")                   \
  X(UseLeaderWallClock, "a new leader resets the cluster time to its wall clock")             \
  /* time */                                                                                  \
  X(LateClockReportAdopted, "a delayed report moves the clock of a follower backwards")       \
  X(WinnerTakesHighestClock, "a new leader jumps to the highest clock of its voters")         \
  X(WallOffsetNotLogged, "a term accepts writes before it has logged its wall offset")        \
  X(ReadFindsDueKey, "a read does not wait for the expiry of a key that is due")              \
  X(ReadIndexWithoutTime, "a follower ignores the leader's time in a read index")             \
  X(PipelinedReadOnOldTime, "a read before a write ignores that write's timestamp")           \
  X(StallStopsTime, "the leader logs no time during a write stall")                           \
  X(ClockJumpIgnored, "a single voter ignores a forward jump of its wall clock")              \
  /* transactions */                                                                          \
  X(UnrelatedDeletionAborts, "the deletion of an unrelated key aborts EXEC")                  \
  X(DeletionForgotten, "EXEC commits although a watched key was created and deleted")         \
  X(FailedWatchIgnored, "EXEC commits after a WATCH that failed")                             \
  X(AbortKeepsSelection, "a SELECT in an aborted transaction takes effect")                   \
  /* permissions */                                                                           \
  X(ReadWithOldPermissions, "a read is not checked again at its read index")                  \
  X(WriteWithOldPermissions, "a write is not checked again when it takes effect")             \
  X(LoginWithOldUsers, "AUTH uses the users of a node that has not caught up")                \
  X(GrantFailsRequests, "granting a permission fails the requests in flight")                 \
  /* connections */                                                                           \
  X(ListenersStay, "a node without a leader keeps its listeners")                             \
  X(HangUpDropsInput, "a failed write to a client drops its unparsed input")                  \
  X(NilWithoutTimeout, "a stopping node answers a blocked client with nil")                   \
  X(ReplyBeforeApply, "a follower with tracking clients replies before it applies the write") \
  X(ReplyBeforeInvalidation, "a read overtakes the invalidations of earlier writes")          \
  X(UnsubscribeBeforeCatchUp, "UNSUBSCRIBE is confirmed before earlier messages")             \
  X(SubscribeBeforeCatchUp, "a follower confirms a subscription before it catches up")        \
  X(LoadingBeforeWrite, "a command fails with LOADING, and the next one is applied")          \
  X(LoadingAfterWrite, "a command fails with LOADING after an earlier one was applied")       \
  X(ClaimNotReleased, "a waiter that gets no element does not wake the next waiter")          \
  X(MessagesReordered, "the messages of one batch are delivered in reverse order")            \
  X(SnapshotSkipsMessages, "subscribers stay connected when a snapshot skips messages")       \
  X(WatchSkipsChanges, "KV.WATCH continues after changes that were compacted")                \
  X(InvalidationOvertakes, "an invalidation is sent before the reply with the old value")     \
  /* outages */                                                                               \
  X(ClientsStay, "a node that cannot serve keeps its Redis clients")                          \
  X(SubscribeGetsLoading, "a command that Redis accepts while it loads fails with LOADING")   \
  X(AbandonedWriteRuns, "a write that an outage delayed runs after its client has hung up")   \
  X(UnreadInputRuns, "input that lay unread in an outage runs after its client has hung up")  \
  X(RetransmittedInputRuns, "input that an outage delayed runs before its hang-up arrives")   \
  X(StaleForwardAccepted, "the leader accepts a write from a member that was silent")         \
  X(AbsenceIgnored, "a node keeps its old connections after a long absence")                  \
  X(CommittedReplyDropped, "a node that was away closes connections before it replies")       \
  X(OutageConfirmsPop, "a node confirms its pops after it has failed its clients")            \
  X(FailedRequestKeepsPops, "a node confirms its pops after it has failed a request")         \
  X(ConfirmationWithoutMajority, "a leader without a majority logs a timed confirmation")     \
  /* redelivery */                                                                            \
  X(PopConfirmedEarly, "a pop is confirmed before its reply has left the node")               \
  X(PopInFlightReturned, "a pop is returned while its request is still in flight")            \
  X(LiveOwnerPopsReturned, "the leader returns the pops of an owner that it hears")           \
  X(OrphanedPopKept, "a restarted node does not return the pops of its last run")             \
  X(PopNeverConfirmed, "the pop of an idle connection stays pending")                         \
  X(WriteOvertakesConfirmation, "a connection's next write precedes its confirmation")        \
  X(PopSentAfterHangUp, "an element is sent to a client that has hung up")                    \
  X(NonBlockingPopReturned, "a non-blocking pop is redelivered")                              \
  /* streams of a proxy */                                                                    \
  X(OldEpochAccepted, "a write of a proxy is applied after a later fence")                    \
  X(ResumeBeforeFence, "a stream resumes before its node has applied the fence")              \
  X(SavedReplyIgnored, "an applied write runs again after a move")                            \
  X(OvertakenWriteRuns, "a write runs after a later write of its stream")                     \
  X(OvertakenReadRuns, "a read that runs again sees a later write of its stream")             \
  X(PastReadTooEarly, "a read that runs again misses the entry before its next write")        \
  X(ChangedKeyReadAgain, "a read runs again on a changed key that has no old version")        \
  X(MissingRepliesTrusted, "a node decides a write that precedes its saved replies")          \
  X(StateAheadOfReplies, "a frame has the state of commands that are not answered")           \
  X(WatchRenewedByMove, "a move forgets the changes to watched keys")                         \
  X(ResumedPopUnconfirmed, "a pop that a stream has received stays with its old node")        \
  X(ReturnedPopReplied, "the reply of a pop stays saved after its element has returned")      \
  X(LateSavedReply, "a saved reply grants a lock that has expired")                           \
  X(StalledNodeKept, "a proxy stays with a node that is stalled")                             \
  X(SlowNodeKept, "a proxy stays with a node that is slow")                                   \
  X(ProxyFleesLoad, "a proxy moves on although the load has followed it")                     \
  X(SilentLinkKept, "a proxy dials no second link beside a silent one")                       \
  X(HungUpStreamResumed, "a stream moves after its client has hung up")                       \
  X(PartialFramePassed, "a proxy passes on a part of a frame, and then moves")                \
  /* slow voters */                                                                           \
  X(SlowLeaderStays, "a leader stays although a majority finds it slow")                      \
  X(OneVoterMovesLeader, "a leader transfers leadership if one voter finds it slow")          \
  X(PriorityOfSlowVoter, "leadership returns to a slow voter with a higher priority")         \
  X(DistantVoterIsSlow, "a voter's distance counts as a delay")                               \
  X(BusyVoterIsSlow, "a voter's load does not excuse its delays")                             \
  X(LeaderFleesLoad, "leadership moves on although the load has followed it")                 \
  X(TimerIncludesOwnVote, "a candidate's timer runs while it syncs its own vote")             \
  X(CursorAheadOfMessages, "a frame's cursor passes a message that waits behind a reply")     \
  X(HistorySkipped, "a subscriber that has moved gets only the new messages")                 \
  X(ShortHistoryTrusted, "a node continues a subscriber whose messages it lacks")             \
  X(SubscriptionNotJournaled, "a move forgets the later changes to a stream's subscriptions") \
  X(SubscribeAfterOwnWrite, "a subscription in doubt starts after its stream's later write")  \
  X(CacheKeptAtMove, "a proxy leaves a node without invalidating its clients' caches")        \
  X(CacheKeptAfterReplies, "a cache keeps the old values of the replies in doubt")            \
  X(WatchRestartsAtMove, "KV.WATCH continues at the next node's latest revision")             \
  X(ClientIdChangesAtMove, "a stream gets a new client ID on each node")                      \
  /* eviction */                                                                              \
  X(FollowerReadsUnreported, "eviction ignores the reads on followers")                       \
  X(ChangedKeyEvicted, "a key is evicted although it was written after it had been sampled")  \
  /* storage and snapshots */                                                                 \
  X(AppliedOutsideCheckpoint, "the applied index is stored separately from the data")         \
  X(CheckpointBeforeSync, "a checkpoint contains entries that are not in the durable log")    \
  X(RaiseKeepsOldSum, "the state checksum is not recomputed at a new feature level")          \
  X(NoSync, "an append is reported durable without a sync")                                   \
  X(TornTailRefused, "a torn tail prevents the node from starting")                           \
  X(TruncateCorruptLog, "corruption in the middle of the log is truncated like a torn tail")  \
  X(SyncRetried, "a failed sync is retried and the result is trusted")                        \
  X(NoDirectorySync, "the directory is not synced after a segment is created")                \
  X(CheckpointOverSnapshot, "a checkpoint in progress overwrites an installed snapshot")      \
  X(SnapshotKeepsTail, "a conflicting tail survives an installed snapshot")                   \
  X(SnapshotNotDurable, "a snapshot is acknowledged while it is only in memory")              \
  X(CompactedTooFar, "the log is compacted beyond the durable checkpoint")

enum class Mutant : std::uint8_t {
  kNone,
#define KVCLUSTER_MUTANT_ENUMERATOR(name, text) k##name,
  KVCLUSTER_MUTANT_LIST(KVCLUSTER_MUTANT_ENUMERATOR)
#undef KVCLUSTER_MUTANT_ENUMERATOR
};

#ifdef KVCLUSTER_MUTANTS

[[nodiscard, gnu::pure]] bool mutated(Mutant mutant) noexcept;

#else

[[nodiscard]] constexpr bool mutated(Mutant) { return false; }

#endif

}  // namespace kvcluster
