// PUBSUB, and the receiver count of PUBLISH. Both use this node's copy of the cluster's counts.
#include "frontend/commands/handlers.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {

namespace {

kv::Reply run_pubsub(const CommandCall& call, Listeners& listeners) {
  return limited_reply(call.view, [&](kv::Meter& meter) {
    return listeners.subscriptions.counts().run_pubsub(call.args, meter);
  });
}

}  // namespace

void count_receivers(const CommandCall& call, std::span<ReceiverCount> messages,
                     Listeners& listeners) {
  const SubscriberCounts& counts = listeners.subscriptions.counts();
  auto next = messages.begin();
  const Status counted = run_limited(call.view, [&](kv::Meter& meter) {
    for (; next != messages.end(); ++next)
      next->receivers = counts.count_receivers(next->channel, next->is_sharded, meter);
  });
  if (counted) return;
  for (; next != messages.end(); ++next) {
    next->receivers =
        counts.total(next->is_sharded ? ChannelKind::kShard : ChannelKind::kChannel, next->channel);
  }
}

ReceiverCount receiver_count_for(Args publish) {
  return {.channel = Bytes(publish[1]), .is_sharded = equals_ignoring_case(publish[0], "spublish")};
}

std::uint32_t count_receivers(const CommandCall& call, Args publish, Listeners& listeners) {
  ReceiverCount message = receiver_count_for(publish);
  count_receivers(call, std::span(&message, 1), listeners);
  return static_cast<std::uint32_t>(message.receivers);
}

constexpr LocalFamily kPubsubCommands = {
    kv::with_subcommands<kPubsubSubcommands, LocalCommand>(
        {"pubsub", kv::kPubsubSyntax, 0, "pubsub",
         "Lists the cluster's active channels and subscriber counts.", handler<run_pubsub>,
         kQueue}),
};

}  // namespace kvcluster::frontend
