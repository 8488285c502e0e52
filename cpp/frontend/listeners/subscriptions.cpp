#include "frontend/listeners/subscriptions.hpp"

#include "frontend/listeners/pattern_search.hpp"
#include "frontend/local_limits.hpp"
#include "kv/glob.hpp"

namespace kvcluster::frontend {
namespace {

// A subscription keeps three copies of its name.
std::size_t subscription_bytes(BytesView name) { return 3 * name.size() + kKeptArgumentBytes; }

}  // namespace

void Subscriptions::add(ClientState& client, ChannelKind kind, BytesView name, Index after) {
  if (!client.subscribed.names[std::to_underlying(kind)].emplace(name).second) return;
  client.subscribed.memory_bytes += subscription_bytes(name);
  Subscribers& subscribers = by_name_[std::to_underlying(kind)][Bytes(name)];
  subscribers.emplace(client.id, after);
  counts_.set_local(kind, name, subscribers.size());
}

void Subscriptions::remove(ClientState& client, ChannelKind kind, BytesView name) {
  ByName& all = by_name_[std::to_underlying(kind)];
  const auto found = all.find(name);
  if (found == all.end() || found->second.erase(client.id) == 0) return;
  counts_.set_local(kind, name, found->second.size());
  client.subscribed.memory_bytes -= subscription_bytes(name);
  client.subscribed.names[std::to_underlying(kind)].erase(found->first);
  if (!found->second.empty()) return;
  all.erase(found);
}

void Subscriptions::remove_all(ClientState& client, ChannelKind kind) {
  const ClientSubscriptions::Names& names = client.subscribed.of(kind);
  while (!names.empty()) remove(client, kind, *names.begin());
}

std::vector<std::uint64_t> Subscriptions::match(NodeView& view, BytesView channel, bool is_sharded,
                                                const Visitor& visitor) const {
  const ChannelKind kind = is_sharded ? ChannelKind::kShard : ChannelKind::kChannel;
  if (const auto found = of(kind).find(channel); found != of(kind).end())
    visitor(kind, channel, found->second);
  if (is_sharded) return {};
  const ByName& patterns = of(ChannelKind::kPattern);
  auto next = patterns.begin();
  const Status matched = run_limited(view, [&](kv::Meter& meter) {
    for (; (next = next_candidate(patterns, next, channel, meter)) != patterns.end(); ++next) {
      if (kv::glob_matches(next->first, channel, meter))
        visitor(ChannelKind::kPattern, next->first, next->second);
    }
  });
  if (matched) return {};
  std::vector<std::uint64_t> skipped;
  for (; next != patterns.end(); ++next) {
    for (const auto& [connection, after] : next->second) skipped.push_back(connection);
  }
  return skipped;
}

}  // namespace kvcluster::frontend
