// Commands that change the cluster, and how a degraded cluster is described.
#include "frontend/dialog_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ClusterCommands = DialogTest;

constexpr BytesView kBadMemberReply = "-ERR member id must be a positive integer";

TEST_F(ClusterCommands, MemberListShowsRolesAndConnections) {
  member(1).role = raft::MemberRole::kOutgoing;
  member(2).role = raft::MemberRole::kIncoming;
  member(3).role = raft::MemberRole::kLearner;
  member(3).connected = false;
  expect("KV.MEMBER LIST",
         "[[id :1 role outgoing ... connected :1 leader :1] [id :2 role incoming ...] "
         "[id :3 role learner ... connected :0 leader :0]]");
  view.node_status.phase = node::Phase::kBootstrapping;
  expect("KV.MEMBER LIST", "-CLUSTERDOWN this node has not joined a cluster yet...");
}

TEST_F(ClusterCommands, InvalidChangeOrDryRunKeepsTheMembers) {
  expect({{"KV.MEMBER REMOVE x", kBadMemberReply},
          {"KV.MEMBER REMOVE 0", kBadMemberReply},
          {"KV.MEMBER REMOVE 9", "-ERR ...not a member..."},
          {"KV.MEMBER REMOVE 3 DRY", kSyntaxReply},
          {"KV.MEMBER REMOVE 3 DRYRUN x", kSyntaxReply},
          {"KV.MEMBER REMOVE 3 DRYRUN", "the members will be 1, 2"},
          {"KV.MEMBER MOVE 3", kArityReply},
          {"KV.MEMBER MOVE x host:1", kBadMemberReply},
          {"KV.MEMBER MOVE 3 host:x", "-ERR invalid peer address..."},
          {"KV.MEMBER MOVE 3 host:0", "-ERR invalid peer address..."}});
  view.set_leader(2);
  expect("KV.MEMBER REMOVE 3", "-READONLY leader=2 ...");
  view.node_options.allow_no_password = true;
  expect("KV.MEMBER REMOVE 3", "-ERR ...password...");
  EXPECT_TRUE(view.started_changes.empty());
}

TEST_F(ClusterCommands, MoveChangesTheAddressOfAMember) {
  expect("KV.MEMBER MOVE 3 host:1", "the members will be 1, 2, 3");
  EXPECT_EQ(view.started_changes.at(0).members.at(2).address, "host:1");
}

TEST_F(ClusterCommands, FinalMembersExcludeOneThatIsBeingReplaced) {
  view.learner = {NodeId(4), raft::MemberRole::kLearner, {}, "host:4", NodeId(2)};
  expect("KV.MEMBER REMOVE 3 DRYRUN", "the members will be 1, 4");
}

TEST_F(ClusterCommands, JoinChecksItsArguments) {
  expect({{"KV.MEMBER JOIN a:1 REPLACING", kSyntaxReply},
          {"KV.MEMBER JOIN a:1 AS 2", kSyntaxReply},
          {"KV.MEMBER JOIN a:1 REPLACING x", kBadMemberReply},
          {"KV.MEMBER JOIN a:1 REPLACING 2", "OK"}});
  EXPECT_EQ(view.join_requests, (decltype(view.join_requests){{"a:1", NodeId(2)}}));
  view.join_result = kvcluster::fail(ErrorCode::kInvalidArgument, "not empty");
  expect("KV.MEMBER JOIN a:1", "-ERR not empty");
}

TEST_F(ClusterCommands, TransferNeedsAnotherVoter) {
  member(3).role = raft::MemberRole::kLearner;
  expect({{"KV.TRANSFER 2 3", kArityReply},
          {"KV.TRANSFER 0", kBadMemberReply},
          {"KV.TRANSFER 3", "-ERR node 3 is a learner ..."},
          {"KV.TRANSFER 1", "OK"}});
  view.node_status.members.resize(1);
  expect("KV.TRANSFER", "-ERR there is no other member ...");
  EXPECT_TRUE(view.transfers.empty());
}

TEST_F(ClusterCommands, SentinelFailoverNeedsAConnectedVoter) {
  member(3).role = raft::MemberRole::kLearner;
  expect("SENTINEL FAILOVER mymaster", "OK");
  member(2).connected = false;
  expect("SENTINEL FAILOVER mymaster", "-NOGOODSLAVE ...");
  EXPECT_EQ(view.transfers, std::vector{kNoNode});
}

TEST_F(ClusterCommands, UpgradeStatusNamesWhatIsMissing) {
  view.upgrade_state = {kFirstLevel, kSecondLevel, {"node 3 is down"}};
  expect("KV.UPGRADE STATUS", "[level :1 next :2 missing [node 3 is down]]");
}

TEST_F(ClusterCommands, OnlyTheLeaderOfAStableClusterFinishesAnUpgrade) {
  expect("KV.UPGRADE FINISH", "the feature level is already 1...");
  view.upgrade_state.next = kSecondLevel;
  expect({{"KV.UPGRADE FINISH DRY", kSyntaxReply},
          {"KV.UPGRADE FINISH DRYRUN", "the feature level will be 2..."},
          {"KV.UPGRADE FINISH", "the feature level will be 2..."}});
  member(3).role = raft::MemberRole::kOutgoing;
  expect("KV.UPGRADE FINISH", "-ERR ...");
  view.set_leader(2);
  expect("KV.UPGRADE FINISH", "-READONLY leader=2 ...");
  EXPECT_EQ(view.started_changes.size(), 1U);
}

TEST_F(ClusterCommands, NewOptionNeedsItsFeatureLevel) {
  kv::MapTable old_table;
  kv::StateMachine old_state(old_table);
  old_state.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "", kFirstLevel);
  view.machine = &old_state;
  expect({{"SET a 1 IFNE 2", "-ERR ... needs feature level 2..."},
          {"MULTI", "OK"},
          {"SET a 1 IFNE 2", "-ERR ... needs feature level 2..."},
          {"EXEC", "-EXECABORT ..."}});
  expect_failure_without_catch_up("SET a 1 IFNE 2");
  start("SET a 1 IFNE 2");
  view.machine = &state;  // the node applies the upgrade while it catches up
  EXPECT_EQ(finish(), "OK");
}

TEST_F(ClusterCommands, ReadonlyClientIsRedirectedOnlyToWriteKeysOnAnotherNode) {
  view.node_options.cluster_enabled = true;
  expect({{"READONLY", "OK"}, {"SET a 1", "OK"}});
  view.set_leader(0);
  expect("SET a 2", "OK");
  view.set_leader(2);
  expect({{"SET a 3", "-MOVED ..."}, {"GET a", "2"}, {"SPUBLISH c m", ":0"}, {"FLUSHALL", "OK"}});
}

TEST_F(ClusterCommands, DisconnectedFollowerIsFlaggedOrOmitted) {
  view.node_options.cluster_enabled = true;
  member(3).connected = false;
  expect({{"CLUSTER SHARDS",
           "[[slots [:0 :16383] nodes [[... master ... online] [... replica ... online] [... "
           "fail]]]]"},
          {"CLUSTER NODES", "...:9003@9003 slave,fail ... disconnected "},
          {"CLUSTER INFO", "... cluster_state:ok ... cluster_slots_ok:16384 ..."},
          {"SENTINEL REPLICAS m", "... port 9003 ... flags slave,s_down,disconnected ..."},
          {"SENTINEL SENTINELS m",
           fmt::format("[[name {:040} ... sentinel] [... sentinel,disconnected]]", 2)},
          {"ROLE", "[master :0 [[127.0.0.1 9002 0]]]"},
          {"INFO replication", "... connected_slaves:1 ..."}});
}

TEST_F(ClusterCommands, DisconnectedLeaderIsStillListed) {
  view.node_options.cluster_enabled = true;
  view.set_leader(2);
  member(2).connected = false;
  expect({{"CLUSTER SLOTS", "[[:0 :16383 [127.0.0.1 :9002 ..."},
          {"KV.NODES", "[[127.0.0.1 :9002] ..."}});
}

TEST_F(ClusterCommands, OutageIsReportedToClusterAndSentinelClients) {
  view.node_options.cluster_enabled = true;
  view.set_leader(0);
  expect({{"CLUSTER INFO", "... cluster_state:fail ... cluster_slots_ok:0 ..."},
          {"SENTINEL MASTER m", "-ERR No such master with that name"},
          {"SENTINEL REPLICAS m", "... master-link-status err]]"}});
  view.set_leader(2);
  view.node_status.phase = node::Phase::kRepairing;
  expect("CLUSTER INFO", "... cluster_state:fail ...");
}

TEST_F(ClusterCommands, JoiningNodeOmitsMembersWithUnknownAddresses) {
  view.node_options.cluster_enabled = true;
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  view.node_status.id = NodeId(4);
  for (MemberStatus& other : view.node_status.members) other.client_address.clear();
  expect({{"CLUSTER SLOTS", "[]"},
          {"CLUSTER SHARDS", "[]"},
          {"SENTINEL MASTERS", "[]"},
          {"INFO replication", "... master_link_status:down ..."}});
}

}  // namespace
}  // namespace kvcluster::frontend
