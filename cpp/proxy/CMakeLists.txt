kv_layer(proxy
  SOURCES check_result.cpp node_chooser.cpp status_pages.cpp
  DEPENDS base
  PRIVATE_DEPENDS fmt::fmt)
