kv_layer(node
  SOURCES
    directory_state.cpp election_log.cpp replica_runner.cpp log_writer.cpp stream_entry_log.cpp node.cpp phase.cpp quota.cpp
    repair.cpp shutdown.cpp stall_reporter.cpp startup.cpp iteration.cpp job_progress.cpp
    change_ring.cpp
    checkpoint/backups.cpp checkpoint/checkpoint_policy.cpp checkpoint/checkpoint_worker.cpp
    checkpoint/checkpoint_scheduler.cpp checkpoint/checkpointing.cpp checkpoint/compaction.cpp
    checkpoint/dumps.cpp checkpoint/exports.cpp checkpoint/saves.cpp checkpoint/snapshot_transfers.cpp
    peers/admission.cpp peers/bootstrap.cpp
    peers/cluster_probe.cpp peers/formation.cpp peers/join_requests.cpp
    peers/local_member.cpp peers/peers.cpp peers/unknown_peers.cpp peers/upgrade.cpp
  DEPENDS base raft kv replica storage
  PRIVATE_DEPENDS fmt::fmt)
