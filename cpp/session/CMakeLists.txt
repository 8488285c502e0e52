kv_layer(session
  SOURCES access_control.cpp access_log.cpp access_text.cpp client_errors.cpp command_dispatch.cpp
          command_docs.cpp commands_acl.cpp commands_client.cpp commands_config.cpp
          commands_connection.cpp commands_introspection.cpp commands_kv.cpp commands_members.cpp
          commands_pubsub.cpp commands_topology.cpp commands_tracking.cpp commands_upgrade.cpp
          hash_slot.cpp info_text.cpp key_waits.cpp key_watches.cpp local_limits.cpp master_switch.cpp
          members_view.cpp metric_table.cpp reply_queue.cpp session.cpp session_backup.cpp
          session_blocking.cpp session_client_line.cpp session_pause.cpp session_replies.cpp
          session_subscriptions.cpp session_tracking.cpp session_users.cpp session_verbs.cpp
          session_watches.cpp status_json.cpp subscriptions.cpp transaction.cpp
          stats/command_stats.cpp stats/commands_stats.cpp stats/latency_events.cpp
          stats/session_monitor.cpp stats/session_stats.cpp stats/shown_command.cpp
          stats/slow_log.cpp
  DEPENDS base raft kv replica wire settings node absl::flat_hash_map
  PRIVATE_DEPENDS fmt::fmt nlohmann_json::nlohmann_json OpenSSL::Crypto kvcluster::version)
