kv_layer(migrate
  SOURCES command_batcher.cpp rdb_export.cpp rdb_import.cpp
  DEPENDS base kv wire
  PRIVATE_DEPENDS fmt::fmt)
