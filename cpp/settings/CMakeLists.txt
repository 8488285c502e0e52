kv_layer(settings
  SOURCES memory_limit.cpp node_options.cpp setting_change.cpp setting_text.cpp
  DEPENDS base raft kv
  PRIVATE_DEPENDS net fmt::fmt)
