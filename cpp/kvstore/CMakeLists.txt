kv_layer(kvstore
  SOURCES cli_flags.cpp cli_options.cpp config_check.cpp config_file.cpp environment.cpp
          peer_list.cpp ready_report.cpp signals.cpp
  DEPENDS server
  PRIVATE_DEPENDS fmt::fmt CLI11::CLI11 nlohmann_json::nlohmann_json kvcluster::dep_toml
                  kvcluster::version)

kv_binary(kvstore SOURCES kvstore_main.cpp DEPENDS kvcluster::kvstore)
# Whole-program optimization reduces the CPU cost of a write by about 10%.
set_target_properties(kvstore PROPERTIES KVCLUSTER_WHOLE_PROGRAM ${KVCLUSTER_WHOLE_PROGRAM})
# Every command allocates memory. tcmalloc reduces the CPU cost of a pipelined write by about 12%
# compared with the C library's allocator. Sanitizers provide their own allocator.
if(NOT KVCLUSTER_SANITIZE)
  target_link_libraries(kvstore PRIVATE kvcluster::dep_tcmalloc)
  target_compile_definitions(kvstore PRIVATE KVCLUSTER_TCMALLOC)
endif()
