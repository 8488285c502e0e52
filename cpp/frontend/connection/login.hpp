// Keeps the login of one connection consistent with the replicated users.
//
// This node's copy of the users may be out of date, so a login starts unconfirmed. The first
// linearizable request that succeeds confirms it. A changed password revokes only an unconfirmed
// login without a password, and a deleted user revokes any. commands/authorization.hpp describes
// the checks of a command.
#pragma once

#include "frontend/connection/watcher.hpp"

namespace kvcluster::frontend {

class Login {
 public:
  // Logs in as the default user.
  Login(Parts& parts, ClientState& client, const ReplyQueue& queue, Blocker& blocker,
        Watcher& watcher);

  // Checks authentication, subscriber mode and ACL permissions. Returns false if a reply was sent
  // or the command waits for CatchUp. `command` is nullptr for an unknown command.
  [[nodiscard]] bool admit(const CommandCall& call, const kv::Command* command);
  // Confirms the login if the request has proved it valid.
  void on_completion(const replica::Completion& completion,
                     const ReplyQueue::PendingReply& waiting);
  // Calls on_users_changed() if this node has applied a change since the last call.
  void load_users();
  void on_users_changed();
  // Cancels the waits, watches and subscriptions that the user's permissions forbid.
  void enforce_permissions();

 private:
  void revoke();

  Parts& parts_;
  ClientState& client_;
  const ReplyQueue& queue_;
  Blocker& blocker_;
  Watcher& watcher_;
  std::uint64_t users_generation_ = 0;  // AccessControl::generation() as of on_users_changed()
};

}  // namespace kvcluster::frontend
