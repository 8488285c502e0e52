// Tests the life cycle of client-requested backups and saves.
#include "node/checkpoint/backups.hpp"

#include <gmock/gmock.h>

#include <chrono>
#include <deque>

#include "node/checkpoint/saves.hpp"
#include "node/fake_clients.hpp"
#include "node/ports.hpp"
#include "node/silent_log.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;
using RequestKind = BackupRequest::Kind;

class FakeWorkers final : public Workers {
 public:
  void attach_store(storage::Store& /*store*/) override {}
  void detach_store() override {}
  Status write_log(storage::WriterJob /*job*/) override { return {}; }
  Status submit_job(CheckpointerJob job) override {
    jobs.push_back(std::move(job));
    return {};
  }
  void before_log_write(const std::vector<raft::PersistBatch>& /*batches*/) override {}

  std::deque<CheckpointerJob> jobs;
};

class BackupsTest : public ::testing::Test {
 protected:
  Backups::NodeProgress progress{
      .now = Instant(seconds(100)), .applied = Index(50), .checkpoint = Index(40)};

  bool iterate() {
    const auto needs_checkpoint = backups.process(progress);
    EXPECT_TRUE(needs_checkpoint.has_value());
    return needs_checkpoint && *needs_checkpoint;
  }
  // Completes the next queued read job with `data`.
  void complete_read(const Bytes& data = {}) {
    ASSERT_FALSE(workers.jobs.empty());
    const auto read = std::get<BackupRead>(workers.jobs.front());
    workers.jobs.pop_front();
    BackupChunkRead chunk;
    chunk.backup = read.backup;
    chunk.reply_id = read.reply_id;
    chunk.is_first = read.is_first;
    chunk.data = Slice::copy_of(data);
    ASSERT_TRUE(backups.on_chunk_read(progress.now, std::move(chunk)).has_value());
  }
  // Starts a backup from an up-to-date checkpoint.
  void start_backup(std::uint64_t reply = 1) {
    progress.checkpoint = progress.applied;
    backups.submit({.reply_id = reply});
    EXPECT_FALSE(iterate());
    complete_read();
  }
  std::string error_for(std::uint64_t reply) {
    const auto* const error = std::get_if<kv::ErrorReply>(&clients.replies[reply].value);
    return error == nullptr ? "" : error->text;
  }
  bool end_requested(std::uint64_t backup) {
    const auto* const end =
        workers.jobs.empty() ? nullptr : std::get_if<EndBackup>(&workers.jobs.back());
    return end != nullptr && end->backup == backup;
  }

  FakeWorkers workers;
  FakeClients clients;
  SilentLog log;
  Backups backups{workers, clients, log};
};

TEST_F(BackupsTest, WaitsForUpToDateCheckpoint) {
  backups.submit({.reply_id = 7});
  EXPECT_TRUE(iterate()) << "the latest checkpoint is too old";
  EXPECT_TRUE(workers.jobs.empty());
  progress.checkpoint = Index(50);
  EXPECT_FALSE(iterate());
  complete_read();
  EXPECT_TRUE(std::holds_alternative<kv::Map>(clients.replies[7].value));
  backups.submit({.kind = RequestKind::kRead, .reply_id = 8, .backup = 1});
  iterate();
  complete_read("part");
  EXPECT_EQ(clients.replies[8], kv::Reply::bulk("part"));
}

TEST_F(BackupsTest, TimesOutWaitingForMinIndex) {
  backups.submit({.reply_id = 7, .min_index = Index(60)});
  EXPECT_FALSE(iterate()) << "no checkpoint is needed until the entry is applied";
  ASSERT_TRUE(backups.expire(progress, false).has_value());
  EXPECT_TRUE(clients.replies.empty());
  progress.now += seconds(11);
  ASSERT_TRUE(backups.expire(progress, false).has_value());
  EXPECT_THAT(error_for(7), HasSubstr("applied entry 50, but the backup requires entry 60"));
}

TEST_F(BackupsTest, IdleBackupExpires) {
  start_backup();
  progress.now += seconds(59);
  backups.submit({.kind = RequestKind::kRead, .reply_id = 2, .backup = 1});
  iterate();
  complete_read("part");
  progress.now += seconds(59);
  ASSERT_TRUE(backups.expire(progress, false).has_value());
  EXPECT_TRUE(workers.jobs.empty());
  progress.now += seconds(1);
  ASSERT_TRUE(backups.expire(progress, false).has_value());
  EXPECT_TRUE(end_requested(1));
  backups.submit({.kind = RequestKind::kRead, .reply_id = 3, .backup = 1});
  iterate();
  EXPECT_THAT(error_for(3), HasSubstr("backup 1 does not exist"));
}

TEST_F(BackupsTest, DiskFullAbortsBackup) {
  start_backup();
  ASSERT_TRUE(backups.expire(progress, true).has_value());
  EXPECT_TRUE(end_requested(1));
  backups.submit({.kind = RequestKind::kRead, .reply_id = 2, .backup = 1});
  iterate();
  EXPECT_THAT(error_for(2), HasSubstr("running out of disk space"));
}

// Otherwise a client could fill the checkpointer's queue by requesting all chunks at once.
TEST_F(BackupsTest, RejectsConcurrentReads) {
  start_backup();
  backups.submit({.kind = RequestKind::kRead, .reply_id = 2, .backup = 1});
  backups.submit({.kind = RequestKind::kRead, .reply_id = 3, .backup = 1});
  backups.submit({.kind = RequestKind::kEnd, .reply_id = 4, .backup = 1});
  iterate();
  EXPECT_EQ(workers.jobs.size(), 1U);
  EXPECT_THAT(error_for(3), HasSubstr("one chunk at a time"));
  complete_read("part");
  EXPECT_EQ(clients.replies[2], kv::Reply::bulk("part"));
  EXPECT_TRUE(end_requested(1)) << "the backup must end once the pending read completes";
}

TEST_F(BackupsTest, LimitsConcurrentBackups) {
  for (std::uint64_t reply = 1; reply <= 9; ++reply) backups.submit({.reply_id = reply});
  iterate();
  EXPECT_THAT(error_for(9), HasSubstr("too many backups in progress on this node (limit 8)"));
  EXPECT_EQ(clients.replies.size(), 1U);
}

TEST_F(BackupsTest, SlowDiskDoesNotExpireBackup) {
  backups.submit({.reply_id = 1});
  for (const Index checkpoint : {Index(40), Index(50)}) {
    progress.checkpoint = checkpoint;
    iterate();
    progress.now += seconds(100);
    ASSERT_TRUE(backups.expire(progress, false));
  }
  complete_read();
  EXPECT_EQ(error_for(1), "");
  EXPECT_TRUE(backups.any_active());
}

TEST_F(BackupsTest, EndedBackupIsGoneWhileItsLastReadRuns) {
  start_backup();
  backups.submit({.kind = RequestKind::kRead, .reply_id = 2, .backup = 1});
  backups.submit({.kind = RequestKind::kEnd, .reply_id = 3, .backup = 1});
  iterate();
  ASSERT_TRUE(backups.expire(progress, true));
  backups.submit({.kind = RequestKind::kRead, .reply_id = 4, .backup = 1});
  iterate();
  EXPECT_THAT(error_for(4), HasSubstr("does not exist"));
}

TEST(Saves, EarlierCheckpointDoesNotAdvanceLastSave) {
  FakeClients clients;
  Saves saves(clients, 1000);
  saves.request(Index(9), std::nullopt);
  saves.on_checkpoint_finished(2000, seconds(1));
  saves.complete(Index(5), 2000);
  EXPECT_EQ(saves.status().completed_at, 1000U);
  saves.on_checkpoint_finished(3000, seconds(1));
  saves.complete(Index(9), 3000);
  EXPECT_EQ(saves.status().completed_at, 3000U);
  saves.on_checkpoint_finished(4000, seconds(1));
  EXPECT_EQ(saves.status().completed_at, 4000U);
}

}  // namespace
}  // namespace kvcluster::node
