kv_layer(client
  SOURCES address.cpp child_process.cpp cluster_client.cpp connection.cpp directory.cpp
          election_trial.cpp error_kind.cpp kv_client_commands.cpp reply_text.cpp
          retry_policy.cpp status_text.cpp
  DEPENDS base wire net
  PRIVATE_DEPENDS CLI11::CLI11 fmt::fmt nlohmann_json::nlohmann_json)

kv_binary(kv_client
  SOURCES kv_client_main.cpp
  DEPENDS client CLI11::CLI11 fmt::fmt)

kv_binary(election_test
  SOURCES election_test_main.cpp
  DEPENDS client CLI11::CLI11 fmt::fmt)
