# The extension module kvcluster._core. It does not export the symbols of the static libraries.
pybind11_add_module(_core MODULE NO_EXTRAS
  bind_backup.cpp
  bind_check.cpp
  bind_digest.cpp
  bind_migrate.cpp
  bind_node.cpp
  bind_node_options.cpp
  bind_raft_core.cpp
  bind_raft_effects.cpp
  bind_raft_events.cpp
  bind_raft_log.cpp
  bind_raft_messages.cpp
  bind_redirect.cpp
  bind_resp.cpp
  bind_scripted_cluster.cpp
  bind_sim.cpp
  bind_state.cpp
  bind_wal.cpp
  checked_core.cpp
  checked_wal.cpp
  errors.cpp
  module.cpp
  owned_node.cpp
  value_class.cpp)
target_include_directories(_core PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}")
target_link_libraries(_core PRIVATE kvcluster::base kvcluster::raft kvcluster::kv kvcluster::script
                                    kvcluster::replica kvcluster::storage kvcluster::kvstore
                                    kvcluster::migrate kvcluster::check kvcluster::sim)
target_link_options(_core PRIVATE LINKER:--exclude-libs,ALL)
kv_warnings(_core)

kv_install_module(_core kvcluster)
