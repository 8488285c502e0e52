# Only contributors use these targets, so they are neither built by default nor installed.
kv_layer(campaign
  SOURCES campaign.cpp report.cpp
  DEPENDS base sim
  PRIVATE_DEPENDS fmt::fmt Threads::Threads kvcluster::version kvcluster::commit)
set_target_properties(kvcluster_campaign PROPERTIES EXCLUDE_FROM_ALL ON)

kv_binary(kv_sim FOR_TESTS
  SOURCES kv_sim_main.cpp
  DEPENDS campaign CLI11::CLI11 fmt::fmt)

# tcmalloc cuts simulation time by 25%, but sanitizers need their own allocator.
if(NOT KVCLUSTER_SANITIZE)
  target_link_libraries(kv_sim PRIVATE kvcluster::dep_tcmalloc)
endif()

# kv_sim_mutants implements `kv_sim --mutants`. Only a build with tests contains the mutants.
if(KVCLUSTER_BUILD_TESTS AND NOT KVCLUSTER_SANITIZE)
  kv_binary(kv_sim_mutants FOR_TESTS
    SOURCES kv_sim_mutants_main.cpp
    DEPENDS sim CLI11::CLI11 fmt::fmt Threads::Threads kvcluster::dep_tcmalloc)
  target_compile_definitions(kv_sim_mutants PRIVATE
                             KV_MUTANT_SEEDS_FILE="${PROJECT_SOURCE_DIR}/tests/data/mutant-seeds.txt")
endif()
