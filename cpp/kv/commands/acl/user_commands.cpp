#include "kv/commands/acl/user_commands.hpp"

#include <algorithm>
#include <set>

#include "base/check.hpp"
#include "kv/acl/users.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

constexpr Operation kSetUserCode{51};
constexpr Operation kDeleteUsersCode{52};

Reply acl_setuser(const WriteContext& context, const Request& request) {
  return context.users.set_user(context.index, request.args.front(),
                                std::span(request.args).subspan(1), context.keyspace.level());
}

Reply acl_deluser(const WriteContext& context, const Request& request) {
  const auto before = context.users.all();
  Reply reply = context.users.remove(request.args);
  for (const BytesView name : std::set<BytesView>(request.args.begin(), request.args.end())) {
    if (before->contains(name) && !context.users.all()->contains(name))
      context.keyspace.sessions().expire_user(before->at(name).created_at);
  }
  return reply;
}

Reply applied_index(const ReadContext& context, const Request& /*request*/) {
  return Reply::integer(static_cast<std::int64_t>(context.index.value()));
}

bool is_valid_acl_setuser(const Request& request) { return is_user_name(request.args.front()); }

bool is_valid_acl_deluser(const Request& request) {
  return std::ranges::all_of(request.args, is_user_name);
}

}  // namespace

// The ACL command itself is defined in frontend/.
constexpr CommandFamily kUserCommands = {
    // args: name, rules (user.hpp)
    {{.code = kSetUserCode,
      .write = acl_setuser,
      .write_path = exempt,
      .args = {1, kAnyCount, KeyPositions::kNone},
      .validate = is_valid_acl_setuser}},
    // args: names
    {{.code = kDeleteUsersCode,
      .write = acl_deluser,
      .write_path = exempt,
      .args = {1, kAnyCount, KeyPositions::kNone},
      .validate = is_valid_acl_deluser}},
    {{.code = Operation::kAppliedIndex, .read = applied_index, .args = kNoArgs}},
};

void encode_acl_setuser(BytesView name, std::span<const Bytes> rules, Bytes& out) {
  Request request{.operation = kSetUserCode, .args = {name}};
  request.args.insert(request.args.end(), rules.begin(), rules.end());
  encode(request, out);
}

void encode_acl_deluser(std::span<const BytesView> names, Bytes& out) {
  Request request{.operation = kDeleteUsersCode};
  request.args.assign(names.begin(), names.end());
  encode(request, out);
}

void encode_user_changes(std::span<const Bytes> deleted, std::span<const User> defined,
                         Bytes& out) {
  std::vector<Bytes> commands(1);
  encode_acl_deluser(std::vector<BytesView>(deleted.begin(), deleted.end()), commands.front());
  for (const User& user : defined)
    encode_acl_setuser(user.name, rules_of(user), commands.emplace_back());
  KV_CHECK(encode_transaction({}, commands, {}, out), "the users must fit into one request");
}

void encode_applied_index(Bytes& out) { encode({.operation = Operation::kAppliedIndex}, out); }

}  // namespace kvcluster::kv
