// Authenticates users and looks up their permissions. Combines the replicated ACL, as applied on
// this node, with the node's own password for the default user (--requirepass-file).
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "frontend/acl/users_file.hpp"
#include "kv/commands/acl/user_permissions.hpp"
#include "kv/machine/state_machine.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::frontend {

using PasswordHashes = std::set<Bytes>;  // see password_hash()

class AccessControl {
 public:
  using Permissions = std::shared_ptr<const kv::UserPermissions>;

  // `options` must outlive this object. `commands` are all local and data commands.
  AccessControl(const settings::NodeOptions& options, std::vector<const kv::Command*> commands)
      : options_(options), commands_(std::move(commands)) {}

  // Loads the users from `state`, or keeps the current users if `state` is nullptr. Must be called
  // before any other method. Cheap if the users are unchanged.
  void refresh(const kv::StateMachine* state);
  // Applies a changed password, and refuses the `retired` ones even if the default user has them.
  // As in Redis, authenticated connections stay authenticated.
  void passwords_changed(PasswordHashes retired);
  [[nodiscard]] const PasswordHashes& retired() const { return retired_; }
  // Requires: refresh() has not been called.
  void set_file(UsersFile file);
  [[nodiscard]] const UsersFile& file() const { return file_; }
  // The users whose line in the file has yet to be applied.
  [[nodiscard]] const std::set<Bytes>& pending() const { return pending_; }
  // Returns false while the users must change, or be recorded, before clients are admitted.
  [[nodiscard]] bool is_settled() const {
    return pending_.empty() && !must_review && !(must_record && allows_anonymous());
  }
  // Returns true if a user was changed or deleted since the last call. The caller must then notify
  // every Login.
  [[nodiscard]] bool take_changed() { return std::exchange(changed_, false); }
  // Increases whenever refresh() finds such a change.
  [[nodiscard]] std::uint64_t generation() const { return generation_; }
  // Increases whenever a login that was valid may have become invalid.
  [[nodiscard]] std::uint64_t login_rules() const { return login_rules_; }

  // Whether this node has failed to find a leader, and has applied nothing since.
  [[nodiscard]] bool is_cut_off(Index applied) const { return cut_off_at_ == applied; }
  void mark_cut_off(Index applied) { cut_off_at_ = applied; }

  // Returns the user with node-local overrides applied, or nullptr if there is no such user.
  [[nodiscard]] const kv::User* find(BytesView name) const;
  // Returns the replicated users by name, without node-local overrides.
  [[nodiscard]] const std::shared_ptr<const kv::UserMap>& users() const { return users_; }
  [[nodiscard]] bool check_password(BytesView name, BytesView password) const;
  // Returns true for the default user with this node's own password, or if it needs none.
  [[nodiscard]] bool is_local_login(BytesView name, BytesView password) const;
  // Returns true if new connections are logged in as the default user without a password.
  [[nodiscard]] bool allows_anonymous() const { return default_.is_open(); }
  // Returns true if such a connection may also change the members and grant itself any permission.
  // Otherwise an unauthenticated peer would gain permissions by becoming a member.
  [[nodiscard]] bool allows_anonymous_admin() const { return allows_anonymous_admin_; }

  // Returns nullptr for an unrestricted default user. Otherwise returns the same object until the
  // user's permissions change. Requires: the user exists.
  [[nodiscard]] Permissions permissions_for(BytesView name);

  // Set by PasswordHistory, at a start with and without a password respectively.
  bool must_review = false;
  bool must_record = false;

 private:
  void update_default_user();

  const settings::NodeOptions& options_;
  const std::vector<const kv::Command*> commands_;
  std::shared_ptr<const kv::UserMap> users_;
  kv::User default_;
  PasswordHashes retired_;
  std::map<Bytes, Permissions, std::less<>> permissions_;  // cache, by user name
  std::uint64_t generation_ = 0;
  std::uint64_t login_rules_ = 1;
  std::optional<Index> cut_off_at_;
  UsersFile file_;
  std::set<Bytes> pending_;
  bool allows_anonymous_admin_ = false;
  bool changed_ = false;
};

// Returns the SHA-256 of `password` as 64 hex digits, the form that the ACL stores.
[[nodiscard]] Bytes password_hash(BytesView password);
[[nodiscard]] PasswordHashes configured_passwords(const settings::NodeOptions& options);

}  // namespace kvcluster::frontend
