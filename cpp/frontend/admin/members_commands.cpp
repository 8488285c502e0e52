// KV.MEMBER: lists and changes the cluster membership.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/members_view.hpp"
#include "raft/membership_change.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

std::optional<NodeId> parse_member_id(BytesView text) {
  const auto number = parse_integer(text);
  if (!number || *number < 1) return std::nullopt;
  return NodeId(static_cast<std::uint64_t>(*number));
}

Reply invalid_member_id() { return Reply::error("ERR member id must be a positive integer"); }

Reply member_list(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  if (status.phase == node::Phase::kBootstrapping) {
    return Reply::error("CLUSTERDOWN this node has not joined a cluster yet: " + call.view.why());
  }
  std::vector<Reply> members;
  members.reserve(status.members.size());
  for (const MemberStatus& member : status.members) {
    members.push_back(Reply::map(
        {{Reply::bulk("id"), Reply::integer(static_cast<std::int64_t>(member.id.value()))},
         {Reply::bulk("role"), Reply::bulk(role_name(member.role))},
         {Reply::bulk("address"), Reply::bulk(member.peer_address)},
         {Reply::bulk("client-address"), Reply::bulk(member.client_address)},
         {Reply::bulk("connected"), Reply::integer(member.connected ? 1 : 0)},
         {Reply::bulk("leader"), Reply::integer(member.id == status.core.leader ? 1 : 0)}}));
  }
  return Reply::array(std::move(members));
}

// Lists the voters that will remain when the transition started by `next` completes.
std::string describe_final_voters(const raft::Configuration& next) {
  std::vector<std::uint64_t> voters;
  for (const raft::Member& member : next.members) {
    const bool replaced = std::ranges::any_of(
        next.members, [&](const raft::Member& other) { return other.replaces == member.id; });
    if (member.role != raft::MemberRole::kOutgoing && !replaced)
      voters.push_back(member.id.value());
  }
  return fmt::format("the members will be {}", fmt::join(voters, ", "));
}

Reply propose_member_change(const CommandCall& call, const raft::MemberChange& change,
                            std::size_t arg_count) {
  const bool dry_run =
      call.args.size() == arg_count + 1 && equals_ignoring_case(call.args[arg_count], "dryrun");
  if (call.args.size() != arg_count && !dry_run) return Reply::error("ERR syntax error");
  if (call.options.waives_password())
    return Reply::error(fmt::format("ERR {}", settings::kMembersNeedPassword));
  if (!call.view.is_leader()) return Reply::error(follower_error(call.view));
  const auto next = call.view.change_members(change, dry_run);
  if (!next) return Reply::error("ERR " + next.error().context);
  return Reply::bulk(describe_final_voters(*next));
}

Reply member_remove(const CommandCall& call) {
  const auto id = parse_member_id(call.args[2]);
  return id ? propose_member_change(call, raft::RemoveMember{*id}, 3) : invalid_member_id();
}

Reply member_move(const CommandCall& call) {
  const auto id = parse_member_id(call.args[2]);
  if (!id) return invalid_member_id();
  if (call.args.size() < 4) return wrong_arity("kv.member|move");
  const auto address = parse_endpoint(call.args[3]);
  if (!address || address->port == 0) {
    return Reply::error("ERR invalid peer address: expected HOST:PORT");
  }
  return propose_member_change(call, raft::MoveMember{*id, address->text()}, 4);
}

Reply member_join(const CommandCall& call) {
  NodeId replaces;
  if (call.args.size() != 3) {
    const bool replacing = call.args.size() == 5 && equals_ignoring_case(call.args[3], "replacing");
    if (!replacing) return Reply::error("ERR syntax error");
    const auto id = parse_member_id(call.args[4]);
    if (!id) return invalid_member_id();
    replaces = *id;
  }
  const Status status = call.view.join(std::string(call.args[2]), replaces);
  return status ? Reply::ok() : Reply::error("ERR " + status.error().context);
}

constexpr LocalSubcommand kMemberSubcommands[] = {
    {"join", "<address>[,<address> ...] [REPLACING <id>]", "Make this empty node join a cluster.",
     0, -3, handler<member_join>},
    {"list", "", "Describe the members.", 0, -2, handler<member_list>},
    {"move", "<id> <host:port> [DRYRUN]", "Change the address of a member.", 0, -4,
     handler<member_move>},
    {"remove", "<id> [DRYRUN]", "Remove a member.", 0, -3, handler<member_remove>},
};

}  // namespace

constexpr LocalFamily kMembersCommands = {
    kv::with_subcommands<kMemberSubcommands, LocalCommand>(
        {"kv.member", "JOIN|LIST|MOVE|REMOVE [value [value ...]]", kAdmin, "kvcluster",
         "Lists or changes the cluster membership.", dispatch<kMemberSubcommands>}),
};

}  // namespace kvcluster::frontend
