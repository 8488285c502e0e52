kv_layer(node
  SOURCES admission.cpp backups.cpp checkpoint_due.cpp checkpoint_worker.cpp checkpoints.cpp directory_state.cpp disk_space.cpp log_writer.cpp
          mend.cpp message_log.cpp newcomers.cpp node.cpp peers.cpp phase.cpp repair.cpp start.cpp stop.cpp turn.cpp upgrade.cpp
  DEPENDS base raft kv replica storage
  PRIVATE_DEPENDS fmt::fmt)
