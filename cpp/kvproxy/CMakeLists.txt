kv_layer(kvproxy
  SOURCES client_source.cpp heap.cpp log_line.cpp node_address.cpp node_link.cpp node_tls.cpp
          proxy_options.cpp proxy_server.cpp proxy_tls.cpp readyz_check.cpp relay.cpp
          relay_side.cpp
  DEPENDS proxy net base Threads::Threads
  PRIVATE_DEPENDS fmt::fmt)

kv_binary(kv_proxy
  SOURCES kv_proxy_main.cpp
  DEPENDS kvproxy CLI11::CLI11)
set_target_properties(kv_proxy PROPERTIES KVCLUSTER_WHOLE_PROGRAM ${KVCLUSTER_WHOLE_PROGRAM})
