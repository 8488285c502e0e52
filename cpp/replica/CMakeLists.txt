kv_layer(replica
  SOURCES abandoned_pops.cpp absence_tracker.cpp applier.cpp apply_entry.cpp writes/dry_run_queue.cpp bootstrap.cpp change_ring.cpp clock/cluster_clock.cpp writes/data_quota.cpp
          writes/evictor.cpp writes/forwarder.cpp genesis.cpp health.cpp log_frames.cpp outbox.cpp
          writes/pending_writes.cpp writes/proposer.cpp clock/purge_schedule.cpp replica.cpp
          read_index.cpp request_batch.cpp writes/responder.cpp divergence_check.cpp writes/router.cpp sequencer.cpp
          clock/timekeeper.cpp receive.cpp rehearser.cpp service_state.cpp
  DEPENDS base raft kv script
  PRIVATE_DEPENDS fmt::fmt absl::flat_hash_map absl::node_hash_map)
