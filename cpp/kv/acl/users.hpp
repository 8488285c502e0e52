// The ACL user table. It is part of the replicated state, so it survives failover and reaches new
// members. Every change updates the state checksum.
//
// Thread-safety: none; one owner.
#pragma once

#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "base/result.hpp"
#include "kv/acl/user.hpp"
#include "kv/reply.hpp"
#include "kv/state/state_checksum.hpp"

namespace kvcluster::kv {

// Returns the rules that turn any user into `user`.
[[nodiscard]] std::vector<Bytes> rules_of(const User& user);

// Users by name. Always contains `default`. Copies share the users, so a copy is cheap.
class UserMap {
  struct Row {
    std::pair<Bytes, User> entry;
    Bytes line;  // the serialized user
  };
  using Rows = std::vector<std::shared_ptr<const Row>>;

 public:
  struct Iterator {
    const std::pair<Bytes, User>& operator*() const { return (*row)->entry; }
    const std::pair<Bytes, User>* operator->() const { return &**this; }
    void operator++() { ++row; }
    bool operator==(const Iterator&) const = default;

    Rows::const_iterator row;
  };

  UserMap() { assign(kDefaultUser, default_user()); }

  void assign(BytesView name, User user);
  void erase(Iterator user) { rows_.erase(user.row); }

  [[nodiscard]] Iterator begin() const { return {rows_.begin()}; }
  [[nodiscard]] Iterator end() const { return {rows_.end()}; }
  [[nodiscard]] Iterator find(BytesView name) const;
  [[nodiscard]] bool contains(BytesView name) const { return find(name) != end(); }
  // Requires: contains(name).
  [[nodiscard]] const User& at(BytesView name) const;
  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  // Returns true if this map was made from a copy of `earlier` only by adding users.
  [[nodiscard]] bool extends(const UserMap& earlier) const;
  [[nodiscard]] Bytes serialize() const;
  bool operator==(const UserMap& other) const;

 private:
  [[nodiscard]] Rows::const_iterator lower_bound(BytesView name) const;

  Rows rows_;  // sorted by name
};

class Users {
 public:
  // Maximum size of the serialized users, which are written with every checkpoint.
  static constexpr std::size_t kMaxBytes = std::size_t{1} << 20U;
  [[nodiscard]] static Reply too_large_error();
  // The reply to an ACL SETUSER that failed at `rule`. `user` is the result of the rules so far.
  [[nodiscard]] static Reply rule_error(const User& user, BytesView rule, BytesView reason);
  // The reply to a request whose user has changed since admission. The request had no effect.
  [[nodiscard]] static Reply changed_error();
  [[nodiscard]] static bool is_changed_error(const Reply& reply);

  // `text` holds the serialized users, one line each (docs/internals/format.md), sorted by name. It
  // is empty until the first change. Both arguments must outlive this object.
  Users(StateChecksum& hash, Bytes& text) : hash_(hash), text_(text) {}

  // Returns an immutable snapshot. Every change creates a new map.
  [[nodiscard]] const std::shared_ptr<const UserMap>& all() const { return all_; }

  // Returns true if the user exists and still has the permissions that it had at `revision`. If
  // `with_credentials` is set, the same must hold for its credentials.
  [[nodiscard]] bool is_unchanged(BytesView name, Index revision, bool with_credentials) const;

  // Implements ACL SETUSER in the log entry `index`. Applies all rules, or returns an error and
  // applies none.
  [[nodiscard]] Reply set_user(Index index, BytesView name, std::span<const BytesView> rules,
                               FeatureLevel level);
  // Implements ACL DELUSER. Returns the number of users deleted.
  [[nodiscard]] Reply remove(std::span<const BytesView> names);

  // These two load the users from a checkpoint, whose state checksum already includes them.
  // Errors: kCorruption.
  [[nodiscard]] static Result<std::shared_ptr<const UserMap>> parse(BytesView text);
  void restore(std::shared_ptr<const UserMap> users) { all_ = std::move(users); }

 private:
  [[nodiscard]] bool replace(UserMap users);

  StateChecksum& hash_;
  Bytes& text_;
  std::shared_ptr<const UserMap> all_ = std::make_shared<const UserMap>();
};

}  // namespace kvcluster::kv
