kv_layer(base
  SOURCES check.cpp cluster_lineage.cpp crc32c.cpp delay_comparison.cpp digest.cpp endpoint.cpp
          feature_level.cpp result.cpp secret_text.cpp siphash.cpp xxh3.cpp
  PRIVATE_DEPENDS kvcluster::dep_b2 kvcluster::dep_xxhash)

# See mutant.hpp.
if(KVCLUSTER_BUILD_TESTS)
  target_compile_definitions(kvcluster_base PUBLIC KVCLUSTER_MUTANTS)
  target_sources(kvcluster_base PRIVATE mutant.cpp)
  set_source_files_properties(mutant.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endif()
