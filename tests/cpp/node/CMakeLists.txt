kv_test(node
  SOURCES
    backups_test.cpp
    checkpoint_policy_test.cpp
    checkpoint_worker_test.cpp
    damaged_node_test.cpp
    directory_state_test.cpp
    log_writer_test.cpp
    peers_admission_test.cpp
    peers_formation_test.cpp
    peers_links_test.cpp
    peers_membership_test.cpp
    quota_test.cpp
    repair_test.cpp
  DEPENDS node disk)
