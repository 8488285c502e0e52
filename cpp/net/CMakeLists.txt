kv_layer(net
  SOURCES certificate_tls.cpp client_connection.cpp frame_queue.cpp listener.cpp peer_link.cpp
          inbound_link.cpp peer_tls.cpp read_buffer.cpp stream.cpp tcp.cpp tls_handshakes.cpp
          ip_address.cpp tls_channel.cpp file_watcher.cpp flush_queue.cpp listening_socket.cpp http_server.cpp
  DEPENDS base raft kv replica wire kvcluster::dep_asio
  PRIVATE_DEPENDS fmt::fmt OpenSSL::SSL)

# Asio chooses between aligned_alloc and operator new based on the headers included before it.
# Fix the choice, so that all translation units allocate and free memory the same way.
target_compile_definitions(kvcluster_net PUBLIC ASIO_DISABLE_STD_ALIGNED_ALLOC)
