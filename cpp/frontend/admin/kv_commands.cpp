// KV.STATUS, KV.WHY and KV.TRANSFER.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/status_json.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

Reply json_to_reply(const nlohmann::ordered_json& json) {
  if (json.is_object()) {
    std::vector<std::pair<Reply, Reply>> items;
    for (const auto& [name, value] : json.items()) {
      items.emplace_back(Reply::bulk(name), json_to_reply(value));
    }
    return Reply::map(std::move(items));
  }
  if (json.is_array()) {
    std::vector<Reply> items;
    for (const auto& value : json) items.push_back(json_to_reply(value));
    return Reply::array(std::move(items));
  }
  if (json.is_boolean()) return {json.get<bool>()};
  if (json.is_number()) return Reply::integer(json.get<std::int64_t>());
  return Reply::bulk(json.get_ref<const std::string&>());
}

Reply run_status(const CommandCall& /*call*/, const Parts& parts) {
  return json_to_reply(status_json(parts));
}

Reply run_why(const CommandCall& call) { return Reply::bulk(call.view.why()); }

Reply run_transfer(const CommandCall& call) {
  NodeView& view = call.view;
  if (call.args.size() > 2) return wrong_arity("kv.transfer");
  NodeId to = kNoNode;
  const NodeStatus status = view.status();
  if (call.args.size() == 2) {
    const auto id = parse_integer(call.args[1]);
    if (!id || *id < 1) return Reply::error("ERR member id must be a positive integer");
    to = NodeId(static_cast<std::uint64_t>(*id));
    const auto member = std::ranges::find(status.members, to, &MemberStatus::id);
    if (member == status.members.end()) {
      return Reply::error(fmt::format("ERR node {} is not a member of this cluster", to.value()));
    }
    if (member->role != raft::MemberRole::kVoter) {
      return Reply::error(
          fmt::format("ERR node {} is a learner and cannot become the leader", to.value()));
    }
  }
  if (!view.is_leader()) return Reply::error(follower_error(view));
  if (to == status.id) return Reply::ok();  // already the leader
  if (status.members.size() == 1)
    return Reply::error("ERR there is no other member to transfer leadership to");
  view.transfer_leadership(to);
  return Reply::ok();
}

}  // namespace

constexpr LocalFamily kKvCommands = {
    {"kv.status", "", 0, "kvcluster", "Returns this node's status and statistics as a map.",
     handler<run_status>, kQueue},
    {"kv.transfer", "[node]", kAdmin, "kvcluster",
     "Transfers leadership to the given member, or to the best candidate.", handler<run_transfer>},
    {"kv.why", "", 0, "kvcluster", "Explains why there is no leader or why writes are stalled.",
     handler<run_why>, kQueue},
};

}  // namespace kvcluster::frontend
