kv_test(client
  SOURCES address_test.cpp cluster_client_test.cpp connection_test.cpp fake_node.cpp
          kv_client_commands_test.cpp reply_text_test.cpp retry_scenario_test.cpp
          status_text_test.cpp
          ../net/idle_clock.cpp
  DEPENDS client CLI11::CLI11 Threads::Threads)
