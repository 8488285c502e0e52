// Describes a connection for CLIENT LIST, CLIENT INFO and ACL LOG, with Redis's field names.
#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "frontend/command_pipeline.hpp"

namespace kvcluster::frontend {

std::string CommandPipeline::describe() const {
  const ClientState& client = client_;
  const TrackedKeys* const tracked = parts_.listeners.watches.tracked(client.id);
  const std::pair<char, bool> all_flags[] = {
      {'O', parts_.listeners.monitors.connections.contains(client.id)},
      {'P', !client.subscribed.empty()},
      {'x', client.transaction.active()},
      {'b',
       parts_.key_waits.contains(client.id) || (parts_.registry.pause() && client.is_paused())},
      {'t', tracked != nullptr},
      {'R', tracked != nullptr && tracked->redirect_broken},
      {'B', tracked != nullptr && tracked->tracking.mode == Tracking::Mode::kBroadcast},
      {'c', client.closing},
      {'r', client.readonly},
      {'e', client.no_evict},
      {'T', client.no_touch},
  };
  std::string flags;
  for (const auto& [letter, is_set] : all_flags) {
    if (is_set) flags += letter;
  }
  const Instant now = parts_.view.now();
  const std::chrono::seconds second(1);
  const auto subscribed = [&](ChannelKind kind) { return client.subscribed.of(kind).size(); };
  const std::size_t output = queue_.output_bytes();

  std::string line =
      fmt::format("id={} addr={} laddr={} name={} age={} idle={} flags={} db={}",
                  parts_.registry.ids().of(client.id), client.address, parts_.view.client_address(),
                  client.name, (now - client.connected_at) / second,
                  (now - client.last_used) / second, flags.empty() ? "N" : flags, client.database);
  line += fmt::format(" sub={} psub={} ssub={} multi={} watch={} multi-mem={}",
                      subscribed(ChannelKind::kChannel), subscribed(ChannelKind::kPattern),
                      subscribed(ChannelKind::kShard),
                      client.transaction.active() ? std::ssize(client.transaction) : -1,
                      client.transaction.watched().size(), client.transaction.memory_bytes());
  line += fmt::format(" oll={} omem={} tot-mem={}", queue_.size(), output + queue_.held_bytes(),
                      output + memory_bytes());
  line += fmt::format(
      " cmd={} user={} redir={} resp={} lib-name={} lib-ver={} readonly={} min-index={}",
      client.last_command, client.user,
      tracked == nullptr ? -1 : parts_.registry.ids().of(tracked->tracking.redirect),
      static_cast<int>(client.version), client.library_name, client.library_version,
      client.readonly ? 1 : 0, client.min_index.value());
  return line;
}

}  // namespace kvcluster::frontend
