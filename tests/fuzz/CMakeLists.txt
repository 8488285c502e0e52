include(Fuzz)

kv_fuzz(resp DEPENDS wire)
kv_fuzz(reply DEPENDS wire)
kv_fuzz(peer_frame DEPENDS wire)
kv_fuzz(wal DEPENDS storage disk)
kv_fuzz(wal_damage DEPENDS storage disk)
kv_fuzz(snapshot DEPENDS storage)
kv_fuzz(command DEPENDS script)
kv_fuzz(restore DEPENDS script)
kv_fuzz(rdb_file DEPENDS kv)
kv_fuzz(frontend DEPENDS frontend)
kv_fuzz(http DEPENDS server)

# Generates the seed corpus. Usage: fuzz_seeds <directory>
add_executable(fuzz_seeds EXCLUDE_FROM_ALL seeds_main.cpp)
target_include_directories(fuzz_seeds PRIVATE "${PROJECT_SOURCE_DIR}/cpp"
                                              "${PROJECT_SOURCE_DIR}/tests/cpp"
                                              "${PROJECT_SOURCE_DIR}/tests")
target_link_libraries(fuzz_seeds PRIVATE kvcluster::wire kvcluster::disk)
set_target_properties(fuzz_seeds PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}")
kv_warnings(fuzz_seeds)
add_dependencies(fuzzers fuzz_seeds)
if(NOT KVCLUSTER_FUZZ)
  add_dependencies(tests fuzz_seeds)
  add_test(NAME fuzz.seeds COMMAND fuzz_seeds "${CMAKE_CURRENT_BINARY_DIR}/seeds")
  set_tests_properties(fuzz.seeds PROPERTIES FIXTURES_SETUP fuzz_seeds TIMEOUT 60)
endif()
