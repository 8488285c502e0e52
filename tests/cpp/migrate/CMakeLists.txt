kv_test(migrate
  SOURCES rdb_export_test.cpp
  DEPENDS migrate)
