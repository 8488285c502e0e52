kv_test(replica
  SOURCES
    absence_test.cpp
    backlog_test.cpp dry_run_queue_test.cpp
    agreed_quota_test.cpp
    cluster_clock_test.cpp
    contact_test.cpp
    data_quota_test.cpp eviction_test.cpp failover_test.cpp
    expired_reads_test.cpp
    follower_reads_test.cpp
    forged_forwarding_test.cpp
    write_queues_test.cpp
    hash_under_load_test.cpp
    health_test.cpp
    held_replies_test.cpp
    in_doubt_test.cpp
    invalid_message_test.cpp
    last_commands_test.cpp
    late_writes_test.cpp
    log_frames_test.cpp
    order_test.cpp
    sequencer_test.cpp
    service_state_test.cpp
    slow_leader_test.cpp
    pending_writes_test.cpp
    pipelines_test.cpp
    purge_schedule_test.cpp
    rehearser_test.cpp
    replica_events_test.cpp
    replica_test.cpp
    retries_test.cpp
    divergence_check_test.cpp
  DEPENDS replica)
