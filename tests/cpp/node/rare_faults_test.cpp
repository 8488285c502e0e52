// Tests malformed data that has a valid checksum, and faults at rare moments.
#include <filesystem>
#include <fstream>

#include "node/directory_state.hpp"
#include "node/node_fixture.hpp"
#include "node/startup.hpp"
#include "node/stream_entry_log.hpp"
#include "storage/directory/restored_directory.hpp"
#include "storage/temporary_directory.hpp"
#include "storage/wal/wal_format.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

// A memory disk whose checkpoints have an unknown data version, and can fail to be read.
struct UncheckedDisk final : storage::Disk {
  struct Tree final : storage::Tree {
    Tree(std::unique_ptr<storage::Tree> tree, const Status& status)
        : inner(std::move(tree)), reads(status) {}
    Result<std::unique_ptr<storage::TreeView>> begin_read() override {
      KV_TRY(reads);
      return inner->begin_read();
    }
    Result<std::unique_ptr<storage::TreeWriter>> begin_write() override {
      return inner->begin_write();
    }
    storage::TreeCheck check() const override { return storage::TreeCheck::kNone; }

    std::unique_ptr<storage::Tree> inner;
    const Status& reads;
  };
  using Name = const std::string&;

  Result<std::unique_ptr<storage::Tree>> open_tree(Name name, storage::OpenMode mode) override {
    return std::make_unique<Tree>(disk.open_tree(name, mode).value(), tree_reads);
  }
  Result<std::unique_ptr<storage::File>> open(Name name, storage::OpenMode mode) override {
    return disk.open(name, mode);
  }
  std::string path() const override { return {}; }
  Status rename(Name from, Name to) override { return disk.rename(from, to); }
  Status remove(Name name) override { return disk.remove(name); }
  Result<std::vector<std::string>> list(Name name) override { return disk.list(name); }
  Status sync_directory(Name name) override { return disk.sync_directory(name); }
  Status make_directory(Name name) override { return disk.make_directory(name); }
  Result<bool> exists(Name name) override { return disk.exists(name); }
  std::uint64_t read_requests() const override { return requests += 10; }

  storage::MemoryDisk disk;
  Status tree_reads;
  mutable std::uint64_t requests = 0;
};

// Ports whose worker refuses all jobs, and whose exports end only once `exported` is set.
struct StuckPorts final : Machine, Workers, Network, Observer {
  struct Exporter final : ExportWorker {
    explicit Exporter(StuckPorts& owner) : ports(owner) {}
    Bytes take_chunk() override { return {}; }
    void cancel(Error /*reason*/) override {}
    std::optional<Result<Exported>> result() override { return ports.exported; }
    StuckPorts& ports;
  };
  Result<std::unique_ptr<ExportWorker>> start_export(const ExportJob& /*job*/) override {
    return std::make_unique<Exporter>(*this);
  }
  Status submit_job(CheckpointerJob /*job*/) override { return fail(ErrorCode::kBusy, "stuck"); }

  Instant now() const override { return {}; }
  WallMillis wall() const override { return 0; }
  Result<std::uint64_t> free_disk_bytes() const override { return 0U; }
  void attach_store(storage::Store&) override {}
  void detach_store() override {}
  Status write_log(storage::WriterJob) override { return {}; }
  void before_log_write(const std::vector<raft::PersistBatch>&) override {}
  bool send(NodeId, replica::PeerMessage&&) override { return false; }
  void send_immediately(NodeId, const replica::PeerMessage&) override {}
  void send_genesis(NodeId, const replica::GenesisOffer&) override {}
  void send_join_request(NodeId, const replica::JoinRequest&) override {}
  void joined(const replica::Replica&, const std::vector<NodeId>&) override {}
  void flush() override {}
  void left() override {}
  void maintain(Instant) override {}
  void on_hello_changed() override {}
  void on_stale_link(NodeId) override {}
  void on_member_found(NodeId, const std::string&) override {}
  void on_member_removed(NodeId) override {}
  void on_introduced(NodeId) override {}
  void on_lost(NodeId, const std::string&) override {}
  void on_refused(NodeId, std::string_view, const std::string&) override {}
  void on_trace(const std::vector<raft::Trace>&, const raft::Core&) override {}

  std::optional<Result<Exported>> exported;
};

class RareFaultTest : public NodeTest {
 protected:
  static constexpr const char* kSegment = "wal/segment-0000000001";

  void TearDown() override { nodes.clear(); }

  storage::Store& store() { return *first()->store(); }
  void start_and_save(BytesView value = "value") {
    start();
    call({"SET", "key", value});
    ASSERT_EQ(save(), kv::Reply::ok());
  }
  void start_in_new_directory() {
    first().options.store.disk = nullptr;
    first().options.store.path = path += "-new";
    start_and_save();
  }
  // Returns once the repair lacks only its checkpoint.
  void start_repair() {
    create(3);
    start();
    first().holds_jobs = true;
    read_corrupt_record();
    run(seconds(2));
  }
  Result<std::unique_ptr<DirectoryState>> inspect() {
    first().node.reset();
    return DirectoryState::open(path);
  }
  // Returns the checkpoint's meta record with `change` applied.
  Bytes changed_meta(void (*change)(kv::RestoredMeta&), bool installed = false) {
    storage::CheckpointMeta meta = store().checkpoints().meta().value();
    kv::RestoredMeta state = kv::decode_meta(std::exchange(meta.state_machine, {})).value();
    change(state);
    kv::encode(state.meta, state.counts, state.hash, meta.state_machine);
    meta.installed = installed;
    Bytes record;
    encode(meta, record);
    return record;
  }
  static void break_genesis(kv::RestoredMeta& state) { state.meta.genesis = "malformed"; }
  void write_meta(BytesView record) {
    auto writer = storage::WriteTransaction::begin(*store().checkpoints().environment()).value();
    ASSERT_TRUE(writer.put_meta(record) && writer.commit());
  }
  void append_malformed(raft::EntryKind kind) {
    raft::PersistBatch batch;
    batch.hard_state = raft::HardState{Term(9), kNoNode, {}};
    batch.entries = {{Term(9), store().wal().last().index.next(), kind, Slice::copy_of("bad")}};
    ASSERT_TRUE(store().wal().append(batch) && store().wal().sync());
  }
  const Ports& stuck_ports() {
    return ports.emplace(
        Ports{stuck, stuck, first().clients, stuck, *first().peers, first().log, stuck});
  }
  // Combines the first node's data with `stuck` and `quota`.
  JobContext context() {
    auto& member = *first().peers->local().replica();
    return {stuck_ports(),
            store(),
            const_cast<LogWriter&>(*first()->log()),
            const_cast<kv::StateMachine&>(member.state()),
            member,
            changes,
            quota};
  }

  storage::testing::TemporaryDirectory directory;
  std::filesystem::path path = directory.file("node");
  UncheckedDisk unchecked;
  StuckPorts stuck;
  std::optional<Ports> ports;
  ChangeRing changes{0};
  Quota quota{{.min_free_bytes = 64'000}};
};

TEST_F(RareFaultTest, RecoveryRejectsMalformedMembersInLog) {
  for (const auto kind : {raft::EntryKind::kConfiguration, raft::EntryKind::kGenesis}) {
    start_in_new_directory();
    append_malformed(kind);
    EXPECT_THAT(error_of(inspect()),
                HasSubstr(kind == raft::EntryKind::kGenesis ? "genesis" : "too many members"));
  }
}

TEST_F(RareFaultTest, RecoveryRejectsMalformedGenesisInCheckpoint) {
  for (const bool members_changed : {false, true}) {
    start_in_new_directory();
    write_meta(changed_meta(break_genesis));
    if (members_changed) {
      ASSERT_TRUE(first()->change_members(raft::AddMember{NodeId(2), {2}, "new:1"}, false));
      run();
    }
    EXPECT_THAT(error_of(inspect().value()->write_to([](BytesView) { return Status(); })),
                HasSubstr("genesis"));
    std::filesystem::remove(path / "CURRENT");
    EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("genesis"));
  }
}

TEST_F(RareFaultTest, SalvageRejectsMalformedMetaRecord) {
  start_in_new_directory();
  write_meta("?");
  first().node.reset();
  std::filesystem::remove(path / "CURRENT");
  EXPECT_THAT(error_of(DirectoryState::salvage(path)), HasSubstr("meta record is malformed"));
}

TEST_F(RareFaultTest, OnlySalvageAcceptsGapAfterCheckpoint) {
  start_in_new_directory();
  const Index saved = applied();
  ASSERT_TRUE(store().wal().reset({Term(9), Index(100)}, {Term(9), kNoNode, Index(100)}));
  EXPECT_THAT(error_of(inspect()), HasSubstr("the log begins after entry 100"));
  EXPECT_EQ(DirectoryState::salvage(path).value()->summary().last.index, saved);
}

TEST_F(RareFaultTest, RecoveryPrefersCheckpointToOlderLog) {
  start_in_new_directory();
  const Index saved = applied();
  storage::SegmentHeader header;
  header.sequence = 1;
  header.identity = {NodeId(1), {1}};
  Bytes segment = storage::encode_segment_header(header);
  std::uint32_t chain = storage::chain_start(1);
  storage::encode_mark(1, {segment.size(), {}, {}}, segment.size(), segment, chain);
  first().node.reset();
  std::ofstream(path / kSegment) << segment;
  EXPECT_EQ(inspect().value()->summary().last.index, saved);

  Bytes no_members;
  encode(raft::Configuration{}, no_members);
  storage::encode_entry(
      {Term(1), saved, raft::EntryKind::kConfiguration, Slice::copy_of(no_members)}, segment,
      chain);
  std::ofstream(path / kSegment) << segment;
  EXPECT_THAT(DirectoryState::salvage(path).value()->summary().members.members, SizeIs(1));
}

TEST_F(RareFaultTest, LargeReplaySpillsToCheckpointUnlessGenesisIsMalformed) {
  const Bytes value(22U << 20U, 'v');
  for (const bool is_malformed : {false, true}) {
    start_in_new_directory();
    if (is_malformed) write_meta(changed_meta(break_genesis));
    const Index saved = applied();
    Index last = saved;
    Bytes frames;
    for (const BytesView key : {"a", "b", "c"}) {
      Bytes request;
      ASSERT_TRUE(kv::encode_request(std::vector<BytesView>{"SET", key, value}, {}, request));
      Bytes entry;
      kv::StateMachine::encode_entry(4'000'000, request, entry);
      last = last.next();
      replica::encode_frame({Term(9), last, raft::EntryKind::kCommand, Slice::of(std::move(entry))},
                            frames);
    }
    EXPECT_EQ(error_of(inspect().value()->replay(frames, {})).contains("genesis"), is_malformed);
    EXPECT_EQ(inspect().value()->applied(), is_malformed ? saved : last);
  }
}

TEST_F(RareFaultTest, CorruptionAtCleanStartIsCheckedAgainAndRepaired) {
  create(3);
  first().options.checkpoints.scrub_interval = std::chrono::hours(1);
  start_in_new_directory();
  first()->stop();
  run(seconds(2));
  write_meta(changed_meta([](kv::RestoredMeta& state) { state.meta.users = "malformed"; }));
  first().log.events.clear();
  ASSERT_EQ(error_of(first().start()), "");
  EXPECT_THAT(logged("clean_start"), SizeIs(1));
  EXPECT_THAT(logged("opened"), SizeIs(3)) << "unchecked, checked, and emptied for the repair";
  run(seconds(3));
  EXPECT_EQ(call({"GET", "key"}), kv::Reply::bulk("value"));
}

TEST_F(RareFaultTest, StateChecksumReplacesSkippedPageCheck) {
  create(3);
  first().options.store.disk = &unchecked;
  start_and_save();
  write_meta(changed_meta([](auto& state) { state.hash.add(kv::Space::kData, "no", "record"); }));
  ASSERT_EQ(error_of(first().start()), "");
  EXPECT_THAT(logged("repair"), ElementsAre(HasSubstr("do not match its state checksum")));
  run(seconds(3));
  EXPECT_EQ(call({"GET", "key"}), kv::Reply::bulk("value"));
}

TEST_F(RareFaultTest, CheckpointIsNotRebuiltFromMalformedGenesis) {
  ASSERT_TRUE(first().start());
  append_malformed(raft::EntryKind::kGenesis);
  ASSERT_TRUE(first().disk.remove("CURRENT"));
  EXPECT_THAT(error_of(first().start()), HasSubstr("genesis"));
}

TEST_F(RareFaultTest, MalformedBackupFormsNoCluster) {
  start_and_save();
  EXPECT_THAT(error_of(offer_backup("?", store(), stuck_ports())), HasSubstr("state format"));
  const Bytes record = changed_meta(break_genesis, /*installed=*/true);
  create(1);
  ASSERT_TRUE(first().start());
  write_meta(record);
  EXPECT_THAT(error_of(first().start()), HasSubstr("genesis"));
}

TEST_F(RareFaultTest, TtlsOfMalformedBackupAreNotResumed) {
  start_in_new_directory();
  first().options.store.path = directory.file("restored");
  auto restored =
      storage::RestoredDirectory::begin(directory.file("restored"), NodeId(1), {2}).value();
  ASSERT_TRUE(inspect().value()->write_to([&](BytesView data) { return restored->feed(data); }));
  ASSERT_TRUE(restored->resume_ttls(1000) && restored->finish());
  restored.reset();
  ASSERT_TRUE(first().start());
  EXPECT_THAT(error_of(write_genesis_after_backup({}, "?", {}, store(), stuck_ports())),
              HasSubstr("state format"));
}

TEST_F(RareFaultTest, UnreadableLogEntriesAreReplacedByCheckpoint) {
  start();
  first().disk.overwrite(kSegment, first().disk.contents(kSegment).find("node:1"), "?");
  EXPECT_TRUE(store().wal().reader().read(Index(1)).empty());
  run();
  EXPECT_THAT(logged("log_unreadable"), ElementsAre(HasSubstr("invalid record")));
  EXPECT_EQ(scheduler().counters().checkpoint_index, applied());
}

TEST_F(RareFaultTest, ScrubKeepsToItsBudgetOfRequests) {
  first().options.store.disk = &unchecked;
  start();
  for (int i = 0; i < 50; ++i) call({"SET", std::to_string(i), Bytes(5000, 'v')});
  save();
  first().options.checkpoints.scrub_interval = std::chrono::hours(1);
  first().options.checkpoints.scrub_reads_per_second = 20;  // two records
  start();
  const std::uint64_t before = scheduler().counters().scrubbed_bytes;
  run(seconds(10));
  EXPECT_NEAR(static_cast<double>(scheduler().counters().scrubbed_bytes - before) / 5000, 20, 2);
}

TEST_F(RareFaultTest, CheckpointFailsIfRunningScrubCannotRead) {
  first().options.store.disk = &unchecked;
  start_and_save();
  CheckpointWorker worker(store(), 100);
  ASSERT_TRUE(worker.perform(ScrubStep{0}));
  unchecked.tree_reads = fail(ErrorCode::kIo, "unreadable");
  const auto report = worker.perform(store().begin_checkpoint(*store().checkpoints().meta()));
  EXPECT_EQ(error_of(std::get<CheckpointWritten>(report.value()).status), "unreadable");
}

TEST_F(RareFaultTest, UnreadableCompactedFileStopsTheNode) {
  first().options.store.disk = &unchecked;
  first().options.checkpoints.min_compaction_bytes = 0;
  start_and_save(Bytes(100'000, 'v'));
  first().edit_report = [&](CheckpointerReport& report) {
    if (std::holds_alternative<FileCompacted>(report))
      unchecked.tree_reads = fail(ErrorCode::kIo, "unreadable");
  };
  call({"DEL", "key"});
  save();
  run();
  EXPECT_EQ(failure(), "unreadable");
}

TEST_F(RareFaultTest, ShutdownReportsFailedLogMarkAndIgnoresLaterReports) {
  start();
  for (int i = 0; i < 2; ++i) call({"SET", "key", "value"});
  first().disk.fail_from(first().disk.operations());
  first()->stop();
  run();
  EXPECT_THAT(failure(), HasSubstr("the power is off"));
  first()->on_checkpointer_report(SnapshotReadFailed{NodeId(2), {ErrorCode::kCorruption, "bad"}});
  EXPECT_THAT(logged("damaged"), SizeIs(0));
}

TEST_F(RareFaultTest, NodeStopsIfDivergenceDuringRepairCannotBeRecorded) {
  start_repair();
  corrupt_checksum();
  send({"SET", "key", "value"});
  for (int i = 0; !first()->replica()->state_hash_status().diverged; ++i) {
    ASSERT_LT(i, 6000);
    run(Duration(1));
  }
  first().disk.fail_at(first().disk.operations(), ErrorCode::kIo);
  first().step();
  EXPECT_THAT(failure(), HasSubstr("injected failure"));
}

TEST_F(RareFaultTest, RepairDoesNotEndWithMalformedMembers) {
  start_repair();
  corrupt_meta([](kv::RestoredMeta& state) { state.meta.configuration = "malformed"; });
  first().holds_jobs = false;
  run();
  EXPECT_THAT(failure(), HasSubstr("too many members"));
  EXPECT_TRUE(first().disk.exists(storage::kRepairMarkerFile).value());
}

TEST_F(RareFaultTest, RepairDoesNotEndAfterNewCorruption) {
  start_repair();
  Repair repair(NodeId(1), first().peers->table(), first().log);
  repair.on_store_opened(repair_marker_for(*first()->replica()));
  ASSERT_EQ(repair.poll(*first()->replica(), applied()), Repair::Step::kComplete);
  repair.on_corruption("again");
  EXPECT_EQ(repair.poll(*first()->replica(), applied()), Repair::Step::kNone);
}

TEST_F(RareFaultTest, BackupSurvivesDiskThatCompactionFills) {
  first().options.checkpoints.min_compaction_bytes = 0;
  start_and_save(Bytes(100'000, 'v'));
  backup(BackupRequest::Kind::kBegin);
  first().edit_report = [&](CheckpointerReport&) { first().holds_jobs = true; };
  call({"DEL", "key"});
  save();
  run();
  ASSERT_TRUE(scheduler().compacting());
  first().free_bytes = 1000;
  run();
  EXPECT_THAT(logged("backup_end"), SizeIs(0));
}

TEST_F(RareFaultTest, StreamedFileIsCompactedOnlyToEndItsGrowth) {
  start_and_save(Bytes(100'000, 'v'));
  Disposal disposal(stuck);
  const Compaction compaction(context(), disposal, 1U << 30U);
  quota.update({.free_bytes = 60'000});
  EXPECT_TRUE(compaction.due(clock, {}));
  EXPECT_FALSE(compaction.due(clock, {.is_streaming = true}));
  call({"DEL", "key"});
  save();
  EXPECT_TRUE(compaction.due(clock, {.is_streaming = true}));
  store().table().clear();
  EXPECT_FALSE(compaction.due(clock, {.is_streaming = true})) << "the records are obsolete";
}

TEST_F(RareFaultTest, IdleNodeCheckpointsClearedTable) {
  start_and_save();
  call({"SET", "key", "other"});
  run(seconds(7));
  ASSERT_LT(scheduler().counters().checkpoint_index, applied());
  store().table().clear();
  run();
  EXPECT_EQ(scheduler().counters().checkpoint_index, applied());
}

TEST_F(RareFaultTest, LargeCheckpointIsLimitedOnlyOnLowDisk) {
  start();
  CheckpointCounters counters;
  const Checkpointing checkpointing(context(), counters, {}, 0);
  EXPECT_FALSE(checkpointing.load().at_disk_limit);
  const Bytes value(Quota::kMaxReplacedBytes / 256, 'v');
  for (int i = 0; i < 64; ++i) store().table().put(kv::Space::kData, std::to_string(i), value);
  EXPECT_TRUE(checkpointing.load().at_disk_limit);
  quota.update({.free_bytes = 1ULL << 40U});
  EXPECT_FALSE(checkpointing.load().at_disk_limit);
}

TEST_F(RareFaultTest, RefusedBackupJobIsAnError) {
  start_and_save();
  CheckpointScheduler refused({}, context(), 0);
  refused.backups().submit({.kind = BackupRequest::Kind::kBegin, .reply_id = 1});
  EXPECT_EQ(error_of(refused.begin_if_due()), "stuck");
}

TEST_F(RareFaultTest, CancelledExportIsActiveUntilItsWorkerEnds) {
  start_and_save();
  const JobContext parts = context();
  Exports exports(parts);
  auto transfer = exports.begin(ExportTarget::kClient);
  exports.process(applied());
  transfer.reset();
  exports.process(applied());
  EXPECT_TRUE(exports.any_active());
  stuck.exported.emplace();
  exports.process(applied());
  EXPECT_FALSE(exports.any_active());
}

TEST_F(RareFaultTest, NewLimitsApplyToRunningNode) {
  start_and_save(Bytes(100'000, 'v'));
  first()->set_limits({.max_memory_bytes = 1000});
  EXPECT_TRUE(std::holds_alternative<kv::ErrorReply>(call({"MGET", "key", "key"}).value));
}

TEST_F(RareFaultTest, JoinRequestWithOwnIdentityMovesToRequestedAddress) {
  start();
  first().peers->open(clock, "moved:1", "moved:2");
  JoinRequests requests(first().peers->local(), first().peers->table(), stuck);
  EXPECT_EQ(requests.handle(clock, {NodeId(1), {1}, "other:1"}).code, ErrorCode::kBusy);
  EXPECT_EQ(first()->replica()->core().configuration().members.at(0).address, "other:1");
}

TEST_F(RareFaultTest, TruncatedStreamFieldsAreLoggedAsEmpty) {
  StreamEntryLog(first().log).log_entry("s", {0, 1}, "\x7Fshort");
  EXPECT_THAT(logged("delivered"), ElementsAre("s [seq=1] ="));
}

TEST(NodePhase, DrainingIsShownAsStopping) { EXPECT_EQ(to_string(Phase::kDraining), "stopping"); }

}  // namespace
}  // namespace kvcluster::node
