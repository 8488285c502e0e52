// tests/py/admin/test_export.py loads exported files into Redis.
#include "migrate/rdb_export.hpp"

#include <gtest/gtest.h>

#include <algorithm>

#include "kv/big_endian.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/table/map_table.hpp"

namespace kvcluster::migrate {
namespace {

class RdbExport : public ::testing::Test {
 protected:
  RdbExport() { state_.apply_genesis({Index(1), Term(1)}, {}, "genesis"); }

  void apply(const kv::Request& request) {
    Bytes encoded;
    kv::encode(request, encoded);
    Bytes entry;
    kv::StateMachine::encode_entry(1000, encoded, entry);
    state_.apply({state_.applied().next(), Term(1)}, entry);
  }

  kv::MapTable table_;
  kv::StateMachine state_{table_};
};

TEST_F(RdbExport, SplitsALargeElementIntoChunks) {
  const Bytes element(3U << 20U, 'x');
  apply({.operation = kv::Operation::kListPush, .args = {"list", element}});
  Bytes file;
  const ExportSummary summary = export_rdb(state_, {}, [&](BytesView chunk) {
    EXPECT_LE(chunk.size(), 1U << 20U);
    file += chunk;
  });
  EXPECT_EQ(summary.keys, 1U);
  EXPECT_TRUE(file.contains(element));
}

TEST_F(RdbExport, ReadsEachPageOfCollectionsAheadOnceAndInBatches) {
  for (int i = 0; i < 900; ++i) {
    apply({.operation = kv::Operation::kListPush,
           .args = {std::to_string(i / 3), Bytes(i % 3 == 0 ? 5000 : 400, 'x')}});
  }
  std::vector<Bytes> requested;
  std::size_t batches = 0;
  const auto read_ahead = [&](std::span<const BytesView> keys) {
    for (const BytesView key : keys) requested.emplace_back(key);
    ++batches;
  };
  EXPECT_EQ(export_rdb(state_, {.read_ahead_pages = read_ahead}, [](BytesView) {}).keys, 300U);
  std::vector<Bytes> stored;
  table_.scan(kv::Space::kPage, kv::big_endian_bytes(1), [&](BytesView key, BytesView) {
    stored.emplace_back(key);
    return true;
  });
  std::ranges::sort(requested);
  EXPECT_EQ(requested, stored);
  EXPECT_LT(batches, stored.size() / 32);
}

TEST_F(RdbExport, IncludesPendingPops) {
  apply({.operation = kv::Operation::kListPush, .args = {"list", "first job", "second job"}});
  const auto exported = [this] {
    Bytes file;
    EXPECT_EQ(export_rdb(state_, {}, [&](BytesView chunk) { file += chunk; }).keys, 1U);
    return file;
  };
  const Bytes before = exported();
  for (int i = 0; i < 2; ++i) {
    apply({.operation = kv::find_data_command("lpop")->operation,
           .flags = kv::flag::kHasOwner,
           .numbers = {1},
           .args = {"list"},
           .owner = NodeId(2)});
  }
  EXPECT_EQ(exported(), before);
  EXPECT_EQ(state_.keyspace().key_count(), 0U);
}

}  // namespace
}  // namespace kvcluster::migrate
