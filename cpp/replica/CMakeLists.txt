kv_layer(replica
  SOURCES apply_entry.cpp barrier.cpp bootstrap.cpp change_ring.cpp cluster_clock.cpp condition.cpp effects.cpp forwarder.cpp forwarding.cpp genesis.cpp hash_pace.cpp log_frames.cpp pending_reads.cpp pending_writes.cpp
          proposals.cpp purge_pace.cpp replica.cpp request_batch.cpp requests.cpp root_check.cpp
  DEPENDS base raft kv
  PRIVATE_DEPENDS fmt::fmt absl::flat_hash_map)
