kv_test(server
  SOURCES checkpointer_test.cpp clients_test.cpp
          election_log_test.cpp http_test.cpp node_cluster_test.cpp node_corruption_test.cpp
          node_forgery_test.cpp node_log_test.cpp node_peers_test.cpp node_repair_test.cpp node_streams_test.cpp
          blocked_clients_test.cpp redelivery_test.cpp subscribers_test.cpp watchdog_test.cpp
          ../net/idle_clock.cpp
  DEPENDS server disk fmt::fmt nlohmann_json::nlohmann_json)


# Separate, because death tests must fork from a process without threads.
kv_test(crash_reporter SOURCES crash_reporter_test.cpp DEPENDS server nlohmann_json::nlohmann_json)
