#include "session/commands_pubsub.hpp"

#include <array>

#include "kv/glob.hpp"

namespace kvcluster::session {
namespace {

using kv::Reply;

Reply active_channels(const Subscriptions::ByName& channels, Args patterns) {
  constexpr std::size_t kMostSteps = 10'000'000;  // some ten milliseconds
  const BytesView pattern = patterns.empty() ? "*" : patterns[0];
  std::vector<Reply> found;
  std::size_t steps = 0;
  for (const auto& [name, subscribers] : channels) {
    if (pattern.size() > kv::kMaxPatternBytes || steps > kMostSteps) {
      return Reply::error("ERR to match this pattern would keep the other clients waiting");
    }
    if (kv::glob_matches(pattern, name, steps)) found.push_back(Reply::bulk(name));
  }
  return Reply::array(std::move(found));
}

Reply subscriber_counts(const Subscriptions::ByName& channels, Args names) {
  std::vector<Reply> counts;
  for (const BytesView name : names) {
    const auto found = channels.find(name);
    counts.push_back(Reply::bulk(name));
    counts.push_back(Reply::integer(found == channels.end() ? 0 : std::ssize(found->second)));
  }
  return Reply::array(std::move(counts));
}

}  // namespace

Reply run_pubsub(const LocalCall& call) {
  const Subscriptions& all = call.context.subscriptions;
  const Args rest = call.args.subspan(2);
  const auto is = [&](BytesView name) { return equals_ignoring_case(call.args[1], name); };
  if (is("numsub")) return subscriber_counts(all.of(ChannelKind::kChannel), rest);
  if (is("shardnumsub")) return subscriber_counts(all.of(ChannelKind::kShard), rest);
  if (is("numpat")) {
    return rest.empty() ? Reply::integer(std::ssize(all.of(ChannelKind::kPattern)))
                        : wrong_arity("pubsub|numpat");
  }
  if (is("channels") || is("shardchannels")) {
    if (rest.size() > 1)
      return wrong_arity(is("channels") ? "pubsub|channels" : "pubsub|shardchannels");
    return active_channels(all.of(is("channels") ? ChannelKind::kChannel : ChannelKind::kShard),
                           rest);
  }
  return unknown_subcommand(
      "PUBSUB", call.args[1],
      std::array<BytesView, 5>{"channels", "numpat", "numsub", "shardchannels", "shardnumsub"});
}

std::uint32_t receivers_of(const Subscriptions& subscriptions, Args publish) {
  const bool is_sharded = equals_ignoring_case(publish[0], "spublish");
  if (!is_sharded && publish[1] == kSwitchChannel) return 0;
  std::size_t receivers = 0;
  subscriptions.match(publish[1], is_sharded,
                      [&](ChannelKind, BytesView, const Subscriptions::Subscribers& subscribers) {
                        receivers += subscribers.size();
                      });
  return static_cast<std::uint32_t>(receivers);
}

}  // namespace kvcluster::session
