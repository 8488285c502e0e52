#include "frontend/proxied/journal.hpp"

#include <array>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::frontend {
namespace {

// A short journal is not worth rewriting.
constexpr std::size_t kMinJournalRoom = 4096;

}  // namespace

void Journal::replay(BytesView name, Args args, ClientState& client, Subscriptions& subscriptions) {
  const ChannelKind kind = channel_kind_of(name);
  const bool removes = name.ends_with("unsubscribe");
  if (removes && args.size() == 1) subscriptions.remove_all(client, kind);
  for (const BytesView channel : args.subspan(1)) {
    removes ? subscriptions.remove(client, kind, channel)
            : subscriptions.add(client, kind, channel, client.subscribed.sent_through);
  }
}

auto Journal::append(Args args, const ClientSubscriptions& subscribed) -> Update {
  Update update;
  wire::encode_command(args, update.commands);
  if (update.commands.size() > room_ || subscribed.empty()) return rewrite(subscribed);
  room_ -= update.commands.size();
  if (mutated(Mutant::kSubscriptionNotJournaled)) return {};
  return update;
}

auto Journal::rewrite(const ClientSubscriptions& subscribed) -> Update {
  constexpr BytesView kCommands[] = {"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"};
  Update update{.replaces = true};
  room_ = 0;
  if (subscribed.empty() || !fits(subscribed)) return update;
  for (const ChannelKind kind : kChannelKinds) {
    for (const BytesView name : subscribed.of(kind))
      wire::encode_command(std::array{kCommands[std::to_underlying(kind)], name}, update.commands);
  }
  room_ = update.commands.size() + kMinJournalRoom;
  return update;
}

}  // namespace kvcluster::frontend
