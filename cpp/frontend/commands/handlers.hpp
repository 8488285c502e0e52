// The functions that the files of local commands share, by source file.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// connection_commands.cpp
[[nodiscard]] kv::Reply invalid_name(BytesView subject);

// pubsub_commands.cpp
// Counts the receivers on all reachable nodes. Omits patterns if matching exceeds the time limit.
void count_receivers(const CommandCall& call, std::span<ReceiverCount> messages,
                     Listeners& listeners);
// `publish` is PUBLISH or SPUBLISH, the channel and the message.
[[nodiscard]] ReceiverCount receiver_count_for(Args publish);
[[nodiscard]] std::uint32_t count_receivers(const CommandCall& call, Args publish,
                                            Listeners& listeners);

// tracking_commands.cpp
[[nodiscard]] kv::Reply client_tracking(const CommandCall& call, ClientRegistry& registry,
                                        Listeners& listeners);
[[nodiscard]] kv::Reply client_caching(const CommandCall& call, Listeners& listeners);
[[nodiscard]] kv::Reply client_getredir(const CommandCall& call, Listeners& listeners);
[[nodiscard]] kv::Reply client_trackinginfo(const CommandCall& call, Listeners& listeners);

}  // namespace kvcluster::frontend
