#include <gmock/gmock.h>

#include "base/random.hpp"
#include "storage/checkpoint_fixture.hpp"
#include "storage/snapshot/snapshot_format.hpp"
#include "storage/snapshot/snapshot_reader.hpp"
#include "storage/snapshot/snapshot_writer.hpp"
#include "storage/stopping_disk.hpp"

namespace kvcluster::storage::testing {
namespace {

constexpr ClusterId kCluster = {1, 2, 3};

// The fixture's store receives snapshots from `source`, which has its own directory.
class SnapshotTest : public CheckpointParamTest {
 protected:
  // Returns a snapshot stream with a few records in two spaces.
  Bytes make_stream(std::size_t chunk_bytes = 64) {
    source.SetUp();
    for (int i = 0; i < 15; ++i) source.put("key" + std::to_string(i), Bytes(10, 'v'));
    source.table->put(kv::Space::kSession, "client", "session");
    source.checkpoint(meta_at(100, 7));
    Bytes stream;
    auto reader = SnapshotReader::open(source.store->environment(), kCluster);
    EXPECT_TRUE(reader.has_value());
    for (bool done = false; !done;) {
      const auto chunk = (*reader)->read(stream.size(), chunk_bytes);
      EXPECT_TRUE(chunk.has_value());
      if (!chunk) break;
      EXPECT_TRUE(chunk->done || chunk->data.size() == chunk_bytes);
      stream += chunk->data.view();
      done = chunk->done;
    }
    return stream;
  }

  static Result<InstalledSnapshot> install(CheckpointStore& target, BytesView stream,
                                           std::size_t chunk_bytes = 64) {
    // Take the last included entry from the header. A stream without a valid header is rejected
    // before `last` is used.
    BytesView in = stream;
    const auto header = consume_snapshot_header(in);
    const raft::EntryId last = header && *header ? (*header)->meta.applied : raft::EntryId{};
    auto writer = SnapshotWriter::begin(target, kCluster);
    if (!writer) return std::unexpected(writer.error());
    for (std::size_t offset = 0; offset < stream.size(); offset += chunk_bytes) {
      KV_TRY((*writer)->write(offset, stream.substr(offset, chunk_bytes)));
    }
    return (*writer)->finish(last);
  }

  void expect_install_error(BytesView stream, ErrorCode code) {
    const auto installed = install(*store, stream);
    ASSERT_FALSE(installed.has_value());
    EXPECT_EQ(installed.error().code, code) << installed.error().message();
    EXPECT_EQ(get("old"), "state");
    EXPECT_EQ(store->meta(), meta_at(5));
    EXPECT_FALSE(*disk->exists("checkpoint-2"));
  }

  void make_old_state() {
    put("old", "state");
    checkpoint(meta_at(5));
  }

  class Source : public CheckpointTest {
   public:
    using CheckpointTest::checkpoint;
    using CheckpointTest::erase;
    using CheckpointTest::get;
    using CheckpointTest::put;
    using CheckpointTest::SetUp;
    using CheckpointTest::store;
    using CheckpointTest::table;
    void TestBody() override {}
  };
  Source source;
};

INSTANTIATE_TEST_SUITE_P(, SnapshotTest, kAllDiskKinds, disk_kind_name);

// Returns the meta record expected after installing the snapshot from make_stream().
CheckpointMeta installed_meta() {
  CheckpointMeta meta = meta_at(100, 7);
  meta.installed = true;
  return meta;
}

TEST_P(SnapshotTest, InstallReplacesState) {
  make_old_state();
  const auto installed = install(*store, make_stream());
  ASSERT_TRUE(installed.has_value()) << installed.error().message();
  EXPECT_EQ(installed->meta, installed_meta());
  ASSERT_TRUE(table->replace_base(installed->environment).has_value());
  EXPECT_EQ(contents_of(*table), contents_of(*source.table));
  EXPECT_EQ(contents_of(*table, kv::Space::kSession),
            contents_of(*source.table, kv::Space::kSession));
  EXPECT_FALSE(*disk->exists("checkpoint-1"));
  open();
  EXPECT_EQ(store->meta(), installed_meta());
  EXPECT_EQ(contents_of(*table), contents_of(*source.table));
}

TEST_P(SnapshotTest, StreamIsIndependentOfChunkSize) {
  const Bytes stream = make_stream(64);
  for (const std::size_t chunk_bytes : {1U, 7U, 1000U, 1'000'000U}) {
    SCOPED_TRACE(chunk_bytes);
    auto reader = SnapshotReader::open(source.store->environment(), kCluster);
    Bytes reread;
    for (bool done = false; !done;) {
      const auto chunk = (*reader)->read(reread.size(), chunk_bytes);
      ASSERT_TRUE(chunk.has_value());
      reread += chunk->data.view();
      done = chunk->done;
    }
    EXPECT_EQ(reread, stream);
    const auto installed = install(*store, stream, chunk_bytes);
    ASSERT_TRUE(installed.has_value()) << installed.error().message();
  }
}

TEST_P(SnapshotTest, EncodingAheadDoesNotChangeStream) {
  const Bytes stream = make_stream();
  const auto reader = SnapshotReader::open(source.store->environment(), kCluster).value();
  for (std::size_t offset = 0; offset < stream.size(); offset += 50) {
    for (int attempt = 0; attempt < 2; ++attempt) {
      const auto chunk = reader->read(offset, 50).value();
      EXPECT_EQ(chunk.data.view(), stream.substr(offset, 50));
      EXPECT_EQ(chunk.done, offset + 50 >= stream.size());
      reader->encode_ahead(50);
    }
  }
}

TEST_P(SnapshotTest, EmptySnapshot) {
  make_old_state();
  source.SetUp();
  source.checkpoint(meta_at(9));
  auto reader = SnapshotReader::open(source.store->environment(), kCluster);
  const auto chunk = (*reader)->read(0, 10'000);
  ASSERT_TRUE(chunk->done);
  const auto installed = install(*store, chunk->data.view());
  ASSERT_TRUE(installed.has_value()) << installed.error().message();
  ASSERT_TRUE(table->replace_base(installed->environment).has_value());
  EXPECT_TRUE(contents_of(*table).empty());
}

TEST_P(SnapshotTest, NotFoundBeforeFirstCheckpoint) {
  const auto reader = SnapshotReader::open(store->environment(), kCluster);
  ASSERT_FALSE(reader.has_value());
  EXPECT_EQ(reader.error().code, ErrorCode::kNotFound);
}

TEST_P(SnapshotTest, OnlyLatestChunkCanBeReread) {
  make_stream();
  auto reader = SnapshotReader::open(source.store->environment(), kCluster);
  const auto first = (*reader)->read(0, 50);
  EXPECT_EQ((*reader)->read(0, 50)->data, first->data);
  const auto second = (*reader)->read(50, 50);
  EXPECT_EQ((*reader)->read(50, 50)->data, second->data);
  const auto rewound = (*reader)->read(0, 50);
  ASSERT_FALSE(rewound.has_value());
  EXPECT_EQ(rewound.error().code, ErrorCode::kInvalidArgument);
}

// When a sender restarts a transfer, the receiver already has a prefix of the stream.
TEST_P(SnapshotTest, NewReaderResumesAtOffset) {
  const Bytes stream = make_stream();
  for (const std::size_t offset : {std::size_t{1}, std::size_t{60}, stream.size() - 1}) {
    auto reader = SnapshotReader::open(source.store->environment(), kCluster);
    ASSERT_TRUE((*reader)->read(0, 50).has_value());
    const auto remainder = (*reader)->read(offset, stream.size());
    ASSERT_TRUE(remainder.has_value()) << remainder.error().message();
    EXPECT_EQ(remainder->data.view(), BytesView(stream).substr(offset));
    EXPECT_TRUE(remainder->done);
  }
  auto reader = SnapshotReader::open(source.store->environment(), kCluster);
  EXPECT_FALSE((*reader)->read(stream.size() + 1, 50).has_value()) << "the offset is past the end";
}

TEST_P(SnapshotTest, ReaderIsIsolatedFromLaterCheckpoints) {
  const Bytes stream = make_stream();
  auto reader = SnapshotReader::open(source.store->environment(), kCluster);
  Bytes read = Bytes((*reader)->read(0, 100)->data.view());
  for (std::uint64_t i = 0; i < 5; ++i) {
    source.put("key" + std::to_string(i), "changed");
    const Bytes erased = "key" + std::to_string(5 + i);
    ASSERT_EQ(source.get(erased), Bytes(10, 'v'));
    source.erase(erased);
    source.checkpoint(meta_at(101 + i, 7));
  }
  const auto remainder = (*reader)->read(100, 1'000'000);
  ASSERT_TRUE(remainder->done);
  EXPECT_EQ(read + Bytes(remainder->data.view()), stream);
}

TEST_P(SnapshotTest, DetectsBitFlip) {
  make_old_state();
  const Bytes stream = make_stream();
  for (std::size_t offset = 0; offset < stream.size(); offset += 5) {
    SCOPED_TRACE(offset);
    Bytes flipped = stream;
    flipped[offset] = static_cast<char>(flipped[offset] ^ (1 << (offset % 8)));
    const auto installed = install(*store, flipped, 4096);
    ASSERT_FALSE(installed.has_value());
    EXPECT_EQ(store->meta(), meta_at(5));
  }
  EXPECT_EQ(get("old"), "state");
}

TEST_P(SnapshotTest, RetrySucceedsAfterCorruptChunk) {
  make_old_state();
  const Bytes stream = make_stream();
  const std::size_t chunk = stream.size() / 12 + 1;
  for (std::size_t begin = 0; begin < stream.size(); begin += chunk) {
    SCOPED_TRACE("chunk " + std::to_string(begin / chunk));
    Bytes corrupt = stream;
    const std::size_t offset = begin + std::min(chunk, stream.size() - begin) / 2;
    corrupt[offset] = static_cast<char>(corrupt[offset] ^ 2);
    ASSERT_FALSE(install(*store, corrupt, chunk).has_value());
    EXPECT_EQ(store->meta(), meta_at(5)) << "the old state must be unchanged";
  }
  const auto installed = install(*store, stream, chunk);
  ASSERT_TRUE(installed.has_value()) << installed.error().message();
  ASSERT_TRUE(table->replace_base(installed->environment).has_value());
  EXPECT_EQ(contents_of(*table), contents_of(*source.table));
}

TEST_P(SnapshotTest, RejectsTruncatedStream) {
  make_old_state();
  const Bytes stream = make_stream();
  for (const std::size_t size : {std::size_t{0}, std::size_t{10}, stream.size() / 2,
                                 stream.size() - 33, stream.size() - 1}) {
    expect_install_error(BytesView(stream).substr(0, size), ErrorCode::kCorruption);
  }
}

TEST_P(SnapshotTest, RejectsTrailingBytes) {
  make_old_state();
  expect_install_error(make_stream() + "x", ErrorCode::kCorruption);
}

TEST_P(SnapshotTest, RejectsWrongClusterId) {
  make_old_state();
  Bytes stream = make_stream();
  stream[8] = 99;
  expect_install_error(stream, ErrorCode::kWrongIdentity);
}

TEST_P(SnapshotTest, RejectsUnsupportedVersion) {
  make_old_state();
  Bytes stream = make_stream();
  stream[4] = 1;
  expect_install_error(stream, ErrorCode::kVersionMismatch);
}

TEST_P(SnapshotTest, RejectsUnsortedKeys) {
  make_old_state();
  Bytes stream;
  encode_snapshot_header(kCluster, meta_at(9), stream);
  encode_snapshot_record({kv::Space::kData, "b", "1"}, stream);
  encode_snapshot_record({kv::Space::kData, "a", "2"}, stream);
  expect_install_error(stream, ErrorCode::kCorruption);
}

TEST_P(SnapshotTest, RejectsInvalidSizesBeforeAllocating) {
  make_old_state();
  Bytes start;
  encode_snapshot_header(kCluster, meta_at(9), start);
  for (const char* prefix : {"\x00\x00\x00\x01\x00\x00\x00", "\x00\x00\x02\x01\x00\x00\x00",
                             "\x00\x01\x00\xFF\xFF\xFF\xFF", "\x09\x01\x00\x01\x00\x00\x00"}) {
    expect_install_error(start + Bytes(prefix, 7), ErrorCode::kCorruption);
  }
}

TEST_P(SnapshotTest, RejectsOutOfOrderChunk) {
  make_old_state();
  const Bytes stream = make_stream();
  auto writer = SnapshotWriter::begin(*store, kCluster);
  ASSERT_TRUE((*writer)->write(0, BytesView(stream).substr(0, 100)).has_value());
  const auto result = (*writer)->write(200, BytesView(stream).substr(200, 100));
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ((*writer)->next_offset(), 100U);
  ASSERT_TRUE((*writer)->write(100, BytesView(stream).substr(100)).has_value());
  EXPECT_TRUE((*writer)->finish({Term(7), Index(100)}).has_value());
}

TEST_P(SnapshotTest, RejectsLastEntryMismatch) {
  make_old_state();
  const Bytes stream = make_stream();
  for (const raft::EntryId last : {raft::EntryId{Term(7), Index(101)}, {Term(6), Index(100)}}) {
    auto writer = SnapshotWriter::begin(*store, kCluster);
    ASSERT_TRUE((*writer)->write(0, stream).has_value());
    const auto result = (*writer)->finish(last);
    ASSERT_FALSE(result.has_value());
    EXPECT_EQ(result.error().code, ErrorCode::kCorruption);
    writer->reset();
    EXPECT_FALSE(*disk->exists("checkpoint-2"));
  }
  open();
  EXPECT_EQ(store->meta(), meta_at(5));
  EXPECT_EQ(get("old"), "state");
}

// The old state remains if the disk fills up before CURRENT is switched. After the switch, the
// install still fails but the store reopens with the new state.
TEST_P(SnapshotTest, DiskFullLeavesOldOrNewState) {
  make_old_state();
  const Bytes stream = make_stream();
  bool saw_old = false;
  bool saw_new = false;
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    StoppingDisk stopping(*disk, ErrorCode::kDiskFull);
    table.reset();
    store.reset();
    auto victim = CheckpointStore::open(stopping);
    ASSERT_TRUE(victim.has_value());
    stopping.stop_at(stopping.operations() + step);
    const auto installed = install(**victim, stream);
    if (installed) break;
    victim->reset();
    open();
    const bool old = store->meta() == meta_at(5);
    EXPECT_EQ(installed.error().code, ErrorCode::kDiskFull);
    (old ? saw_old : saw_new) = true;
    if (!old) break;
    ASSERT_LT(step, 100U);
  }
  EXPECT_TRUE(saw_old);
  EXPECT_TRUE(saw_new);
}

TEST_P(SnapshotTest, AbandonedInstallCleansUp) {
  make_old_state();
  const Bytes stream = make_stream();
  {
    auto writer = SnapshotWriter::begin(*store, kCluster);
    ASSERT_TRUE((*writer)->write(0, BytesView(stream).substr(0, 100)).has_value());
    EXPECT_TRUE(*disk->exists("checkpoint-2"));
  }
  EXPECT_FALSE(*disk->exists("checkpoint-2"));
  EXPECT_EQ(get("old"), "state");
}

TEST_P(SnapshotTest, InstallSpansMultipleTransactions) {
  source.SetUp();
  for (int i = 0; i < 2000; ++i) source.put("key" + std::to_string(i), Bytes(5000, 'v'));
  source.checkpoint(meta_at(100));
  auto reader = SnapshotReader::open(source.store->environment(), kCluster);
  const auto chunk = (*reader)->read(0, 100U << 20U);
  const auto installed = install(*store, chunk->data.view(), 65536);
  ASSERT_TRUE(installed.has_value()) << installed.error().message();
  ASSERT_TRUE(table->replace_base(installed->environment).has_value());
  EXPECT_EQ(contents_of(*table).size(), 2000U);
}

TEST_P(SnapshotTest, KillAtAnyStepLeavesOldOrNewState) {
  make_old_state();
  const Bytes stream = make_stream();
  bool saw_old = false;
  bool saw_new = false;
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    bool finished = false;
    {
      StoppingDisk stopping(*disk);
      auto victim = CheckpointStore::open(stopping);
      ASSERT_TRUE(victim.has_value());
      stopping.stop_at(stopping.operations() + step);
      finished = install(**victim, stream).has_value() && !stopping.stopped();
    }
    open();
    if (get("old") == "state") {
      saw_old = true;
      EXPECT_EQ(store->meta(), meta_at(5));
      EXPECT_EQ(contents_of(*table).size(), 1U);
    } else {
      saw_new = true;
      EXPECT_EQ(store->meta(), installed_meta());
      EXPECT_EQ(contents_of(*table), contents_of(*source.table));
      // Restore the old state for the next attempt.
      close();
      ASSERT_TRUE(disk->remove("CURRENT").has_value());
      ASSERT_TRUE(CheckpointStore::create(*disk).has_value());
      open();
      put("old", "state");
      checkpoint(meta_at(5));
      open();
    }
    std::size_t environments = 0;
    const auto names = disk->list("");
    for (const std::string& name : *names) environments += name.starts_with("checkpoint-") ? 1 : 0;
    EXPECT_EQ(environments, 1U);
    table.reset();
    store.reset();
    if (finished) break;
    ASSERT_LT(step, 100U);
  }
  EXPECT_TRUE(saw_old);
  EXPECT_TRUE(saw_new);
}

}  // namespace
}  // namespace kvcluster::storage::testing
