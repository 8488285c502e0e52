kv_layer(server
  SOURCES
    access_settings.cpp
    certificates.cpp
    checkpointer.cpp
    client_socket.cpp
    clock.cpp
    driver.cpp
    driver_status.cpp
    earlier_settings.cpp
    export/dump_file.cpp
    export/export_thread.cpp
    export/redis_watcher.cpp
    http_endpoints.cpp
    logging/unreachable_log.cpp
    logging/crash_reporter.cpp
    logging/heartbeat_log.cpp
    logging/log_sink.cpp
    logging/node_log.cpp
    membership.cpp
    metrics.cpp
    password_file.cpp
    peer_network.cpp
    process_usage.cpp
    server.cpp
    wal_thread.cpp
    watchdog.cpp
    workers.cpp
  DEPENDS frontend migrate net node storage Threads::Threads
  PRIVATE_DEPENDS fmt::fmt OpenSSL::Crypto spdlog::spdlog_header_only nlohmann_json::nlohmann_json kvcluster::version)

# The status page is compiled into the server as a string.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS status_page.html)
file(READ status_page.html _page)
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/generated/status_page.hpp @ONLY
     CONTENT "#pragma once\ninline constexpr const char* kStatusPage = R\"page(@_page@)page\";\n")
target_include_directories(kvcluster_server SYSTEM PRIVATE ${PROJECT_BINARY_DIR}/generated)
