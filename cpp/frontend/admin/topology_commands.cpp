// Node discovery. To Cluster and Sentinel clients, the leader is the master of all 16,384 hash
// slots, and the other members are its replicas.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/admin/peer_queries.hpp"
#include "frontend/hash_slot.hpp"
#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/members_view.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

std::int64_t as_signed(std::uint64_t value) { return static_cast<std::int64_t>(value); }

// --- CLUSTER ---

// Returns an error if this node knows no leader and cannot reach a majority. If it reported itself
// as the master, clients would stop querying other nodes. The error makes them try another.
std::optional<Reply> error_without_majority(const CommandCall& call, const NodeStatus& status) {
  if (!lacks_majority(status)) return std::nullopt;
  return Reply::error(no_leader_error(call.view));
}

// Returns a single slot range. Omits unreachable followers, as Redis omits failed replicas.
Reply cluster_slots(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  if (auto error = error_without_majority(call, status)) return *std::move(error);
  std::vector<Reply> range = {Reply::integer(0), Reply::integer(kHashSlots - 1)};
  for (const VisibleMember& member : visible_members(status)) {
    if (!member.connected && !member.is_leader) continue;
    range.push_back(Reply::array({Reply::bulk(member.host), Reply::integer(member.port),
                                  Reply::bulk(node_name(member.id)), Reply::array({})}));
  }
  if (range.size() == 2) return Reply::array({});
  return Reply::array({Reply::array(std::move(range))});
}

Reply cluster_shards(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  if (auto error = error_without_majority(call, status)) return *std::move(error);
  std::vector<Reply> nodes;
  for (const VisibleMember& member : visible_members(status)) {
    nodes.push_back(Reply::map({
        {Reply::bulk("id"), Reply::bulk(node_name(member.id))},
        {Reply::bulk("port"), Reply::integer(member.port)},
        {Reply::bulk("ip"), Reply::bulk(member.host)},
        {Reply::bulk("endpoint"), Reply::bulk(member.host)},
        {Reply::bulk("role"), Reply::bulk(nodes.empty() ? "master" : "replica")},
        {Reply::bulk("replication-offset"), Reply::integer(as_signed(status.core.applied.value()))},
        {Reply::bulk("health"), Reply::bulk(member.connected ? "online" : "fail")},
    }));
  }
  if (nodes.empty()) return Reply::array({});
  return Reply::array({Reply::map({
      {Reply::bulk("slots"), Reply::array({Reply::integer(0), Reply::integer(kHashSlots - 1)})},
      {Reply::bulk("nodes"), Reply::array(std::move(nodes))},
  })});
}

// Returns one line per member: id, address, flags, master, ping, pong, epoch, link state, slots.
Reply cluster_nodes(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  if (auto error = error_without_majority(call, status)) return *std::move(error);
  const auto members = visible_members(status);
  std::string text;
  for (const VisibleMember& member : members) {
    const bool master = &member == &members.front();
    text += fmt::format("{} {}:{}@{} {}{}{} {} 0 0 {} {}{}\n", node_name(member.id), member.host,
                        member.port, member.port, member.is_self ? "myself," : "",
                        master ? "master" : "slave", member.connected ? "" : ",fail",
                        master ? "-" : node_name(members.front().id), status.core.term.value(),
                        member.connected ? "connected" : "disconnected",
                        master ? fmt::format(" 0-{}", kHashSlots - 1) : "");
  }
  return Reply::bulk(text);
}

Reply cluster_info(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  const bool ok = accepts_commands(status.phase) && status.core.leader != kNoNode;
  return Reply::bulk(
      fmt::format("cluster_enabled:1\r\ncluster_state:{}\r\ncluster_slots_assigned:{}\r\n"
                  "cluster_slots_ok:{}\r\ncluster_slots_pfail:0\r\ncluster_slots_fail:0\r\n"
                  "cluster_known_nodes:{}\r\ncluster_size:1\r\ncluster_current_epoch:{}\r\n"
                  "cluster_my_epoch:{}\r\n",
                  ok ? "ok" : "fail", kHashSlots, ok ? kHashSlots : 0, status.members.size(),
                  status.core.term.value(), status.core.term.value()));
}

// --- SENTINEL ---

std::vector<std::pair<Reply, Reply>> sentinel_fields(const VisibleMember& member, BytesView name,
                                                     BytesView flags) {
  const std::string port = std::to_string(member.port);
  return {
      {Reply::bulk("name"), Reply::bulk(name)},
      {Reply::bulk("ip"), Reply::bulk(member.host)},
      {Reply::bulk("port"), Reply::bulk(port)},
      {Reply::bulk("runid"), Reply::bulk(node_name(member.id))},
      {Reply::bulk("flags"), Reply::bulk(flags)},
  };
}

// Sentinel clients do not send READONLY, so a follower serves their reads only in proxy mode. Many
// of them read from the master if no replica is listed.
bool lists_replicas(const CommandCall& call) {
  return call.options.follower_mode == settings::FollowerMode::kProxy;
}

Reply sentinel_master(const CommandCall& call, const NodeStatus& status,
                      const VisibleMember& leader, BytesView name) {
  auto fields = sentinel_fields(leader, name, "master");
  const std::size_t others = status.members.size() - 1;
  fields.emplace_back(Reply::bulk("num-slaves"),
                      Reply::bulk(std::to_string(lists_replicas(call) ? others : 0)));
  fields.emplace_back(Reply::bulk("num-other-sentinels"), Reply::bulk(std::to_string(others)));
  fields.emplace_back(Reply::bulk("quorum"),
                      Reply::bulk(std::to_string(status.members.size() / 2 + 1)));
  return Reply::map(std::move(fields));
}

std::optional<VisibleMember> known_leader(const NodeStatus& status) {
  const auto members = visible_members(status);
  if (members.empty() || !members.front().is_leader) return std::nullopt;
  return members.front();
}

Reply sentinel_masters(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  const auto leader = known_leader(status);
  if (!leader) return Reply::array({});
  return Reply::array({sentinel_master(call, status, *leader, kMasterName)});
}

Reply sentinel_one_master(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  const auto leader = known_leader(status);
  if (!leader) return Reply::error("ERR No such master with that name");
  return sentinel_master(call, status, *leader, call.args[2]);
}

Reply sentinel_get_master_addr_by_name(const CommandCall& call) {
  const auto leader = known_leader(call.view.status());
  if (!leader) return Reply::nil();
  return Reply::array({Reply::bulk(leader->host), Reply::bulk(std::to_string(leader->port))});
}

Reply sentinel_replicas(const CommandCall& call) {
  if (!lists_replicas(call)) return Reply::array({});
  const NodeStatus status = call.view.status();
  const auto leader = known_leader(status);
  std::vector<Reply> replicas;
  for (const VisibleMember& member : visible_members(status)) {
    if (member.is_leader) continue;
    auto fields = sentinel_fields(member, fmt::format("{}:{}", member.host, member.port),
                                  member.connected ? "slave" : "slave,s_down,disconnected");
    fields.emplace_back(Reply::bulk("master-link-status"), Reply::bulk(leader ? "ok" : "err"));
    if (leader) {
      fields.emplace_back(Reply::bulk("master-host"), Reply::bulk(leader->host));
      fields.emplace_back(Reply::bulk("master-port"), Reply::bulk(std::to_string(leader->port)));
    }
    replicas.push_back(Reply::map(std::move(fields)));
  }
  return Reply::array(std::move(replicas));
}

// Every member acts as a sentinel. The reply excludes this node.
Reply sentinel_sentinels(const CommandCall& call) {
  std::vector<Reply> others;
  for (const VisibleMember& member : visible_members(call.view.status())) {
    if (member.is_self) continue;
    others.push_back(Reply::map(sentinel_fields(
        member, node_name(member.id), member.connected ? "sentinel" : "sentinel,disconnected")));
  }
  return Reply::array(std::move(others));
}

// A follower names the leader that it knows, so that a late query does not depose its successor.
HandlerResult sentinel_failover(const CommandCall& call, Presence& presence) {
  const Bytes leader = std::to_string(call.view.leader().value());
  if (call.view.leader() == call.options.id) return answer_failover_query(call.view, leader);
  if (call.view.leader() == kNoNode && call.catch_up.succeeded())  // an election has just begun
    return Reply::error("INPROG Failover already in progress");
  if (call.view.leader() == kNoNode || applied_level(call.view) < kSeventhLevel)
    return Reply::error(follower_error(call.view));
  return query_peers(presence, std::array<BytesView, 2>{kFailoverQuery, leader}, [](Reply answers) {
    for (Reply& answer : std::get<kv::Array>(answers.value).items) {
      if (answer != Reply::nil()) return std::move(answer);
    }
    return Reply::error("UNCERTAIN the leader did not answer. Check it with SENTINEL MASTER.");
  });
}

// --- Commands ---

Reply cluster_keyslot(const CommandCall& call) { return Reply::integer(hash_slot(call.args[2])); }
Reply cluster_myid(const CommandCall& call) { return Reply::bulk(node_name(call.options.id)); }
Reply cluster_disabled() { return Reply::error("ERR This instance has cluster support disabled"); }

Reply run_nodes(const CommandCall& call) {
  const NodeStatus status = call.view.status();
  if (auto error = error_without_majority(call, status)) return *std::move(error);
  std::vector<Reply> nodes;
  for (const VisibleMember& member : visible_members(status)) {
    if (!member.connected && !member.is_leader) continue;
    nodes.push_back(Reply::array({Reply::bulk(member.host), Reply::integer(member.port)}));
  }
  return Reply::array(std::move(nodes));
}

Reply run_asking(const CommandCall& call) {
  return call.options.cluster_enabled ? Reply::ok() : cluster_disabled();
}

constexpr LocalSubcommand kClusterSubcommands[] = {
    {"info", "", "Return the state of the cluster.", 0, 2, handler<cluster_info>},
    {"keyslot", "<key>", "Return the hash slot of a key.", 0, 3, handler<cluster_keyslot>},
    {"myid", "", "Return the ID of this node.", 0, 2, handler<cluster_myid>},
    {"nodes", "", "Describe each node in one line.", 0, 2, handler<cluster_nodes>},
    {"shards", "", "Describe the single shard and its nodes.", 0, 2, handler<cluster_shards>},
    {"slots", "", "Return the single slot range and its nodes.", 0, 2, handler<cluster_slots>},
};

HandlerResult run_cluster(const CommandCall& call, Parts& parts) {
  if (!call.options.cluster_enabled) return cluster_disabled();
  return run_subcommand(kClusterSubcommands, call, parts);
}

constexpr LocalSubcommand kSentinelSubcommands[] = {
    {"failover", "<name>", "Transfer the leadership to the best follower.", kAdmin | kNoMulti, 3,
     handler<sentinel_failover>},
    {"get-master-addr-by-name", "<name>", "Return the address of the leader.", 0, 3,
     handler<sentinel_get_master_addr_by_name>},
    {"master", "<name>", "Describe the leader.", 0, 3, handler<sentinel_one_master>},
    {"masters", "", "Describe the leader, as a list.", 0, 2, handler<sentinel_masters>},
    {"replicas", "<name>", "Describe the followers, if they serve reads.", 0, 3,
     handler<sentinel_replicas>},
    {"sentinels", "<name>", "Describe the other nodes as sentinels.", 0, 3,
     handler<sentinel_sentinels>},
    {"slaves", "<name>", "Legacy alias for REPLICAS.", 0, 3, handler<sentinel_replicas>},
};

HandlerResult run_sentinel(const CommandCall& call, Parts& parts) {
  call.client.chooses_node = true;
  if (call.args.size() == 3) parts.listeners.master_switch.record_name(call.args[2]);
  return run_subcommand(kSentinelSubcommands, call, parts);
}

// Sentinel clients verify an address with ROLE, so the reply must agree with SENTINEL. It therefore
// differs from INFO and HELLO on a follower in proxy mode.
Reply run_role(const CommandCall& call, Presence& presence) {
  const NodeStatus status = call.view.status();
  const auto members = visible_members(status);
  if (call.view.is_leader()) {
    std::vector<Reply> replicas;
    for (const VisibleMember& member : members) {
      if (member.is_self || !member.connected) continue;
      const std::uint64_t offset =
          replica_progress(call.view, presence, status, member.id).offset.value();
      replicas.push_back(
          Reply::array({Reply::bulk(member.host), Reply::bulk(std::to_string(member.port)),
                        Reply::bulk(std::to_string(offset))}));
    }
    return Reply::array({Reply::bulk("master"),
                         Reply::integer(as_signed(status.core.last_log.index.value())),
                         Reply::array(std::move(replicas))});
  }
  const auto leader = known_leader(status);
  return Reply::array({Reply::bulk("slave"), Reply::bulk(leader ? leader->host : ""),
                       Reply::integer(leader ? leader->port : 0),
                       Reply::bulk(leader ? "connected" : "connect"),
                       Reply::integer(as_signed(status.core.applied.value()))});
}

}  // namespace

Reply answer_failover_query(NodeView& view, BytesView leader) {
  if (leader != std::to_string(view.options().id.value())) return Reply::nil();
  const auto can_lead = [&](const MemberStatus& member) {
    return member.id != view.options().id && member.connected &&
           member.role == raft::MemberRole::kVoter;
  };
  if (std::ranges::none_of(view.status().members, can_lead))
    return Reply::error("NOGOODSLAVE No suitable replica to promote");
  view.transfer_leadership(kNoNode);
  return Reply::ok();
}

constexpr LocalFamily kTopologyCommands = {
    {"asking", "", kFast | kConnection, "cluster",
     "Does nothing, because slots never migrate. Requires cluster-enabled.", handler<run_asking>,
     kQueue},
    kv::with_subcommands<kClusterSubcommands, LocalCommand>(
        {"cluster", "INFO|KEYSLOT|MYID|NODES|SHARDS|SLOTS [key]", kNoLoading, "cluster",
         "Returns the topology for Redis Cluster clients. Requires cluster-enabled.",
         handler<run_cluster>, kQueue}),
    {"kv.nodes", "", 0, "kvcluster",
     "Returns the client addresses of the reachable members, leader first.", handler<run_nodes>,
     kQueue},
    {"role", "", kFast | kAdmin, "server",
     "Returns master on the leader, and slave on every other node.", handler<run_role>, kQueue},
    kv::with_subcommands<kSentinelSubcommands, LocalCommand>(
        {"sentinel",
         "FAILOVER|GET-MASTER-ADDR-BY-NAME|MASTER|MASTERS|REPLICAS|SENTINELS|SLAVES [name]", 0,
         "sentinel", "Describes the members for Redis Sentinel clients, or changes the leader.",
         handler<run_sentinel>, kQueue}),
};

}  // namespace kvcluster::frontend
