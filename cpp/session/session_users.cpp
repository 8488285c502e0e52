// What a connection's user may do: each command is judged before it runs, and what goes on by
// itself (watches, subscriptions, blocked commands) when the rights have changed.
//
// All is judged by the users that this node has applied. Where newer ones are needed, a
// linearizable read first tells how far the cluster is; the command waits until this node is there,
// and is then parsed again.
#include <fmt/format.h>

#include <utility>

#include "base/digest.hpp"
#include "kv/command_table.hpp"
#include "kv/error_line.hpp"
#include "session/access_text.hpp"
#include "session/client_errors.hpp"
#include "session/local_limits.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

using Mode = replica::RequestBatch::Mode;

// No client that is nobody's but `default` writes its id so.
constexpr char kOwnSession = '\xFF';

// A session keeps the last reply, which tells what a user has read: so each has his own ones.
Bytes own_session(BytesView user, BytesView client) {
  return kOwnSession + Bytes(blake2b_256(fmt::format("{} {}", user, client)).view());
}

void keep_visible(const kv::UserRights& rights, std::vector<kv::Reply>& keys, kv::Meter& meter) {
  std::erase_if(keys, [&](const kv::Reply& key) {
    const auto* const name = std::get_if<kv::BulkString>(&key.value);
    return name != nullptr && !rights.may_see(name->bytes, meter);
  });
}

}  // namespace

// --- before a command runs ---

void Session::execute_as_user(const LocalCommand* local, Args args) {
  const kv::Command* command = local;
  if (command == nullptr) command = kv::find_data_command(args[0]);
  if (command != nullptr && command->takes(args.size()) && !admit(*command, args)) {
    if (!catching_up_) fail_transaction(*command, args);
    return;
  }
  const bool in_session = command != nullptr && command->name == "kv.once" && args.size() > 3 &&
                          !args[1].empty() && args[1].size() <= kv::kMaxClientBytes;
  if (!in_session || (client_.user == kv::kDefaultUser && !args[1].starts_with(kOwnSession))) {
    return dispatch(local, args);
  }
  const Bytes session = own_session(client_.user, args[1]);
  std::vector<BytesView> own(args.begin(), args.end());
  own[1] = session;
  dispatch(local, own);
}

// A rejected command makes the open transaction fail at EXEC. A rejected EXEC discards it.
void Session::fail_transaction(const kv::Command& rejected, Args args) {
  if (!transaction_.active()) return;
  if (rejected.name != "exec" && !is_exec_in_session(args)) return transaction_.refuse();
  transaction_.clear();
  client_.in_transaction = false;
}

// Whether it goes beyond this node and the very state that its users are from.
bool Session::asks_cluster(const kv::Command& command) const {
  using enum kv::Command::Flag;
  if (command.name == "watch" || command.name == "kv.watch") return true;
  if (command.has(kOfNode)) return command.has(kAdmin) && command.group == "kvcluster";
  const kv::StateMachine* const state = context_.view.state();
  const bool of_this_state = client_.readonly && command.has(kReadonly) && state != nullptr &&
                             client_.min_index <= state->applied();
  return !of_this_state;
}

// False: it was answered, or waits.
bool Session::admit(const kv::Command& command, Args args) {
  if (!context_.access.confirmed() && asks_cluster(command) && !refusal(true, 0)) {
    if (client_.catch_up == CatchUp::kHere) {
      reply(behind_);
    } else {
      catch_up();
    }
    return false;
  }
  if (!command.has(kv::Command::kNoAuth) && !settle_login()) {
    client_.closing = true;
    reply_error("NOAUTH the users were changed while this node was away: log in again");
    return false;
  }
  if (client_.rights == nullptr) return true;
  std::optional<kv::AccessRefusal> refused;
  const Status checked = run_limited(context_.view, [&](kv::Meter& meter) {
    refused = judge_whole(*client_.rights, command, args, meter, !transaction_.active());
  });
  if (!checked) {
    reply_error(checked.error().context);
    return false;
  }
  if (refused) refuse(*refused);
  return !refused;
}

// Who logged in by the users of an old state may be nobody whom the newer ones let in: false.
bool Session::settle_login() {
  AccessControl& access = context_.access;
  if (client_.assumed_users == nullptr) return true;
  if (!access.has_same_login(*client_.assumed_users, client_.user)) return false;
  if (access.confirmed()) {
    client_.assumed_users = nullptr;
    client_.rights = access.rights_of(client_.user);
  }
  return true;
}

void Session::refuse(const kv::AccessRefusal& refusal) {
  const bool in_transaction = transaction_.active();
  const bool of_command = refusal.of == kv::AccessRefusal::Of::kCommand;
  const char* const of_what = refusal.of == kv::AccessRefusal::Of::kChannel ? "channel" : "key";
  ++context_.counters.access_denied;
  context_.access_log.add(context_.view.now(),
                          {.reason = of_command ? "command" : of_what,
                           .in_transaction = in_transaction,
                           .object = refusal.object.substr(0, kMaxLoggedNameBytes),
                           .user = client_.user,
                           .client = client_line().substr(0, kMaxLoggedNameBytes)},
                          client_.address);
  const std::string text = refusal_text(refusal);
  if (in_transaction && of_command && refusal.object == "exec") {
    return reply_error("EXECABORT Transaction discarded because of: " + text);
  }
  reply_error(text);
}

// --- the newest users ---

void Session::catch_up() {
  kv::encode_applied_index(context_.batch.begin());
  commit(Mode::kRead, {.kind = ReplyKind::kCatchUp});
  catching_up_ = true;
}

// The index of the cluster's state, or of this node's once it is there.
void Session::caught_up(std::uint64_t id, const ReplyQueue::Waiting& waiting, kv::Reply reply) {
  const kv::StateMachine* const state = context_.view.state();
  const auto* const index = std::get_if<std::int64_t>(&reply.value);
  const Index needed(index == nullptr ? 0 : static_cast<std::uint64_t>(*index));
  if (state != nullptr && state->applied() < needed) {
    kv::encode_applied_index(context_.batch.begin());
    context_.batch.commit(id, client_.id, Mode::kLocalRead, needed);
    return;
  }
  context_.access.refresh(state);
  if (index != nullptr) {
    context_.access.confirm();
    behind_ = kv::Reply::nil();
  } else {
    behind_ = std::move(reply);
  }
  catching_up_ = false;
  client_.catch_up = CatchUp::kHere;
  request_bytes_ -= waiting.request_bytes;
  under_way_bytes_ -= waiting.bytes;
  static_cast<void>(replies_.fill(id, kNumberMask));  // nothing: the command itself comes again
  replies_.filled();
}

bool Session::runs_again() {
  if (client_.catch_up != CatchUp::kWanted) {
    client_.catch_up = CatchUp::kNone;
    return false;
  }
  // A node that may not ask the cluster goes by what it has.
  if (!has_newest_state() && !refusal(true, 0)) {
    catch_up();
    return false;
  }
  client_.catch_up = CatchUp::kHere;
  return true;
}

// All that was answered anywhere is in it.
bool Session::has_newest_state() const {
  const NodeView& view = context_.view;
  const kv::StateMachine* const state = view.state();
  return context_.access.confirmed() && view.leads() && replies_.empty() &&
         (state == nullptr || state->applied() >= view.status().core.commit_index);
}

// --- changed rights ---

std::vector<std::uint64_t> whose_users_changed(SessionContext& context) {
  std::vector<std::uint64_t> connections;
  context.access.refresh(context.view.state());
  if (!context.access.take_changed()) return connections;
  for (const auto& [id, client] : context.clients) connections.push_back(id);
  return connections;
}

void Session::users_changed() {
  AccessControl& access = context_.access;
  if (!client_.authenticated && client_.user == kv::kDefaultUser && access.is_open()) {
    client_.authenticated = true;
  }
  if (!client_.authenticated) return;
  if (access.find(client_.user) == nullptr || !settle_login()) {
    unblock(kv::Reply::error("NOPERM this user was deleted"));
    return stop();
  }
  AccessControl::Rights rights = access.rights_of(client_.user);
  if (rights == client_.rights) return;
  client_.rights = std::move(rights);
  if (client_.rights == nullptr) return;
  if (const auto refusal = blocked_ ? judge_blocked() : std::nullopt) {
    unblock(kv::Reply::error(refusal_text(*refusal)));
  }
  end_forbidden_watches();
}

std::optional<kv::AccessRefusal> Session::judge_blocked() const {
  if (client_.rights == nullptr) return std::nullopt;
  const std::vector<BytesView> words(blocked_->words.begin(), blocked_->words.end());
  kv::Meter meter = unlimited_meter(context_.view);
  return client_.rights->judge(*kv::find_data_command(words[0]), words, meter);
}

void Session::end_forbidden_watches() {
  end_forbidden_subscriptions();
  end_forbidden_monitor();
  std::vector<KeyWatch>& watches = context_.key_watches.of(client_.id);
  if (watches.empty()) return;
  Bytes& out = replies_.between_replies();
  std::erase_if(watches, [&](KeyWatch& watch) {
    if (watch.held != nullptr) {  // told of nothing more, but that all it holds is old
      watch.held->all = true;
      watch.held->told_by = Index{};
      return false;
    }
    const Bytes prefix = watch.prefix;
    kv::Meter meter = unlimited_meter(context_.view);
    const auto refusal = client_.rights->judge(*find_local_command("kv.watch"),
                                               std::vector<BytesView>{"kv.watch", prefix}, meter);
    if (refusal) append_unwatch(prefix, watch.cursor.next, refusal_text(*refusal), out);
    return refusal.has_value();
  });
  if (watches.empty()) context_.key_watches.remove(client_.id);
}

kv::Reply Session::own_keys(const kv::UserRights* rights, kv::Reply reply) const {
  auto* const found = std::get_if<kv::Array>(&reply.value);
  if (found == nullptr) return reply;
  // SCAN: a cursor, then the keys.
  auto* const page =
      found->items.size() == 2 ? std::get_if<kv::Array>(&found->items[1].value) : nullptr;
  return limited_reply(context_.view, [&](kv::Meter& meter) {
    keep_visible(*rights, page == nullptr ? found->items : page->items, meter);
    return std::move(reply);
  });
}

}  // namespace kvcluster::session
