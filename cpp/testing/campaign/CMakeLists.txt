kv_layer(campaign
  SOURCES campaign.cpp report.cpp
  DEPENDS base sim
  PRIVATE_DEPENDS fmt::fmt Threads::Threads kvcluster::version kvcluster::commit)

kv_binary(kv_sim
  SOURCES kv_sim_main.cpp
  DEPENDS campaign CLI11::CLI11 fmt::fmt)

# kv_sim_mutants implements `kv_sim --mutants`. It is built with the tests and never installed.
# tcmalloc cuts simulation time by 25%, but sanitizers need their own allocator.
if(NOT KVCLUSTER_SANITIZE)
  target_link_libraries(kv_sim PRIVATE kvcluster::dep_tcmalloc)
  kv_mutant_program(kv_sim_mutants
    SOURCES kv_sim_mutants_main.cpp
    LAYERS raft replica wire storage disk node frontend sim
    PARTIAL_LAYERS base kv script check
    DEPENDS CLI11::CLI11 fmt::fmt Threads::Threads kvcluster::dep_tcmalloc)
endif()
