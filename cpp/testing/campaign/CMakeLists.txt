# Only contributors use these targets, so they are neither built by default nor installed.
kv_layer(campaign
  SOURCES campaign.cpp report.cpp
  DEPENDS base sim
  PRIVATE_DEPENDS fmt::fmt Threads::Threads kvcluster::version kvcluster::commit)
set_target_properties(kvcluster_campaign PROPERTIES EXCLUDE_FROM_ALL ON)

kv_binary(kv_sim FOR_TESTS
  SOURCES kv_sim_main.cpp
  DEPENDS campaign CLI11::CLI11 fmt::fmt)

# kv_sim_mutants implements `kv_sim --mutants`.
# tcmalloc cuts simulation time by 25%, but sanitizers need their own allocator.
if(NOT KVCLUSTER_SANITIZE)
  target_link_libraries(kv_sim PRIVATE kvcluster::dep_tcmalloc)
  kv_mutant_program(kv_sim_mutants
    SOURCES kv_sim_mutants_main.cpp
    LAYERS raft kv replica wire storage disk node frontend sim
    DEPENDS CLI11::CLI11 fmt::fmt Threads::Threads kvcluster::dep_tcmalloc)
endif()
