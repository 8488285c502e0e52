kv_test(storage_wal
  SOURCES
    watch_history_test.cpp
    damaged_log_test.cpp
    log_terms_test.cpp
    memory_disk_test.cpp
    persist_order_test.cpp
    posix_disk_test.cpp
    repair_marker_test.cpp
    spare_segments_test.cpp
    wal_crash_test.cpp
    wal_corruption_test.cpp
    wal_space_test.cpp
    wal_reader_test.cpp
    wal_salvage_test.cpp
    wal_test.cpp
  DEPENDS disk storage fmt::fmt)

kv_test(storage_pacing
  SOURCES pacing_test.cpp
  DEPENDS disk storage fmt::fmt)
target_link_options(storage_pacing_test PRIVATE LINKER:--wrap=sync_file_range)

kv_test(storage
  SOURCES
    checkpoint_crash_test.cpp
    checkpoint_corruption_test.cpp
    checkpoint_memory_test.cpp
    checkpoint_test.cpp
    closed_marker_test.cpp
    damaged_key_test.cpp
    data_directory_test.cpp
    flat_tree_test.cpp
    layered_table_test.cpp
    memtable_test.cpp
    restored_directory_test.cpp
    scrub_test.cpp
    snapshot_test.cpp
    store_crash_test.cpp
    store_repair_test.cpp
    store_test.cpp
    tree_pages_test.cpp
  DEPENDS disk storage fmt::fmt)
if(CMAKE_CROSSCOMPILING_EMULATOR)
  target_sources(storage_test PRIVATE small_lmdb_map.cpp)
  target_link_libraries(storage_test PRIVATE kvcluster::dep_lmdb)
  target_link_options(storage_test PRIVATE LINKER:--wrap=mdb_env_set_mapsize)
endif()
