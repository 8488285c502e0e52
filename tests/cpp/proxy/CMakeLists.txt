kv_test(proxy
  SOURCES check_result_test.cpp cluster_choice_test.cpp node_chooser_test.cpp proxy_test.cpp
          stream_test.cpp
  DEPENDS proxy)
