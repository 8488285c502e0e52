// Test fixtures that provide a CheckpointStore and a LayeredTable in a temporary directory.
#pragma once

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <string>

#include "kv/machine/meta.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/posix_disk.hpp"
#include "storage/table/layered_table.hpp"
#include "storage/temporary_directory.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::storage::testing {

inline CheckpointMeta meta_at(std::uint64_t index, std::uint64_t term = 1) {
  CheckpointMeta meta;
  meta.applied = {Term(term), Index(index)};
  meta.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {7}, "127.0.0.1:9001"}};
  kv::Meta state;
  state.index = Index(index);
  state.genesis = "genesis";
  kv::encode(state, {}, kv::StateChecksum(HashKey{}, kFirstLevel), meta.state_machine);
  return meta;
}

using Contents = std::map<Bytes, Bytes>;

inline Contents contents_of(const kv::Table& table, kv::Space space = kv::Space::kData) {
  Contents contents;
  table.scan(space, {}, [&](BytesView key, BytesView value) {
    contents.emplace(key, value);
    return true;
  });
  return contents;
}

inline constexpr const char* kDataPath = "checkpoint-1/data.mdb";
// LMDB uses the kernel's page size, up to 32 KiB.
inline const auto kPageBytes = static_cast<std::size_t>(std::min(::getpagesize(), 32768));

class CheckpointTest : public ::testing::Test {
 protected:
  void SetUp() override {
    disk = make_disk();
    const auto created = CheckpointStore::create(*disk);
    ASSERT_TRUE(created.has_value()) << created.error().message();
    open();
  }
  void close() {
    table.reset();
    store.reset();
  }
  void open() {
    close();
    auto opened = CheckpointStore::open(*disk);
    ASSERT_TRUE(opened.has_value()) << opened.error().message();
    store = std::move(*opened);
    table = std::move(*LayeredTable::open(store->environment()));
  }
  void checkpoint(const CheckpointMeta& meta) {
    const CheckpointJob job{table->freeze(), meta, table->environment_number()};
    const auto written = store->write(job);
    ASSERT_TRUE(written.has_value()) << written.error().message();
    ASSERT_TRUE(table->checkpoint_done().has_value());
  }
  void put(const Bytes& key, const Bytes& value) { table->put(kv::Space::kData, key, value); }
  void erase(const Bytes& key) { table->erase(kv::Space::kData, key); }
  [[nodiscard]] Bytes get(const Bytes& key) const {
    const auto value = table->get(kv::Space::kData, key);
    return value ? Bytes(*value) : "(none)";
  }

  // Returns the contents of the data file. Requires: the store is closed.
  [[nodiscard]] Bytes read_pages() const {
    std::ifstream file(directory.file(kDataPath), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  void write_pages(const Bytes& bytes) const {
    std::ofstream file(directory.file(kDataPath), std::ios::binary | std::ios::trunc);
    file << bytes;
  }

  [[nodiscard]] virtual std::unique_ptr<Disk> make_disk() {
    return std::move(*open_posix_disk(directory.path()));
  }

  TemporaryDirectory directory;
  std::unique_ptr<Disk> disk;
  std::unique_ptr<CheckpointStore> store;
  std::unique_ptr<LayeredTable> table;
};

// A POSIX disk uses LMDB trees. A MemoryDisk uses flat trees.
enum class DiskKind : std::uint8_t { kPosix, kMemory };

class CheckpointParamTest : public CheckpointTest, public ::testing::WithParamInterface<DiskKind> {
 protected:
  std::unique_ptr<Disk> make_disk() override {
    if (GetParam() == DiskKind::kPosix) return CheckpointTest::make_disk();
    return std::make_unique<MemoryDisk>();
  }
};

inline const auto kAllDiskKinds = ::testing::Values(DiskKind::kPosix, DiskKind::kMemory);
inline std::string disk_kind_name(const ::testing::TestParamInfo<DiskKind>& info) {
  return info.param == DiskKind::kPosix ? "Posix" : "Memory";
}

}  // namespace kvcluster::storage::testing
