// The handlers that the table in local_commands.cpp refers to, by source file.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// acl_commands.cpp
[[nodiscard]] HandlerResult run_acl(const CommandCall& call, Parts& parts);

// backup_commands.cpp
void run_backup(const CommandCall& call);

// client_commands.cpp
[[nodiscard]] HandlerResult run_client(const CommandCall& call, Parts& parts);

// config_commands.cpp
[[nodiscard]] HandlerResult run_config(const CommandCall& call, Parts& parts);

// connection_commands.cpp
// Client names must be printable and contain no spaces, which separate the fields of CLIENT INFO.
[[nodiscard]] bool valid_name(BytesView name);
[[nodiscard]] kv::Reply invalid_name(BytesView subject);
[[nodiscard]] kv::Reply run_auth(const CommandCall& call, AccessControl& access,
                                 AccessLog& access_log);
[[nodiscard]] kv::Reply run_echo(const CommandCall& call);
[[nodiscard]] kv::Reply run_hello(const CommandCall& call, AccessControl& access,
                                  AccessLog& access_log, ClientRegistry& registry);
[[nodiscard]] kv::Reply run_minindex(const CommandCall& call);
[[nodiscard]] kv::Reply run_ping(const CommandCall& call);
[[nodiscard]] kv::Reply run_reset(const CommandCall& call, AccessControl& access,
                                  Listeners& listeners, Presence& presence);
[[nodiscard]] kv::Reply run_quit(const CommandCall& call);
[[nodiscard]] kv::Reply run_readonly(const CommandCall& call);
[[nodiscard]] kv::Reply run_readwrite(const CommandCall& call);

// introspection_commands.cpp
[[nodiscard]] kv::Reply run_command(const CommandCall& call);
[[nodiscard]] kv::Reply run_info(const CommandCall& call, const Parts& parts);
[[nodiscard]] kv::Reply run_memory_stats(const CommandCall& call, const Parts& parts);
[[nodiscard]] kv::Reply run_module(const CommandCall& call);
[[nodiscard]] kv::Reply run_time(const CommandCall& call);

// kv_commands.cpp
[[nodiscard]] kv::Reply run_status(const CommandCall& call, const Parts& parts);
[[nodiscard]] kv::Reply run_transfer(const CommandCall& call);
[[nodiscard]] kv::Reply run_why(const CommandCall& call);

// members_commands.cpp
[[nodiscard]] kv::Reply run_member(const CommandCall& call);
// "voter", "learner", "incoming" or "outgoing".
[[nodiscard]] const char* role_name(raft::MemberRole role);

// pubsub_commands.cpp
[[nodiscard]] kv::Reply run_pubsub(const CommandCall& call, Listeners& listeners);
// Counts the receivers on all reachable nodes. Omits patterns if matching exceeds the time limit.
void count_receivers(const CommandCall& call, std::span<ReceiverCount> messages,
                     Listeners& listeners);
// `publish` is PUBLISH or SPUBLISH, the channel and the message.
[[nodiscard]] ReceiverCount receiver_count_for(Args publish);
[[nodiscard]] std::uint32_t count_receivers(const CommandCall& call, Args publish,
                                            Listeners& listeners);

// save_commands.cpp
void run_bgsave(const CommandCall& call);
[[nodiscard]] kv::Reply run_lastsave(const CommandCall& call);
[[nodiscard]] kv::Reply run_psync(const CommandCall& call);
[[nodiscard]] kv::Reply run_replconf(const CommandCall& call);
void run_save(const CommandCall& call);
void run_shutdown(const CommandCall& call);
void run_sync(const CommandCall& call, Listeners& listeners);

// stats_commands.cpp
[[nodiscard]] kv::Reply run_latency(const CommandCall& call, Statistics& stats);
[[nodiscard]] kv::Reply run_slowlog(const CommandCall& call, Statistics& stats);

// topology_commands.cpp
[[nodiscard]] kv::Reply run_asking(const CommandCall& call);
[[nodiscard]] kv::Reply run_cluster(const CommandCall& call);
[[nodiscard]] kv::Reply run_sentinel(const CommandCall& call, Listeners& listeners);
[[nodiscard]] kv::Reply run_role(const CommandCall& call, Presence& presence);
[[nodiscard]] kv::Reply run_nodes(const CommandCall& call);

// tracking_commands.cpp
[[nodiscard]] kv::Reply client_tracking(const CommandCall& call, ClientRegistry& registry,
                                        Listeners& listeners);
[[nodiscard]] kv::Reply client_caching(const CommandCall& call, Listeners& listeners);
[[nodiscard]] kv::Reply client_getredir(const CommandCall& call, ClientRegistry& registry,
                                        Listeners& listeners);
[[nodiscard]] kv::Reply client_trackinginfo(const CommandCall& call, ClientRegistry& registry,
                                            Listeners& listeners);

// upgrade_commands.cpp
[[nodiscard]] kv::Reply run_upgrade(const CommandCall& call);

// wait_commands.cpp
[[nodiscard]] HandlerResult run_wait(const CommandCall& call);
[[nodiscard]] HandlerResult run_waitaof(const CommandCall& call);

}  // namespace kvcluster::frontend
