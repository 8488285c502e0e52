kv_layer(server
  SOURCES
    certificates.cpp
    checkpointer.cpp
    client_places.cpp
    clients.cpp
    clock.cpp
    connected_client.cpp
    driver.cpp
    driver_status.cpp
    http_pages.cpp
    http_server.cpp
    logging/absence_log.cpp
    logging/client_log.cpp
    logging/crash_reporter.cpp
    logging/election_log.cpp
    logging/heartbeat_log.cpp
    logging/log_sink.cpp
    logging/node_log.cpp
    membership.cpp
    metrics.cpp
    peer_network.cpp
    peer_replies.cpp
    server.cpp
   
    subscribers.cpp
    waiting_clients.cpp
    wal_thread.cpp
    workers.cpp
  DEPENDS frontend net node storage Threads::Threads
  PRIVATE_DEPENDS fmt::fmt spdlog::spdlog_header_only nlohmann_json::nlohmann_json kvcluster::version)
