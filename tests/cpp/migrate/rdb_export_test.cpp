// tests/py/test_export.py loads exported files into Redis.
#include "migrate/rdb_export.hpp"

#include <gtest/gtest.h>

#include "kv/codec/request_format.hpp"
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
  ASSERT_TRUE(export_rdb(state_, {}, [&](BytesView chunk) {
    EXPECT_LE(chunk.size(), 1U << 20U);
    file += chunk;
  }));
  EXPECT_TRUE(file.contains(element));
}

TEST_F(RdbExport, ReportsUnconfirmedPops) {
  apply({.operation = kv::Operation::kListPush, .args = {"list", "job"}});
  apply({.operation = kv::Operation::kListPop,
         .flags = kv::flag::kRequeueUnconfirmed,
         .numbers = {1},
         .args = {"list"}});
  const ExportSummary summary = export_rdb(state_, {}, [](BytesView) {}).value();
  EXPECT_EQ(summary.keys, 0U);
  EXPECT_EQ(summary.unconfirmed_pops, 1U);
}

}  // namespace
}  // namespace kvcluster::migrate
