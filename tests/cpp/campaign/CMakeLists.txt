kv_test(campaign SOURCES campaign_test.cpp DEPENDS campaign)

# Sanitizer builds have no mutant target.
if(NOT TARGET kv_sim_mutants)
  return()
endif()

kv_test(mutants SOURCES mutants_test.cpp DEPENDS base)
target_compile_definitions(mutants_test PRIVATE KV_PROGRAM_DIR="${PROJECT_BINARY_DIR}")
add_dependencies(mutants_test kvstore kv_client kv_proxy election_test kv_sim kv_sim_mutants)

# `./dev test --all` runs these mutants, which are detected within a few seeds. Use kv_sim --mutants
# to run all of them.
foreach(mutant IN ITEMS
        AckBeforeSync EarlyDryRun RaiseKeepsOldSum CommitBeyondMessage StaleAppendTruncates
        DryRunLeaks DurableIndexKept NoSync BatchedApplySkips ReadBeforeNoop SessionForgotten
        CommitOldTerm FollowerReadsTooEarly VoteForStaleLog WipedMemberAdmitted CheckpointBeforeSync)
  add_test(NAME Mutants.SimulatorFinds${mutant}
           COMMAND kv_sim_mutants --first 2 --seeds 40 --seconds 60 --jobs 2 ${mutant})
  set_tests_properties(Mutants.SimulatorFinds${mutant}
                       PROPERTIES TIMEOUT ${KVCLUSTER_TEST_TIMEOUT_S})
endforeach()
foreach(mutant IN ITEMS
        WinnerTakesHighestClock UnrelatedDeletionAborts FailedWatchIgnored AbortKeepsSelection
        ReadWithOldPermissions WriteWithOldPermissions SubscribeBeforeCatchUp LoadingAfterWrite
        MessagesReordered InvalidationOvertakes PopConfirmedEarly LiveOwnerPopsReturned
        HangUpDropsInput NilWithoutTimeout WriteOvertakesConfirmation
        ChangedKeyEvicted ReadFindsDueKey ReadIndexWithoutTime SecondClusterServes
        MajorityForms FollowerReadBeforeNoop ClientsStay
        SubscribeGetsLoading AbandonedWriteRuns UnreadInputRuns StaleForwardAccepted
        OutageConfirmsPop ReplyBeforeApply ReplyBeforeInvalidation
        RetransmittedInputRuns UnsubscribeBeforeCatchUp
        OldEpochAccepted ResumeBeforeFence SavedReplyIgnored OvertakenWriteRuns OvertakenReadRuns
        MissingRepliesTrusted StateAheadOfReplies WatchRenewedByMove ResumedPopUnconfirmed
        ReturnedPopReplied LateSavedReply HungUpStreamResumed PartialFramePassed
        HistorySkipped SubscriptionNotJournaled SubscribeAfterOwnWrite CacheKeptAtMove
        CacheKeptAfterReplies WatchRestartsAtMove ClientIdChangesAtMove CursorAheadOfMessages
        FailedRequestKeepsPops)
  add_test(NAME Mutants.SimulatorFinds${mutant}
           COMMAND kv_sim_mutants --first 1 --seeds 100 --seconds 60 --jobs 2 ${mutant})
  set_tests_properties(Mutants.SimulatorFinds${mutant}
                       PROPERTIES TIMEOUT ${KVCLUSTER_TEST_TIMEOUT_S})
endforeach()
# Few seeds have a cache that followers read under a stable leader.
add_test(NAME Mutants.SimulatorFindsFollowerReadsUnreported
         COMMAND kv_sim_mutants --first 595 --seeds 100 --seconds 30 --jobs 2 FollowerReadsUnreported)
# Few seeds cut a leader off just before it confirms a pop.
add_test(NAME Mutants.SimulatorFindsConfirmationWithoutMajority
         COMMAND kv_sim_mutants --first 180 --seeds 100 --jobs 2 ConfirmationWithoutMajority)
# Few seeds delay a client's write through a long absence.
add_test(NAME Mutants.SimulatorFindsAbsenceIgnored
         COMMAND kv_sim_mutants --first 101 --seeds 100 --jobs 2 AbsenceIgnored)
# Few seeds let a worker hang up between its pop and the reply.
add_test(NAME Mutants.SimulatorFindsPopSentAfterHangUp
         COMMAND kv_sim_mutants --first 101 --seeds 100 --jobs 2 PopSentAfterHangUp)
set_tests_properties(Mutants.SimulatorFindsFollowerReadsUnreported Mutants.SimulatorFindsAbsenceIgnored
                     Mutants.SimulatorFindsConfirmationWithoutMajority
                     Mutants.SimulatorFindsPopSentAfterHangUp
                     PROPERTIES TIMEOUT ${KVCLUSTER_TEST_TIMEOUT_S})
