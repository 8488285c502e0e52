kv_layer(bench
  SOURCES clocks.cpp find_leader.cpp histogram.cpp key_chooser.cpp link.cpp load.cpp
          reply_counter.cpp report.cpp run_stats.cpp workload.cpp
  DEPENDS base client
  PRIVATE_DEPENDS fmt::fmt nlohmann_json::nlohmann_json)

kv_binary(kv_bench
  SOURCES kv_bench_main.cpp
  DEPENDS bench CLI11::CLI11 fmt::fmt)

# The microbenchmarks require Google Benchmark (Debian: libbenchmark-dev). They are not built by
# the `all` or `tests` targets.
find_package(benchmark QUIET)
if(benchmark_FOUND)
  add_executable(micro_bench EXCLUDE_FROM_ALL
    micro/codec_bench.cpp micro/raft_bench.cpp micro/replica_bench.cpp micro/state_bench.cpp
    micro/wal_bench.cpp)
  target_include_directories(micro_bench PRIVATE "${PROJECT_SOURCE_DIR}/cpp")
  target_link_libraries(micro_bench PRIVATE
    kvcluster::wire kvcluster::disk fmt::fmt benchmark::benchmark benchmark::benchmark_main)
  set_target_properties(micro_bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}")
  kv_warnings(micro_bench)
endif()
