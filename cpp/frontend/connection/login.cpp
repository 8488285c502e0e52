#include "frontend/connection/login.hpp"

#include <utility>

#include "frontend/commands/authorization.hpp"
#include "frontend/commands/data_commands.hpp"
#include "frontend/commands/subscriber.hpp"

namespace kvcluster::frontend {

Login::Login(Parts& parts, ClientState& client, const ReplyQueue& queue, Blocker& blocker,
             Watcher& watcher)
    : parts_(parts), client_(client), queue_(queue), blocker_(blocker), watcher_(watcher) {
  parts_.access.refresh(parts_.view.state());
  on_users_changed();
}

bool Login::admit(const CommandCall& call, const kv::Command* command) {
  if (!client_.authenticated && (command == nullptr || !command->has(kv::Command::kNoAuth))) {
    close_if_http(call);
    call.send_error("NOAUTH Authentication required.");
    return false;
  }
  if (command == nullptr) return true;
  if (!client_.subscribed.empty() && handle_subscriber_mode(call, *command)) return false;
  return authorize(call, *command, parts_.access, parts_.access_log);
}

void Login::on_completion(const replica::Completion& completion,
                          const ReplyQueue::PendingReply& waiting) {
  const std::uint64_t number = queue_.full_number(completion.id, kReplyNumberMask);
  const bool replied = completion.outcome == replica::Completion::Outcome::kReplied;
  // A read may have been skipped if the output is closed.
  const bool saw_current_users = replied && waiting.is_linearizable &&
                                 !completion.reply.is_error() && !queue_.is_output_closed();
  // A catch-up does not check the credentials, so apply user changes before confirming the login.
  if (waiting.kind == ReplyKind::kCatchUp) load_users();
  if (saw_current_users && number >= client_.first_reply && parts_.access.is_settled())
    client_.login_confirmed = true;
  load_users();
}

void Login::load_users() {
  parts_.access.refresh(parts_.view.state());
  if (users_generation_ != parts_.access.generation()) on_users_changed();
}

void Login::on_users_changed() {
  AccessControl& access = parts_.access;
  users_generation_ = access.generation();
  if (!client_.authenticated) return log_in_as_default(access, client_, queue_);
  const kv::User* const user = access.find(client_.user);
  if (user == nullptr || user->created_at > client_.user_revision) return revoke();
  if (!client_.login_confirmed && user->credentials_changed_at > client_.user_revision) {
    // Such a login has used the node's own password, if there is one, which ACL cannot remove.
    if (!user->enabled || parts_.view.options().password.empty()) return revoke();
  }
  if (user->selectors_changed_at > client_.user_revision) client_.transaction.mark_revoked();
  client_.user_revision = user->revision();
  const auto previous = std::exchange(client_.permissions, access.permissions_for(client_.user));
  if (client_.permissions != previous) enforce_permissions();
}

// A new connection is logged in as the default user without asking for it. It stays open, because
// its next command may be AUTH.
void Login::revoke() {
  if (client_.user == kv::kDefaultUser && !parts_.listeners.contains(client_) &&
      !blocker_.active()) {
    client_.transaction.mark_failed();
    return log_in_as_default(parts_.access, client_, queue_);
  }
  client_.first_reply = queue_.next_number();
  // A repair starts from an empty state, which lacks the users that the cluster still has.
  blocker_.unblock(parts_.view.phase() == node::Phase::kRepairing
                       ? kv::Reply::error("TRYAGAIN this node is being repaired. Use another node.")
                       : kv::Users::changed_error());
  client_.close(CloseReason::kAccessRevoked);
}

void Login::enforce_permissions() {
  if (client_.permissions == nullptr) return;
  blocker_.enforce_permissions();
  if (!subscriptions_allowed(parts_.view, parts_.listeners.monitors, client_)) {
    client_.close(CloseReason::kAccessRevoked);  // as in Redis
    blocker_.unblock(kv::Reply::nil());
  }
  watcher_.enforce_permissions();
}

}  // namespace kvcluster::frontend
