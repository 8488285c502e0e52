// Encodes the requests issued by the ACL command.
#pragma once

#include <span>

#include "base/bytes.hpp"
#include "kv/acl/user.hpp"

namespace kvcluster::kv {

// `rules` are ACL rules such as "on" or "+get". Requires: is_user_name(name).
void encode_acl_setuser(BytesView name, std::span<const Bytes> rules, Bytes& out);
// Requires: is_user_name() is true for every name.
void encode_acl_deluser(std::span<const BytesView> names, Bytes& out);
// Encodes a transaction that deletes users and then defines users. A user in both lists loses its
// connections on every node. Requires: `deleted` is not empty.
void encode_user_changes(std::span<const Bytes> deleted, std::span<const User> defined, Bytes& out);
// Encodes a read that returns the applied index as an integer.
void encode_applied_index(Bytes& out);

}  // namespace kvcluster::kv
