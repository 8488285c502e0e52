kv_layer(server
  SOURCES absence_log.cpp certificates.cpp checkpointer.cpp client_log.cpp client_places.cpp
          clients.cpp clock.cpp connected_client.cpp crash_reporter.cpp
          driver.cpp driver_status.cpp election_log.cpp
          heartbeat_log.cpp http_pages.cpp http_server.cpp log_sink.cpp membership.cpp metrics.cpp
          node.cpp node_log.cpp peer_network.cpp peer_replies.cpp spare_memory.cpp wal_thread.cpp
          waiting_clients.cpp workers.cpp
  DEPENDS session net node storage Threads::Threads
  PRIVATE_DEPENDS fmt::fmt spdlog::spdlog_header_only nlohmann_json::nlohmann_json kvcluster::version)
