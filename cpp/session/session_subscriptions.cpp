// SUBSCRIBE and its kind, on any node. A subscription is confirmed when this node has applied all
// that the cluster had at its arrival, so that no older message reaches it.
#include <fmt/format.h>

#include <utility>

#include "session/command_docs.hpp"
#include "session/local_limits.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

ChannelKind kind_of_command(BytesView name) {
  if (name.starts_with('p')) return ChannelKind::kPattern;
  return name == "subscribe" || name == "unsubscribe" ? ChannelKind::kChannel : ChannelKind::kShard;
}

void encode_message_head(std::size_t count, wire::RespVersion version, Bytes& out) {
  if (version == wire::RespVersion::kResp3) return wire::encode_push_head(count, out);
  wire::encode_array_head(count, out);
}

}  // namespace

void Session::run_subscribe(Args args) {
  const BytesView command = find_local_command(args[0])->name;
  const ChannelKind kind = kind_of_command(command);
  const bool has_waited = std::exchange(client_.catch_up, CatchUp::kNone) == CatchUp::kHere;
  if (const auto error = refusal(false, 0)) return reply_error(*error);
  // A node that may not ask the cluster goes by what it has.
  if (!has_waited && !refusal(true, 0)) return catch_up();
  if (has_waited && behind_.is_error()) return reply(behind_);
  const kv::StateMachine* const state = context_.view.state();
  for (const BytesView name : args.subspan(1)) {
    context_.subscriptions.add(client_, kind, name, state == nullptr ? Index{} : state->applied());
    confirm_subscription(command, kind, name);
  }
}

void Session::run_unsubscribe(Args args) {
  const BytesView command = find_local_command(args[0])->name;
  const ChannelKind kind = kind_of_command(command);
  std::vector<Bytes> names(args.begin() + 1, args.end());
  if (names.empty())
    names.assign(client_.subscribed.of(kind).begin(), client_.subscribed.of(kind).end());
  if (names.empty()) confirm_subscription(command, kind, std::nullopt);
  for (const Bytes& name : names) {
    context_.subscriptions.remove(client_, kind, name);
    confirm_subscription(command, kind, name);
  }
}

void Session::confirm_subscription(BytesView command, ChannelKind kind,
                                   std::optional<BytesView> name) {
  const auto count_of = [this](ChannelKind each) {
    return std::ssize(client_.subscribed.of(each));
  };
  Bytes& out = replies_.add_ready();
  encode_message_head(3, client_.version, out);
  wire::encode_bulk(command, out);
  wire::encode_reply(name ? kv::Reply::bulk(*name) : kv::Reply::nil(), client_.version, out);
  wire::encode_integer(kind == ChannelKind::kShard
                           ? count_of(kind)
                           : count_of(ChannelKind::kChannel) + count_of(ChannelKind::kPattern),
                       out);
  messages_from_ = replies_.next_number();
}

Bytes& Session::message_output() {
  if (replies_.first_waiting() >= messages_from_) return replies_.between_replies();
  Bytes& out = replies_.add_ready();
  messages_from_ = replies_.next_number();
  return out;
}

void Session::push_message(std::size_t count, BytesView words) {
  if (client_.closing) return;
  Bytes& out = message_output();
  encode_message_head(count, client_.version, out);
  out.append(words);
}

bool Session::answer_as_subscriber(const LocalCommand* local, Args args) {
  const kv::Command* const command = local != nullptr ? local : find_command(args[0]);
  if (client_.version == wire::RespVersion::kResp3 || command == nullptr) return false;
  const BytesView name = command->name;
  if (name.ends_with("subscribe") || name == "quit" || name == "reset") return false;
  const BytesView word = args.size() > 1 ? args[1] : BytesView();
  if (name != "ping") {
    reply_error(
        fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    full_name(*command, word)));
    return true;
  }
  reply(args.size() > 2 ? wrong_arity(name)
                        : kv::Reply::array({kv::Reply::bulk("pong"), kv::Reply::bulk(word)}));
  return true;
}

// As in Redis, by closing the connection.
void Session::end_forbidden_subscriptions() {
  kv::Meter meter = unlimited_meter(context_.view);
  for (const ChannelKind kind : kChannelKinds) {
    for (const Bytes& name : client_.subscribed.of(kind)) {
      if (!client_.rights->may_hear(name, kind == ChannelKind::kPattern, meter)) return stop();
    }
  }
}

}  // namespace kvcluster::session
