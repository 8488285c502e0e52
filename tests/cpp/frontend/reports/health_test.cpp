// The warnings of KV.STATUS.
#include "base/codec.hpp"
#include "frontend/dialog_fixture.hpp"
#include "frontend/reports/health_checks.hpp"
#include "frontend/reports/member_report.hpp"

namespace kvcluster::frontend {
namespace {

class HealthTest : public DialogTest {
 protected:
  Bytes warning(BytesView name) {
    const auto check = std::ranges::find(health_checks(), name, &HealthCheck::name);
    const auto problem = check->find_problem({parts(), view.node_status});
    if (!problem) return {};
    return problem->is_critical ? "Critical: " + problem->text : problem->text;
  }
  void receive_report(std::uint64_t from, const Bytes& report) {
    parts().presence.peer_connected(NodeId(from));
    parts().presence.receive(NodeId(from),
                             replica::PresenceRequest{.body = Slice::of("0 " + report)});
  }
  Bytes report_of_peer() { return member_report(Parts(peer, kPartsCallbacks), peer.node_status); }
  // Returns the warning after nodes 2 and 3 have both reported the settings of `peer`.
  Bytes compare(BytesView name = "settings_differ") {
    receive_report(2, report_of_peer());
    receive_report(3, report_of_peer());
    return warning(name);
  }

  FakeNodeView peer;
};

TEST_F(HealthTest, DisconnectedOrSilentMemberIsDown) {
  raft::PeerStatus& follower = add_follower(2);
  follower.silence = std::chrono::seconds(3);
  follower.recently_active = true;
  member(3).connected = false;
  EXPECT_EQ(warning("member_down"), "Node 3 is down or unreachable.");
  follower.recently_active = false;
  EXPECT_EQ(warning("member_down"), "Nodes 2, 3 are down or unreachable.");
}

TEST_F(HealthTest, FullDiskAdvisesDeletingKeysOnlyIfTheyTakeTheMissingSpace) {
  expect("SET key value", "OK");
  StorageStatus& storage = view.node_status.storage;
  storage.required_disk_bytes = 72U << 20U;
  storage.free_disk_bytes = 40U << 20U;
  EXPECT_EQ(warning("disk_nearly_full"),
            "Critical: The disk of node 1 is too full. It has 40 MiB free. Writes that add data "
            "need 73 MiB, and this warning ends at 585 MiB.");
  storage.free_disk_bytes = storage.required_disk_bytes - 10;
  EXPECT_TRUE(warning("disk_nearly_full").ends_with("Deleting keys also makes room."));
  storage.free_disk_bytes = 585U << 20U;
  EXPECT_EQ(warning("disk_nearly_full"), "");
}

TEST_F(HealthTest, FullDiskOfAFollowerIsCriticalOnlyWhileTheLeaderRefusesWrites) {
  view.set_leader(2);
  view.node_status.storage.required_disk_bytes = 72U << 20U;
  view.node_status.storage.quota_exceeded = true;
  EXPECT_TRUE(compare("disk_nearly_full").starts_with("The disk of node 1 is too full"));
  EXPECT_EQ(warning("disks_full"), "");
  peer.node_status.storage.quota_exceeded = true;
  EXPECT_TRUE(compare("disk_nearly_full").starts_with("Critical: "));
  EXPECT_TRUE(warning("disks_full").starts_with("Critical: "));
}

TEST_F(HealthTest, QuotaOfAFollowerIsCriticalOnlyIfTheLeaderSharesIt) {
  view.set_leader(2);
  view.node_options.max_data_bytes = 1000;
  view.node_status.storage.data_bytes = view.node_status.storage.max_data_bytes = 1000;
  EXPECT_TRUE(compare("quota_nearly_full").starts_with("The data takes more"));
  peer.node_options.max_data_bytes = 1000;
  EXPECT_TRUE(compare("quota_nearly_full").starts_with("Critical: "));
}

void wait_at(replica::Stall& stall, Index reached, int from_second, int to_second) {
  for (int second = from_second; second <= to_second; ++second)
    stall.observe(Instant(std::chrono::seconds(second)), reached, /*is_waiting=*/true);
}

TEST_F(HealthTest, LogThatDoesNotCommitIsCriticalAfterTenSeconds) {
  view.node_status.core.last_log.index = view.node_status.core.commit_index.next();
  wait_at(view.service_state.commit_stall, Index(7), 0, 9);
  EXPECT_EQ(warning("cannot_commit"), "");
  wait_at(view.service_state.commit_stall, Index(7), 10, 10);
  EXPECT_EQ(warning("cannot_commit"),
            "Critical: No write has been committed for over 10 s. Node 1 is waiting for a majority "
            "to sync its log.");
  wait_at(view.service_state.commit_stall, Index(8), 11, 11);
  EXPECT_EQ(warning("cannot_commit"), "");
}

TEST_F(HealthTest, FollowerRepeatsTheStallOfItsLeaderAndNotItsOwn) {
  view.set_leader(2);
  wait_at(view.service_state.commit_stall, Index(7), 0, 10);
  EXPECT_EQ(compare("cannot_commit"), "");
  wait_at(peer.service_state.commit_stall, Index(7), 0, 10);
  EXPECT_TRUE(compare("cannot_commit").starts_with("Critical: "));
}

TEST_F(HealthTest, IdleTimeAndPausesAreNoStallOfTheDisk) {
  replica::Stall& stall = view.service_state.sync_stall;
  for (int second = 0; second < 60; ++second)
    stall.observe(Instant(std::chrono::seconds(second)), Index(7), /*is_waiting=*/false);
  wait_at(stall, Index(7), 60, 60);
  wait_at(stall, Index(7), 120, 128);
  EXPECT_EQ(warning("disk_stalled"), "");
  wait_at(stall, Index(7), 129, 129);
  EXPECT_EQ(warning("disk_stalled"), "The disk of node 1 has completed no sync for over 10 s.");
}

TEST_F(HealthTest, UndecidedDifferenceFromTheLeaderIsCritical) {
  EXPECT_EQ(warning("checksums_differ"), "");
  view.node_status.hash_status.differs_from_leader = true;
  EXPECT_TRUE(warning("checksums_differ").starts_with("Critical: Node 1 and its leader"));
}

TEST_F(HealthTest, QuotaWarnsFromEightyPercent) {
  StorageStatus& storage = view.node_status.storage;
  storage.max_data_bytes = 1000;
  storage.data_bytes = 799;
  EXPECT_EQ(warning("quota_nearly_full"), "");
  storage.data_bytes = 800;
  EXPECT_TRUE(warning("quota_nearly_full").starts_with("The data takes more than 80 %"));
  storage.data_bytes = 1000;
  expect("KV.STATUS", "... warnings [quota_nearly_full [severity critical ...");
}

TEST_F(HealthTest, FullCacheIsHealthyWhileItCanEvict) {
  expect({{"CONFIG SET maxmemory-policy allkeys-lru", "OK"}, {"SET a 1", "OK"}});
  view.node_status.storage.data_bytes = view.node_status.storage.max_data_bytes = 1000;
  EXPECT_EQ(warning("quota_nearly_full"), "");
  view.node_status.storage.quota_exceeded = true;
  EXPECT_TRUE(warning("quota_nearly_full").starts_with("Critical: "));
}

TEST_F(HealthTest, BackupIsTooOldAfter26Hours) {
  expect("KV.BACKUP STORED", "OK");
  view.wall_time += WallMillis{26} * 3'600'000;
  EXPECT_EQ(warning("backup_too_old"), "");
  view.wall_time += 1000;
  EXPECT_EQ(warning("backup_too_old"), "The last backup was stored at 2023-11-14 22:13 UTC.");
}

TEST_F(HealthTest, ArchiverReportsItsProgressAndGaps) {
  expect({{"KV.BACKUP ARCHIVED", "OK"}, {"KV.STATUS", "... warnings [] ..."}});
  view.wall_time += 301'000;
  EXPECT_TRUE(warning("archiver_stopped").ends_with("since 2023-11-14 22:13 UTC."));
  expect("KV.BACKUP ARCHIVED GAP", "OK");
  EXPECT_EQ(warning("archiver_stopped"), "");
  EXPECT_TRUE(warning("archive_gap").contains("before 2023-11-14 22:18 UTC"));
  view.wall_time += WallMillis{25} * 3'600'000;
  EXPECT_EQ(warning("archive_gap"), "");
}

TEST_F(HealthTest, UnfinishedImportIsReported) {
  expect({{"INFO kvcluster", "... import_state:none ..."}, {"KV.IMPORT BEGIN '' 0 EMPTY", "OK"}});
  EXPECT_TRUE(warning("import_unfinished").starts_with("An import has not finished"));
  EXPECT_FALSE(call({"INFO", "kvcluster"}).contains("import_state:none"));
}

TEST_F(HealthTest, OnlyRecentLimitHitsOfAuthenticatedClientsAreReported) {
  for (const char* limit : {"unauthenticated_size", "handshake_time", "request_size"})
    parts().stats.last_limit_hits[limit] = view.time;
  EXPECT_TRUE(warning("limits_hit").ends_with("minutes: request_size."));
  view.time += std::chrono::minutes(10);
  EXPECT_EQ(warning("limits_hit"), "");
}

TEST_F(HealthTest, OnlyACurrentNodeReportsAnUnfinishedUpgrade) {
  view.upgrade_state.next = kSecondLevel;
  EXPECT_TRUE(warning("upgrade_unfinished").ends_with("feature level 1 of 2."));
  view.lagging = true;
  EXPECT_EQ(warning("upgrade_unfinished"), "");
}

TEST_F(HealthTest, StatusIncludesTheWarningsOfPeers) {
  peer.set_leader(0);
  peer.node_activity.saves.dump_error = "disk full";
  receive_report(2, report_of_peer());
  expect("KV.STATUS",
         "... [id :2 ... warnings [node_not_ready [severity critical ...] "
         "dump_failed [severity warning ... disk full...");
}

TEST_F(HealthTest, ReportHasAFixedEncoding) {
  using std::string_literals::operator""s;
  receive_report(2, "\0\1s\1v\1\1w\1x\2\1c\1y\3\0\24\1\0\0\0\2\0\0\0\3\0\0\0\4\0\0\0\5\0\0\0"s);
  const MemberReport report = peer_report(parts(), NodeId(2)).value_or(MemberReport{});
  EXPECT_EQ(report.settings, (SettingValues{{"s", "v"}}));
  EXPECT_EQ(report.problems.at("w").text, "x");
  EXPECT_FALSE(report.problems.at("w").is_critical);
  EXPECT_TRUE(report.problems.at("c").is_critical);
  const Delays& delays = report.delays;
  EXPECT_EQ(
      (std::array{delays.sync, delays.command, delays.cold_read, delays.runnable, delays.running}),
      (std::array{Duration(1), Duration(2), Duration(3), Duration(4), Duration(5)}));
}

TEST_F(HealthTest, TruncatedReportAndUnknownItemsAreIgnored) {
  peer.node_activity.saves.dump_error = "disk full";
  Bytes truncated = report_of_peer();
  truncated.pop_back();
  receive_report(2, truncated);
  Bytes unknown;
  Encoder out(unknown);
  for (const BytesView name : {"dump_failed", "databases"}) {
    out.u8(9);
    out.bytes(name);
    out.bytes("text");
  }
  receive_report(3, unknown);
  EXPECT_FALSE(call({"KV.STATUS"}).contains("dump_failed"));
  EXPECT_EQ(warning("settings_differ"), "");
}

TEST_F(HealthTest, DifferentSettingsAreShownExactly) {
  EXPECT_EQ(compare(), "");
  peer.node_options.max_data_bytes = 3U << 20U;
  EXPECT_TRUE(compare().ends_with("bytes is unlimited on node 1 but 3 MiB on nodes 2, 3."));
  ++peer.node_options.max_data_bytes;
  EXPECT_TRUE(compare().contains("but 3145729 bytes on"));
  peer.node_options.notify_keyspace_events = "KEA";
  EXPECT_TRUE(compare().ends_with("events is empty on node 1 but AKE on nodes 2, 3."));
}

TEST_F(HealthTest, StoredSettingHidesADifference) {
  peer.node_options.max_data_bytes = 1U << 20U;
  peer.node_options.notify_keyspace_events = "KEA";
  expect("CONFIG SET maxmemory 1gb notify-keyspace-events ''", "OK");
  EXPECT_EQ(compare(), "");
  expect("CONFIG SET maxmemory ''", "OK");
  EXPECT_TRUE(compare().contains("max-data-bytes"));
}

TEST_F(HealthTest, DerivedSizesMayDifferByTenPercent) {
  ++peer.node_options.limits.max_memory_bytes;
  view.node_options.max_data_bytes = 1000;
  peer.node_options.max_data_bytes = 900;
  EXPECT_TRUE(compare().contains("max-data-bytes")) << "only a cache derives its quota";
  expect("CONFIG SET maxmemory-policy allkeys-lru", "OK");
  EXPECT_EQ(compare(), "");
  for (const std::uint64_t quota : {899U, 0U}) {
    peer.node_options.max_data_bytes = quota;
    EXPECT_TRUE(compare().contains("max-data-bytes")) << quota;
  }
}

TEST_F(HealthTest, DumpIntervalIsComparedOnlyAmongNodesWithADumpFile) {
  peer.node_options.dump_file = "/data/dump.rdb";
  peer.node_options.dump_interval = {};
  EXPECT_EQ(compare(), "");
  view.node_options.dump_file = "/data/dump.rdb";
  EXPECT_TRUE(compare().contains("dump-interval-ms"));
}

TEST_F(HealthTest, MembersNeedOnePasswordInCommon) {
  peer.node_options.password = "old";
  EXPECT_TRUE(compare("passwords_differ").ends_with("node 1 (no password) and nodes 2, 3."));
  view.node_options.password = "new";
  EXPECT_TRUE(compare("passwords_differ").ends_with("node 1 and nodes 2, 3."));
  view.node_options.password = "new\nold";
  EXPECT_EQ(compare("passwords_differ"), "");
}

TEST_F(HealthTest, StoredSettingThatOverridesAFlagIsReported) {
  view.node_options.given_settings = {"port", "max-data-bytes"};
  view.node_options.max_data_bytes = 1U << 30U;
  expect("CONFIG SET maxmemory 1gb", "OK");
  EXPECT_EQ(warning("setting_overridden"), "");
  expect("CONFIG SET maxmemory 2gb", "OK");
  EXPECT_TRUE(warning("setting_overridden").ends_with("max-data-bytes is 2 GiB instead of 1 GiB."));
}

}  // namespace
}  // namespace kvcluster::frontend
