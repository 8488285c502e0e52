// Retires the passwords that this node was configured with earlier.
//
// A rotation adds a password to the replicated default user, where it would outlive the setting.
// The node therefore remembers the hashes of its passwords across restarts. When a password leaves
// the configuration, the node refuses it at once, and removes it with an ordinary ACL SETUSER. The
// hash is forgotten only afterwards, so a crash or a lost quorum merely delays the removal.
//
// Without a password, anybody may have created users or stored settings. A node that has data when
// it gets its first password therefore lists them, once it has applied its log. The same holds
// when ACL SETUSER gives the default user its first password, or turns that user off.
//
// A start that adds the password also turns off the users that anybody could have written. These
// are all users at the first password. A node that loses its password records the digests of the
// users first, so that only those that differ are turned off at its return. The node admits nobody
// during these steps, and records its password only afterwards, so that a crash repeats them. Each
// member takes them, because anybody can turn the users on again through a member that is open.
//
// The changes of the users file follow these steps, and use the same sequence of writes.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <optional>

#include "frontend/acl/access_control.hpp"
#include "frontend/acl/inherited_state.hpp"
#include "frontend/node_view.hpp"
#include "frontend/own_writes.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "node/event_log.hpp"

namespace kvcluster::frontend {

class PasswordHistory {
 public:
  using Save = std::function<void(const PasswordHashes&)>;

  static constexpr std::uint64_t kRequestId = kReplyNumberMask;

  // The arguments must outlive this object.
  PasswordHistory(const NodeView& view, replica::RequestBatch& batch, AccessControl& access,
                  InheritedState& inherited, node::EventLog& log)
      : view_(view),
        writes_(view, batch, kRequestId),
        access_(access),
        inherited_(inherited),
        log_(log) {}

  // `saved` is the last value that an earlier process has passed to `save`, if any. `was_open` is
  // true if this node is known to have served its cluster, and never with a password.
  void open(const std::optional<PasswordHashes>& saved, Save save, bool was_open = false);
  void options_changed() { update(hashes_); }

  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const { return writes_.next_poll(has_work()); }
  [[nodiscard]] OwnWrites& writes() { return writes_; }

 private:
  [[nodiscard]] bool has_work() const {
    return !access_.retired().empty() || !access_.is_settled();
  }
  // Remembers `hashes` and the configured passwords.
  void update(PasswordHashes hashes);
  // These two return true if they have sent a write.
  [[nodiscard]] bool turn_off_users();
  [[nodiscard]] bool remove_retired_passwords();
  void end_review();
  void apply_file();
  void save() const;
  void watch_default_user();
  void list_inherited_state();

  const NodeView& view_;
  OwnWrites writes_;
  AccessControl& access_;
  InheritedState& inherited_;
  node::EventLog& log_;
  Save save_ = [](const PasswordHashes&) {};
  PasswordHashes hashes_;    // configured or retired
  PasswordHashes removing_;  // retired when the current attempt began
  std::optional<Index>
      open_until_;  // the end of the log at the first password, until it is applied
  // The end of the log when this process began to serve as a member. Earlier entries are replayed
  // in a restart, a join or a repair, and must not repeat a warning.
  std::optional<Index> replayed_until_;
  bool was_open_ = false;     // whether anonymous clients were allowed at the last poll
  bool has_removed_ = false;  // whether a write has been sent for `removing_`
  bool is_file_too_large_ = false;
  std::set<Bytes> trusted_;  // the users when the node lost its password, as lines of the record
  std::optional<Index> reviewed_at_;  // a user that is created later is not turned off
  std::set<Bytes> turned_off_;
};

}  // namespace kvcluster::frontend
