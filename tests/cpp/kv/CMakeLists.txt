kv_test(kv
  SOURCES
    commands/bit_commands_test.cpp
    commands/bitfield_commands_test.cpp
    change_observer_test.cpp
    commands/collection_commands_test.cpp
    commands/command_syntax_test.cpp
    commands/command_work_test.cpp
    commands/command_table_test.cpp
    corrupt_records_test.cpp
    commands/databases_test.cpp
    checksum_levels_test.cpp
    dictionary_test.cpp
    digests_test.cpp
    dry_run_test.cpp due_keys_test.cpp
    commands/dump_commands_test.cpp
    encode_request_test.cpp
    error_line_test.cpp
    commands/expiry_commands_test.cpp
    commands/field_expiry_test.cpp
    commands/geo_test.cpp
    glob_test.cpp
    commands/hyperloglog_test.cpp
    commands/import_commands_test.cpp
    inspect_request_test.cpp
    commands/keyspace_commands_test.cpp
    large_collections_test.cpp
    lazy_freeing_test.cpp
    commands/lcs_command_test.cpp
    long_double_test.cpp
    long_keys_test.cpp
    long_values_test.cpp
    long_work_test.cpp
    map_table_test.cpp
    commands/object_commands_test.cpp
    operation_levels_test.cpp
    overflow_test.cpp
    page_test.cpp
    past_read_test.cpp
    proxied_writes_test.cpp
    commands/redelivery_test.cpp
    random_history_test.cpp
    rdb_reader_test.cpp
    rehearsal_test.cpp
    reply_test.cpp
    request_encoding_test.cpp
    saved_replies_test.cpp
    commands/scan_test.cpp
    sequence_test.cpp
    session_test.cpp
    commands/sort_commands_test.cpp
    commands/stream_commands_test.cpp
    stream_test.cpp
    commands/string_commands_test.cpp
    string_value_test.cpp
    commands/transaction_test.cpp
    users_test.cpp
    commands/watch_test.cpp
  DEPENDS script kv fmt::fmt)

# A program of its own, because it replaces operator new.
kv_test(entry_cost SOURCES entry_cost_test.cpp DEPENDS script kv fmt::fmt)
target_include_directories(entry_cost_test PRIVATE "${PROJECT_SOURCE_DIR}/tests")
kv_replaces_operator_new(entry_cost_test)
