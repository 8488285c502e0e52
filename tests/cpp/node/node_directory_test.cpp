// Tests restarts, offline recovery and restores on a real data directory.
#include <filesystem>
#include <fstream>
#include <iterator>

#include "node/directory_state.hpp"
#include "node/node_fixture.hpp"
#include "storage/directory/restored_directory.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::hours;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::SizeIs;

// The key "saved" is in the checkpoint, and "logged" is only in the log.
class NodeDirectoryTest : public NodeTest {
 protected:
  static constexpr const char* kSegment = "wal/segment-0000000001";

  NodeDirectoryTest() {
    first().options.store.disk = nullptr;
    first().options.store.path = path;
    first().options.checkpoints.scrub_interval = hours(1);
    start();
    call({"SET", "saved", "saved value", "EX", "1000"});
    save();
    call({"SET", "logged", "logged value"});
    last = applied();
    run();
    first().node.reset();
  }
  void stop() {
    first()->stop();
    run();
  }
  // Changes `text` in a file, or else the file's first byte.
  void damage(const std::string& name, BytesView text = {}) {
    Bytes bytes(std::filesystem::file_size(path / name), '\0');
    std::fstream file(path / name, std::ios::in | std::ios::out | std::ios::binary);
    file.read(bytes.data(), std::ssize(bytes));
    ASSERT_TRUE(bytes.contains(text));
    file.seekp(static_cast<std::streamoff>(bytes.find(text))).put('?');
  }
  // Replaces the directory by a restore of its data, as `kvcluster recover` does.
  void restore(std::unique_ptr<DirectoryState> state, std::optional<WallMillis> resume_at = {}) {
    path += "-restored";
    const auto restored = storage::RestoredDirectory::begin(path, NodeId(1), {2}).value();
    ASSERT_TRUE(state->write_to([&](BytesView data) { return restored->feed(data); }));
    ASSERT_TRUE(!resume_at || restored->resume_ttls(*resume_at));
    ASSERT_TRUE(restored->finish());
    first().options.store.path = path;
    first().peer_options.new_cluster_id = {2};
  }
  // Starts the node, and returns how many of the two keys it has.
  kv::Reply count_keys() {
    start();
    return call({"EXISTS", "saved", "logged"});
  }

  static constexpr WallMillis kStartedAt = 3'600'000;
  storage::testing::TemporaryDirectory directory;
  std::filesystem::path path = directory.file("node");
  Index last;
};

TEST_F(NodeDirectoryTest, StartIsCleanOnlyWithScrubAndAfterFaultlessRun) {
  start();
  stop();
  start();
  EXPECT_THAT(logged("clean_start"), SizeIs(2));
  stop();
  read_corrupt_record();
  start();
  stop();
  first().options.checkpoints.scrub_interval = {};
  start();
  stop();
  EXPECT_THAT(logged("clean_start"), SizeIs(2));
  first().options.checkpoints.scrub_interval = hours(1);
  start();
  EXPECT_THAT(logged("clean_start"), SizeIs(3));
}

TEST_F(NodeDirectoryTest, WarnsIfMarkerCannotBeWritten) {
  std::filesystem::remove(path / "checkpoint-1/closed");
  std::filesystem::create_directory(path / "checkpoint-1/closed");
  start();
  EXPECT_THAT(logged("unclean_stop"), SizeIs(1));
  EXPECT_EQ(save(), kv::Reply::ok());
  first().node.reset();
  EXPECT_THAT(logged("unclean_stop"), SizeIs(2));
}

TEST_F(NodeDirectoryTest, ResumedScrubIsFollowedByCompleteOne) {
  first().options.checkpoints.scrub_step_bytes = 1;
  start();
  for (int i = 0; i < 20; ++i) call({"SET", std::to_string(i), "value"});
  save();
  start();
  run(std::chrono::seconds(1));
  start();
  run(std::chrono::seconds(30));
  EXPECT_EQ(scheduler().counters().scrubs, 2U);
}

TEST_F(NodeDirectoryTest, RefusesUnusableDirectories) {
  EXPECT_FALSE(DirectoryState::salvage(directory.file("missing")));
  EXPECT_THAT(error_of(DirectoryState::salvage(directory.path())),
              HasSubstr("not a kvcluster data directory"));
  start();
  EXPECT_EQ(DirectoryState::open(path).error().code, ErrorCode::kBusy);
  ASSERT_TRUE(first()->store()->begin_repair({}));
  first().node.reset();
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("was being repaired"));
  damage("REPAIR");
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("REPAIR"));
}

TEST_F(NodeDirectoryTest, SalvagesAllDataWithoutIdentityAndCurrent) {
  damage("CURRENT");
  std::filesystem::resize_file(path / "identity", 4096);
  EXPECT_FALSE(DirectoryState::open(path));
  auto state = DirectoryState::salvage(path).value();
  EXPECT_THAT(state->summary().corruption, AllOf(HasSubstr("identity"), HasSubstr("CURRENT")));
  EXPECT_EQ(state->summary().identity.cluster, replica::ClusterId{1});
  EXPECT_THAT(error_of(state->replay("", {})), HasSubstr("salvaged"));
  restore(std::move(state));
  EXPECT_EQ(count_keys(), kv::Reply::integer(2));
}

TEST_F(NodeDirectoryTest, SalvagesWritesBeforeDamagedEntryAndLaterMembers) {
  start();
  ASSERT_TRUE(first()->change_members(raft::AddMember{NodeId(2), {2}, "new:1"}, false));
  run();
  const Index written = applied();
  first().node.reset();
  EXPECT_THAT(DirectoryState::open(path).value()->summary().members.members, SizeIs(2));
  damage(kSegment, "logged value");
  auto state = DirectoryState::salvage(path).value();
  EXPECT_EQ(state->summary().last.index, last.prev());
  EXPECT_EQ(state->summary().written, written);
  EXPECT_THAT(state->summary().members.members, SizeIs(2));
  restore(std::move(state));
  EXPECT_EQ(count_keys(), kv::Reply::integer(1));
}

TEST_F(NodeDirectoryTest, SalvagesCheckpointWithOutdatedOrMissingLog) {
  std::filesystem::copy(path / kSegment, directory.file("old"));
  start();
  save();
  first().node.reset();
  std::filesystem::rename(directory.file("old"), path / kSegment);
  EXPECT_THAT(DirectoryState::salvage(path).value()->summary().corruption,
              HasSubstr("the log ends at entry"));
  std::filesystem::remove(path / kSegment);
  EXPECT_EQ(DirectoryState::salvage(path).value()->summary().written, std::nullopt);
  damage("identity");
  EXPECT_FALSE(DirectoryState::salvage(path)) << "the node's ID is unknown";
}

TEST_F(NodeDirectoryTest, SalvagesLogWithoutCheckpointUnlessFirstEntryIsLost) {
  std::filesystem::remove_all(path);
  start();
  first().node.reset();
  damage("identity");
  EXPECT_EQ(DirectoryState::salvage(path).value()->summary().identity.cluster,
            replica::ClusterId{1});
  damage(kSegment, "node:1");
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("first entry is lost"));
}

TEST_F(NodeDirectoryTest, CannotSalvageDamagedCheckpoint) {
  damage("checkpoint-1/data.mdb", "saved value");
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("data.mdb"));
  damage("CURRENT");
  std::filesystem::remove_all(path / "checkpoint-1");
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("checkpoint is missing"));
}

TEST_F(NodeDirectoryTest, SkipsOnlyEntriesAfterCheckpoint) {
  auto state = DirectoryState::open(path).value();
  EXPECT_THAT(error_of(state->describe(Index(1000))), HasSubstr("has no entry 1000"));
  EXPECT_THAT(error_of(state->skip(state->applied())), HasSubstr("already part of the state"));
  EXPECT_EQ(state->describe(last).value().command, "set");
  ASSERT_TRUE(state->skip(last));
  restore(std::move(state));
  EXPECT_EQ(DirectoryState::salvage(path).value()->summary().corruption, "");
  EXPECT_EQ(count_keys(), kv::Reply::integer(1));
}

TEST_F(NodeDirectoryTest, RestoreResumesTtls) {
  restore(DirectoryState::open(path).value(), kStartedAt);
  clock += hours(24);
  EXPECT_EQ(count_keys(), kv::Reply::integer(2));
}

TEST_F(NodeDirectoryTest, RestoredNodeRefusesDamagedFilesAndJoining) {
  restore(DirectoryState::open(path).value(), kStartedAt);
  damage("RESUME_TTLS");
  start();
  EXPECT_THAT(failure(), HasSubstr("RESUME_TTLS is corrupt"));
  damage("MIN_REVISION");
  EXPECT_THAT(error_of(first().start()), HasSubstr("MIN_REVISION is corrupt"));
  first().peer_options.join_existing = true;
  EXPECT_THAT(error_of(first().start()), HasSubstr("cannot join"));
}

TEST_F(NodeDirectoryTest, RestoredNodeVerifiesStateChecksum) {
  first().options.checkpoints.scrub_interval = {};
  start();
  corrupt_checksum();
  save();
  first().node.reset();
  restore(DirectoryState::open(path).value());
  start();
  EXPECT_THAT(failure(), HasSubstr("state checksum. Restore the backup again"));
}

}  // namespace
}  // namespace kvcluster::node
