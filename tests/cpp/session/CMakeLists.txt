kv_test(session
  SOURCES commands_test.cpp reply_queue_test.cpp session_streams_test.cpp session_test.cpp
          session_tracking_test.cpp session_transaction_test.cpp session_users_test.cpp
          session_watches_test.cpp key_waits_test.cpp commands_config_test.cpp
          session_client_test.cpp session_stale_users_test.cpp session_stats_test.cpp
          script_window_test.cpp
  DEPENDS session fmt::fmt nlohmann_json::nlohmann_json)
