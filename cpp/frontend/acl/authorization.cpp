#include "frontend/acl/authorization.hpp"

#include <fmt/format.h>

#include <utility>

#include "base/digest.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/client_info.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/routing.hpp"

namespace kvcluster::frontend {
namespace {

// Returns true if the command can access data that is newer than this node's copy of the ACL.
bool needs_up_to_date_acl(const CommandCall& call, const kv::Command& command) {
  using enum kv::Command::Flag;
  if (command.name == "watch" || command.name == "kv.watch") return true;
  if (command.has(kNodeLocal)) return command.has(kAdmin) && command.group == "kvcluster";
  const kv::StateMachine* const state = call.context.view.state();
  const bool is_local_read = call.client.readonly && command.has(kReadonly) && state != nullptr &&
                             call.client.min_index <= state->applied();
  return !is_local_read;
}

// Records the denial in the ACL log and sends the error reply.
void deny(const CommandCall& call, const kv::AccessDenial& denial) {
  const bool in_transaction = call.client.transaction.active();
  const bool is_command = denial.reason == kv::AccessDenial::Reason::kCommand;
  const bool is_channel = denial.reason == kv::AccessDenial::Reason::kChannel;
  const char* const object_type = is_channel ? "channel" : "key";
  ClientCounters& counters = call.context.counters;
  std::uint64_t& objects_denied = is_channel ? counters.channels_denied : counters.keys_denied;
  ++(is_command ? counters.commands_denied : objects_denied);
  call.context.access_log.add(
      call.context.view.now(), call.context.view.wall(),
      {.reason = is_command ? "command" : object_type,
       .in_transaction = in_transaction,
       .object = denial.object.substr(0, kMaxLoggedNameBytes),
       .user = call.client.user,
       .client = format_client_info(call.context, call.client.id).substr(0, kMaxLoggedNameBytes)},
      call.client.id);
  const std::string text = denial_message(denial);
  if (in_transaction && is_command && denial.object == "exec") {
    return call.replies.send_error("EXECABORT Transaction discarded because of: " + text);
  }
  call.replies.send_error(text);
}

// Returns true if the command may run now. Otherwise sends an error or defers the command.
bool check_permissions(const CommandCall& call, const kv::Command& command) {
  // A stale ACL could grant revoked permissions, so defer the command until this node has caught up
  // with the leader.
  if (!call.context.access.is_up_to_date() && needs_up_to_date_acl(call, command) &&
      !leader_error(call.context)) {
    if (!call.catch_up.start()) call.replies.send(call.catch_up.error());
    return false;
  }
  // The client may have logged in against a stale ACL, with a password that has since changed.
  if (!command.has(kv::Command::kNoAuth) && !revalidate_login(call.context.access, call.client)) {
    call.client.closing = true;
    call.replies.send_error(
        "NOAUTH the credentials changed while this node was offline. Authenticate again.");
    return false;
  }
  if (call.client.permissions == nullptr) return true;
  std::optional<kv::AccessDenial> denial;
  const Status status = run_limited(call.context.view, [&](kv::Meter& meter) {
    denial = check_command_access(*call.client.permissions, command, call.args, meter,
                                  !call.client.transaction.active());
  });
  if (!status) {
    call.replies.send_error(status.error().context);
    return false;
  }
  if (denial) deny(call, *denial);
  return !denial;
}

}  // namespace

void log_in_as_default(AccessControl& access, ClientState& client) {
  client.authenticated = access.allows_anonymous();
  client.permissions = access.permissions_for(kv::kDefaultUser);
  if (client.authenticated && !access.is_up_to_date()) client.users_at_login = access.users();
}

bool revalidate_login(AccessControl& access, ClientState& client) {
  if (client.users_at_login == nullptr) return true;
  if (!access.has_same_credentials(*client.users_at_login, client.user)) return false;
  if (access.is_up_to_date()) {
    client.users_at_login = nullptr;
    client.permissions = access.permissions_for(client.user);
  }
  return true;
}

bool authorize(const CommandCall& call, const kv::Command& command) {
  if (!command.accepts_arity(call.args.size()) || check_permissions(call, command)) return true;
  Transaction& transaction = call.client.transaction;
  if (call.catch_up.pending() || !transaction.active()) return false;
  // A rejected command makes the open transaction fail at EXEC. A rejected EXEC discards it.
  transaction.mark_failed();
  if (command.name == "exec" || is_exec_in_session(call.args)) transaction = {};
  return false;
}

std::optional<Bytes> user_scoped_session_id(BytesView user, Args args) {
  constexpr char kPrefix = '\xFF';  // marks a user-scoped id
  if (args.size() < 4 || !equals_ignoring_case(args[0], "kv.once")) return std::nullopt;
  const BytesView id = args[1];
  // Leave an invalid id unchanged, so that KV.ONCE rejects it.
  if (id.empty() || id.size() > kv::kMaxClientBytes) return std::nullopt;
  // The default user's ids are used as is, unless they could collide with a user-scoped id.
  if (user == kv::kDefaultUser && !id.starts_with(kPrefix)) return std::nullopt;
  return kPrefix + Bytes(blake2b_256(fmt::format("{} {}", user, id)).view());
}

kv::Reply filter_keys(NodeView& view, const kv::UserPermissions& permissions, kv::Reply reply) {
  auto* const found = std::get_if<kv::Array>(&reply.value);
  if (found == nullptr) return reply;
  // SCAN: a cursor, then the keys.
  auto* const batch =
      found->items.size() == 2 ? std::get_if<kv::Array>(&found->items[1].value) : nullptr;
  return limited_reply(view, [&](kv::Meter& meter) {
    std::erase_if(batch == nullptr ? found->items : batch->items, [&](const kv::Reply& key) {
      const auto* const name = std::get_if<kv::BulkString>(&key.value);
      return name != nullptr && !permissions.can_see_key(name->bytes, meter);
    });
    return std::move(reply);
  });
}

}  // namespace kvcluster::frontend
