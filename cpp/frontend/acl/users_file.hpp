// Applies the lines of --users-file that have changed since this node's last start.
//
// A member can get a line long after another member has applied it, and its user may have been
// revoked since. A changed line is therefore skipped if the cluster has applied it after this node
// got its previous line for that user. A missing line counts as a line that deletes the user.
//
// The history is a list of events in their order. `0:DIGEST` is the last application of a line, and
// `NODE:DIGEST:NAME` is a node's current line for a user. The events are the key patterns of
// kv::kHistoryUser, so they change atomically with the users, and every restore keeps both.
#pragma once

#include <map>
#include <set>

#include "base/ids.hpp"
#include "kv/acl/users.hpp"

namespace kvcluster::frontend {

// Identifies a user's name and rules.
[[nodiscard]] Bytes user_digest(const kv::User& user);

struct UsersFile {
  using Users = std::map<Bytes, kv::User, std::less<>>;

  [[nodiscard]] const kv::User* find(BytesView name) const;
  // Returns the users whose line differs from this node's line in the history.
  [[nodiscard]] std::set<Bytes> changed(const kv::UserMap& stored) const;
  // Returns the next write. It has no effect if another node changes the history first.
  [[nodiscard]] Bytes encode_changes(const kv::UserMap& stored) const;

  NodeId node = kNoNode;  // kNoNode if there is no file
  Users users{};
  // Whether the default user's line says no more than the node's other settings. CONFIG REWRITE
  // adds such a line to every redis.conf, so it counts only if it replaces another line.
  bool restates_default = false;
};

}  // namespace kvcluster::frontend
