kv_layer(node
  SOURCES backups.cpp checkpoint_due.cpp checkpoint_worker.cpp checkpoints.cpp directory_state.cpp log_writer.cpp
          engine.cpp message_log.cpp node.cpp phase.cpp quota.cpp repair.cpp shutdown.cpp stall_reporter.cpp startup.cpp turn.cpp
          peers/admission.cpp peers/formation.cpp peers/join_requests.cpp peers/local_member.cpp
          peers/peers.cpp peers/unknown_peers.cpp peers/upgrade.cpp
  DEPENDS base raft kv replica storage
  PRIVATE_DEPENDS fmt::fmt)
