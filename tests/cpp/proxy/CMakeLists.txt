kv_test(proxy
  SOURCES cluster_choice_test.cpp node_chooser_test.cpp prober_test.cpp proxy_endings_test.cpp
          proxy_moves_test.cpp proxy_test.cpp status_pages_test.cpp stream_test.cpp
  DEPENDS proxy)
