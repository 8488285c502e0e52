#include "frontend/commands/authorization.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/commands/command_docs.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {
namespace {

// Returns true for the commands that log in, reveal data or change the cluster without a request
// that the state machine could refuse. Subscriptions and watches always catch up, in their
// handlers.
bool needs_current_users(const kv::Command& command, Args args) {
  static constexpr BytesView kAdministrative[] = {
      "acl|deluser",    "acl|dryrun",        "acl|getuser",     "acl|list",
      "acl|setuser",    "acl|users",         "kv.backup|begin", "kv.backup|log",
      "kv.member|move", "kv.member|remove",  "kv.transfer",     "kv.upgrade|finish",
      "monitor",        "sentinel|failover", "shutdown",        "sync"};
  if (command.name == "auth" || command.name == "hello") {
    bool logs_in = std::ranges::any_of(
        args, [](BytesView word) { return equals_ignoring_case(word, "auth"); });
    if (mutated(Mutant::kLoginWithOldUsers)) logs_in = false;
    return logs_in;
  }
  if (!command.has(kv::Command::kAdmin) && command.name != "acl" && command.name != "sentinel")
    return false;
  const Bytes name = kv::full_name(command, args.size() > 1 ? args[1] : BytesView());
  return std::ranges::count(kAdministrative, name) > 0;
}

// Returns false if the command waits for CatchUp, or has failed because this node lags. A node
// without a leader uses its own users, so that operators can diagnose it (see authenticate() for
// logins). It first waits for a leader once, so that an election is not mistaken for an outage.
bool await_current_users(const CommandCall& call, AccessControl& access) {
  const kv::StateMachine* const state = call.view.state();
  const bool has_leader = call.view.leader() != kNoNode;
  if (state == nullptr || (!has_leader && access.is_cut_off(state->applied()))) return true;
  if (call.catch_up.start_optional()) return false;
  if (has_leader && call.catch_up.start()) return false;  // it appeared just after the wait
  if (!call.catch_up.failed()) return true;
  if (has_leader) {
    call.send(call.catch_up.error());
  } else {
    access.mark_cut_off(state->applied());
  }
  return !has_leader;
}

// Returns false if the command waits until the users are settled, or has failed. Without a leader,
// only the default user can log in. It may then diagnose the node, unless its own line is pending.
bool await_settled_users(const CommandCall& call, const kv::Command& command,
                         AccessControl& access) {
  constexpr auto kPollInterval = std::chrono::milliseconds(10);
  if (command.has(kv::Command::kNoAuth) && command.name != "auth" && command.name != "hello")
    return true;
  const Instant now = call.view.now();
  if (call.catch_up.succeeded() &&
      now - call.options.request_timeout < call.client.throttled_since) {
    call.client.paused_until = now + kPollInterval;
    call.catch_up.end_command();
  }
  if (!await_current_users(call, access)) return false;
  if (!call.catch_up.succeeded() && command.name != "acl" &&
      !access.pending().contains(Bytes(kv::kDefaultUser)))
    return true;
  call.client.transaction.mark_failed();
  call.send_error("LOADING this node admits no client until it has updated the cluster's users.");
  return false;
}

// Records the denial in the ACL log and returns the error.
std::string deny(const CommandCall& call, const kv::AccessDenial& denial, bool in_transaction,
                 AccessLog& access_log) {
  const bool is_command = denial.reason == kv::AccessDenial::Reason::kCommand;
  const bool is_channel = denial.reason == kv::AccessDenial::Reason::kChannel;
  const char* const object_type = is_channel ? "channel" : "key";
  access_log.add({.reason = is_command ? "command" : object_type,
                  .in_transaction = in_transaction,
                  .object = denial.object.substr(0, kMaxLoggedNameBytes),
                  .user = call.client.user},
                 call.client.id);
  const bool is_exec = in_transaction && is_command && denial.object == "exec";
  return (is_exec ? "EXECABORT Transaction discarded because of: " : "") + denial_message(denial);
}

using AccessResult = Result<std::optional<kv::AccessDenial>>;

// Errors: kLimitExceeded, with the text of the error reply.
AccessResult check_access(const CommandCall& call, const kv::Command& command,
                          bool in_transaction) {
  std::optional<kv::AccessDenial> denial;
  if (call.client.permissions == nullptr) return denial;
  KV_TRY(run_limited(call.view, [&](kv::Meter& meter) {
    denial =
        check_command_access(*call.client.permissions, command, call.args, meter, !in_transaction);
  }));
  return denial;
}

}  // namespace

void log_in(AccessControl& access, ClientState& client, const ReplyQueue& queue, BytesView user) {
  client.authenticated = true;
  client.user = user;
  client.permissions = access.permissions_for(user);
  client.user_revision = access.find(user)->revision();
  client.login_confirmed = false;
  client.password.reset();
  client.first_reply = queue.next_number();
}

void log_in_as_default(AccessControl& access, ClientState& client, const ReplyQueue& queue) {
  log_in(access, client, queue, kv::kDefaultUser);
  client.authenticated = access.allows_anonymous();
}

bool authorize(const CommandCall& call, const kv::Command& command, AccessControl& access,
               AccessLog& access_log) {
  if (!command.accepts_arity(call.args.size())) return true;
  if (!access.is_settled() && !await_settled_users(call, command, access)) return false;
  Transaction& transaction = call.client.transaction;
  const AccessResult result = check_access(call, command, transaction.active());
  if (result && !*result) {
    return !command.has(kv::Command::kNodeLocal) || transaction.active() ||
           !needs_current_users(command, call.args) || await_current_users(call, access);
  }
  // A follower may not have applied a grant that the leader has already acknowledged.
  const bool is_follower = !call.view.is_leader() && call.view.leader() != kNoNode;
  if (result && is_follower && call.catch_up.start()) return false;
  call.send(result ? kv::Reply::error(deny(call, **result, transaction.active(), access_log))
                   : kv::Reply::error(result.error()));
  if (!transaction.active()) return false;
  // A rejected command makes the open transaction fail at EXEC. A rejected EXEC discards it.
  transaction.mark_failed();
  if (command.name == "exec" || is_exec_in_session(call.args)) transaction = {};
  return false;
}

kv::Reply filter_keys(NodeView& view, const kv::UserPermissions& permissions, kv::Reply reply) {
  auto* const found = std::get_if<kv::Array>(&reply.value);
  if (found == nullptr) return reply;
  // SCAN: a cursor, then the keys.
  auto* const batch =
      found->items.size() == 2 ? std::get_if<kv::Array>(&found->items[1].value) : nullptr;
  return limited_reply(view, [&](kv::Meter& meter) {
    std::erase_if(batch == nullptr ? found->items : batch->items, [&](const kv::Reply& key) {
      return !permissions.can_see_key(std::get<kv::BulkString>(key.value).bytes, meter);
    });
    return std::move(reply);
  });
}

std::optional<kv::AccessDenial> check_command_access(const kv::UserPermissions& permissions,
                                                     const kv::Command& command, Args args,
                                                     kv::Meter& meter, bool top_level) {
  if (auto denial = permissions.check(command, args, meter)) return denial;
  const bool lists_keys = command.name == "keys" || command.name == "scan";
  if (lists_keys && !top_level && !permissions.can_see_all_keys()) {
    return kv::AccessDenial{.reason = kv::AccessDenial::Reason::kAllKeys,
                            .object = Bytes(command.name)};
  }
  if (command.name != "kv.once" || args.size() < 4) return std::nullopt;
  const Args inner_args = args.subspan(3);
  const kv::Command* const inner = find_command(inner_args[0]);
  if (inner == nullptr || !inner->accepts_arity(inner_args.size()) || inner == &command)
    return std::nullopt;
  return check_command_access(permissions, *inner, inner_args, meter, /*top_level=*/false);
}

}  // namespace kvcluster::frontend
