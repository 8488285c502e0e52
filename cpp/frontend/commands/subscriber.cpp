#include "frontend/commands/subscriber.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "base/mutant.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/presence/presence.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

void confirm_subscription(const CommandCall& call, BytesView command, ChannelKind kind,
                          std::optional<BytesView> name, Bytes& out) {
  const auto count_of = [&](ChannelKind counted_kind) {
    return std::ssize(call.client.subscribed.of(counted_kind));
  };
  encode_message_head(3, call.client.version, out);
  wire::encode_bulk(command, out);
  wire::encode_reply(name ? kv::Reply::bulk(*name) : kv::Reply::nil(), call.client.version, out);
  wire::encode_integer(kind == ChannelKind::kShard
                           ? count_of(kind)
                           : count_of(ChannelKind::kChannel) + count_of(ChannelKind::kPattern),
                       out);
  call.queue.hold_messages();
}

}  // namespace

void hold_replies_for_peers(const CommandCall& call, Presence& presence) {
  if (!presence.has_reachable_peers()) return;
  presence.await_counts(call.submitter.reserve({.is_silent = true}));
}

bool await_earlier_messages(const CommandCall& call) {
  if (mutated(Mutant::kUnsubscribeBeforeCatchUp)) return false;
  return !call.client.subscribed.empty() && call.catch_up.start_brief();
}

namespace {

void run_subscribe(const CommandCall& call, Listeners& listeners, Presence& presence) {
  const BytesView command = find_local_command(call.args[0])->name;
  const ChannelKind kind = channel_kind_of(command);
  if (const auto error = not_serving_error(call.view)) return call.send_error(*error);
  bool catches_up = true;
  if (mutated(Mutant::kSubscribeBeforeCatchUp)) catches_up = call.view.is_leader();
  if (catches_up && call.catch_up.start()) return;
  if (call.catch_up.failed()) return call.send(call.catch_up.error());
  const kv::StateMachine* const state = call.view.state();
  const Index after =
      std::min(state == nullptr ? Index{} : state->applied(), call.client.subscribed.sent_through);
  hold_replies_for_peers(call, presence);
  Bytes& out = call.queue.add_ready();
  kv::Meter meter = unlimited_meter(call.view);
  for (const BytesView name : call.args.subspan(1)) {
    meter.tick_bytes(name.size());
    listeners.subscriptions.add(call.client, kind, name, after);
    confirm_subscription(call, command, kind, name, out);
  }
}

void run_unsubscribe(const CommandCall& call, Listeners& listeners, Presence& presence) {
  const BytesView command = find_local_command(call.args[0])->name;
  const ChannelKind kind = channel_kind_of(command);
  if (await_earlier_messages(call)) return;
  std::vector<Bytes> names(call.args.begin() + 1, call.args.end());
  if (names.empty())
    names.assign(call.client.subscribed.of(kind).begin(), call.client.subscribed.of(kind).end());
  if (names.empty())
    return confirm_subscription(call, command, kind, std::nullopt, call.queue.add_ready());
  hold_replies_for_peers(call, presence);
  Bytes& out = call.queue.add_ready();
  kv::Meter meter = unlimited_meter(call.view);
  for (const Bytes& name : names) {
    meter.tick_bytes(name.size());
    listeners.subscriptions.remove(call.client, kind, name);
    confirm_subscription(call, command, kind, name, out);
  }
}

void run_monitor(const CommandCall& call, Listeners& listeners) {
  listeners.monitors.connections.insert(call.client.id);
  call.send(kv::Reply::ok());
  call.queue.hold_messages();
}

}  // namespace

void encode_message_head(std::size_t count, wire::RespVersion version, Bytes& out) {
  if (version == wire::RespVersion::kResp3) return wire::encode_push_header(count, out);
  wire::encode_array_header(count, out);
}

bool handle_subscriber_mode(const CommandCall& call, const kv::Command& command) {
  if (call.client.version == wire::RespVersion::kResp3) return false;
  const BytesView name = command.name;
  if (name.ends_with("subscribe") || name == "quit" || name == "reset") return false;
  const BytesView first_arg = call.args.size() > 1 ? call.args[1] : BytesView();
  if (name != "ping") {
    call.send_error(
        fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    full_name(command, first_arg)));
    return true;
  }
  call.send(call.args.size() > 2
                ? wrong_arity(name)
                : kv::Reply::array({kv::Reply::bulk("pong"), kv::Reply::bulk(first_arg)}));
  return true;
}

bool subscriptions_allowed(NodeView& view, const Monitors& monitors, const ClientState& client) {
  kv::Meter meter = unlimited_meter(view);
  for (const ChannelKind kind : kChannelKinds) {
    for (const Bytes& name : client.subscribed.of(kind)) {
      if (!client.permissions->can_subscribe(name, kind == ChannelKind::kPattern, meter))
        return false;
    }
  }
  constexpr BytesView kMonitorArgs[] = {"monitor"};
  return !monitors.connections.contains(client.id) ||
         !client.permissions->check(*find_local_command(kMonitorArgs[0]), kMonitorArgs, meter);
}

constexpr LocalFamily kSubscriberCommands = {
    {"monitor", "", kAdmin, "server", "Streams the commands that this node receives from clients.",
     handler<run_monitor>},
    {"psubscribe", "pattern [pattern ...]", 0, "pubsub",
     "Subscribes to channels that match the given patterns.", handler<run_subscribe>},
    {"punsubscribe", "[pattern [pattern ...]]", 0, "pubsub",
     "Unsubscribes from the given patterns, or from all patterns.", handler<run_unsubscribe>},
    {"ssubscribe", "channel [channel ...]", 0, "pubsub", "Subscribes to shard channels.",
     handler<run_subscribe>},
    {"subscribe", "channel [channel ...]", 0, "pubsub",
     "Subscribes to channels. Messages arrive in the same order on every node.",
     handler<run_subscribe>},
    {"sunsubscribe", "[channel [channel ...]]", 0, "pubsub",
     "Unsubscribes from the given shard channels, or from all shard channels.",
     handler<run_unsubscribe>},
    {"unsubscribe", "[channel [channel ...]]", 0, "pubsub",
     "Unsubscribes from the given channels, or from all channels.", handler<run_unsubscribe>},
};

}  // namespace kvcluster::frontend
