kv_layer(settings
  SOURCES memory_limit.cpp node_options.cpp quantity.cpp secret_file.cpp
          setting_change.cpp setting_text.cpp
  DEPENDS base raft kv
  PRIVATE_DEPENDS net fmt::fmt)
