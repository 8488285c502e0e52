kv_test(net
  SOURCES backoff_test.cpp client_connection_test.cpp client_tls_test.cpp endpoint_test.cpp
          listener_test.cpp name_lookup_test.cpp peer_link_test.cpp peer_secret_test.cpp
          inbound_link_test.cpp read_buffer_test.cpp flush_queue_test.cpp tcp_test.cpp
          idle_clock.cpp link_switch_test.cpp
          idle_clock_test.cpp
  DEPENDS net OpenSSL::SSL)
