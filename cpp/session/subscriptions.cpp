#include "session/subscriptions.hpp"

#include "kv/change.hpp"
#include "kv/glob.hpp"
#include "session/client_state.hpp"

namespace kvcluster::session {
namespace {

// The name twice, and three nodes of trees.
std::size_t subscription_bytes(BytesView name) { return 2 * name.size() + 256; }

// What follows a star may be tried at each byte of a channel.
std::size_t steps_of_pattern(BytesView pattern) {
  constexpr std::size_t kStepsOfAnyPattern = 256;
  const std::size_t star = pattern.find('*');
  const std::size_t behind = star == BytesView::npos ? 0 : pattern.size() - star - 1;
  return kStepsOfAnyPattern + pattern.size() + behind * kv::kMaxChannelBytes;
}

}  // namespace

void Subscriptions::add(ClientState& client, ChannelKind kind, BytesView name, Index after) {
  if (!client.subscribed.names[std::to_underlying(kind)].emplace(name).second) return;
  client.subscribed.memory_bytes += subscription_bytes(name);
  if (kind == ChannelKind::kPattern) steps_ = steps_with({&name, 1});
  by_name_[std::to_underlying(kind)][Bytes(name)].emplace(client.id, after);
}

void Subscriptions::remove(ClientState& client, ChannelKind kind, BytesView name) {
  ByName& all = by_name_[std::to_underlying(kind)];
  const auto found = all.find(name);
  if (found == all.end() || found->second.erase(client.id) == 0) return;
  client.subscribed.memory_bytes -= subscription_bytes(name);
  client.subscribed.names[std::to_underlying(kind)].erase(found->first);
  if (!found->second.empty()) return;
  if (kind == ChannelKind::kPattern) steps_ -= steps_of_pattern(found->first);
  all.erase(found);
}

void Subscriptions::remove_all(ClientState& client) {
  for (const ChannelKind kind : kChannelKinds) {
    const Subscribed::Names& names = client.subscribed.of(kind);
    while (!names.empty()) remove(client, kind, *names.begin());
  }
}

std::size_t Subscriptions::steps_with(std::span<const BytesView> patterns) const {
  std::size_t steps = steps_;
  for (const BytesView pattern : patterns) {
    if (!of(ChannelKind::kPattern).contains(pattern)) steps += steps_of_pattern(pattern);
  }
  return steps;
}

void Subscriptions::match(BytesView channel, bool is_sharded, const Visitor& visitor) const {
  const ChannelKind kind = is_sharded ? ChannelKind::kShard : ChannelKind::kChannel;
  if (const auto found = of(kind).find(channel); found != of(kind).end())
    visitor(kind, channel, found->second);
  if (is_sharded) return;
  std::size_t steps = 0;
  for (const auto& [pattern, subscribers] : of(ChannelKind::kPattern)) {
    if (kv::glob_matches(pattern, channel, steps))
      visitor(ChannelKind::kPattern, pattern, subscribers);
  }
}

}  // namespace kvcluster::session
