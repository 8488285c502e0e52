#include "storage/table/layered_table.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <ctime>

#include "base/random.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

using LayeredTableTest = CheckpointParamTest;

INSTANTIATE_TEST_SUITE_P(, LayeredTableTest, kAllDiskKinds, disk_kind_name);

TEST_P(LayeredTableTest, ReadsFromEveryLayer) {
  put("base", "1");
  checkpoint(meta_at(1));
  put("frozen", "2");
  const auto frozen = table->freeze();
  put("active", "3");
  EXPECT_EQ(get("base"), "1");
  EXPECT_EQ(get("frozen"), "2");
  EXPECT_EQ(get("active"), "3");
  EXPECT_EQ(get("absent"), "(none)");
  EXPECT_THAT(contents_of(*table),
              ElementsAre(Pair("active", "3"), Pair("base", "1"), Pair("frozen", "2")));
}

TEST_P(LayeredTableTest, CountsFrozenMemtableAsUnwritten) {
  put("a", Bytes(5000, 'v'));
  const std::uint64_t needed = table->unwritten_checkpoint_bytes();
  EXPECT_EQ(needed, table->next_checkpoint_bytes());
  const auto frozen = table->freeze();
  EXPECT_LT(table->next_checkpoint_bytes(), 5000U);
  EXPECT_GE(table->unwritten_checkpoint_bytes(), needed);
}

TEST_P(LayeredTableTest, UpperLayerShadowsLower) {
  put("key", "base");
  checkpoint(meta_at(1));
  put("key", "frozen");
  const auto frozen = table->freeze();
  EXPECT_EQ(get("key"), "frozen");
  put("key", "active");
  EXPECT_EQ(get("key"), "active");
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("key", "active")));
}

TEST_P(LayeredTableTest, ShortLivedKeyLeavesNoTombstone) {
  put("erased below", "1");
  put("in the base", "1");
  checkpoint(meta_at(1));
  erase("erased below");
  put("frozen", "2");
  const auto frozen = table->freeze();
  const std::size_t before = table->memory_bytes();
  for (const char* key : {"new", "erased below"}) {
    put(key, "3");
    erase(key);
  }
  EXPECT_EQ(table->memory_bytes(), before);
  for (const char* key : {"in the base", "frozen"}) {
    put(key, "3");
    erase(key);
  }
  EXPECT_THAT(contents_of(*table), IsEmpty());
}

TEST_P(LayeredTableTest, TombstoneHidesLowerLayers) {
  put("a", "1");
  put("b", "2");
  checkpoint(meta_at(1));
  erase("a");
  EXPECT_EQ(get("a"), "(none)");
  const auto frozen = table->freeze();
  EXPECT_EQ(get("a"), "(none)");
  erase("b");
  EXPECT_THAT(contents_of(*table), IsEmpty());
  put("a", "again");
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("a", "again")));
}

TEST_P(LayeredTableTest, CheckpointRemovesErasedKey) {
  put("a", "1");
  put("b", "2");
  checkpoint(meta_at(1));
  erase("a");
  checkpoint(meta_at(2));
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("b", "2")));
  EXPECT_EQ(table->memory_bytes(), 0U);
}

TEST_P(LayeredTableTest, ClearHidesLowerLayersAndPersists) {
  put("a", "1");
  checkpoint(meta_at(1));
  put("b", "2");
  const auto frozen = table->freeze();
  table->clear();
  put("c", "3");
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("c", "3")));
  EXPECT_EQ(get("a"), "(none)");
  EXPECT_EQ(get("b"), "(none)");
  ASSERT_TRUE(store->write({frozen, meta_at(2), 1}).has_value());
  ASSERT_TRUE(table->checkpoint_done().has_value());
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("c", "3")));
  checkpoint(meta_at(3));
  open();
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("c", "3")));
}

TEST_P(LayeredTableTest, EditRequiresActiveValue) {
  const auto grow_value = [&](const char* key) {
    const auto write = [](char* value) { std::fill_n(value + 1, 499, 'x'); };
    return table->edit(kv::Space::kData, key, {500, 1000, write});
  };
  put("frozen", "1");
  put("erased", "1");
  const auto frozen = table->freeze();
  put("active", "1");
  erase("erased");
  const std::size_t memory = table->memory_bytes();
  for (const char* key : {"frozen", "missing", "erased"}) EXPECT_FALSE(grow_value(key)) << key;
  EXPECT_TRUE(grow_value("active"));
  EXPECT_THAT(contents_of(*table),
              ElementsAre(Pair("active", "1" + Bytes(499, 'x')), Pair("frozen", "1")));
  EXPECT_GT(table->memory_bytes(), memory + 900);
}

TEST_P(LayeredTableTest, CheckpointReleasesMemtable) {
  put("a", "1");
  EXPECT_GT(table->dirty_page_bytes(), 0U);
  checkpoint(meta_at(1));
  EXPECT_EQ(table->memory_bytes(), 0U);
  EXPECT_EQ(table->dirty_page_bytes(), 0U);
}

TEST_P(LayeredTableTest, SpacesAreIndependent) {
  table->put(kv::Space::kData, "key", "data");
  table->put(kv::Space::kSession, "key", "session");
  checkpoint(meta_at(1));
  table->erase(kv::Space::kData, "key");
  EXPECT_EQ(get("key"), "(none)");
  EXPECT_EQ(*table->get(kv::Space::kSession, "key"), "session");
}

TEST_P(LayeredTableTest, ScanHonorsStartKeyAndEarlyStop) {
  for (const char* key : {"a", "c", "e"}) put(key, "base");
  checkpoint(meta_at(1));
  for (const char* key : {"b", "d"}) put(key, "active");
  std::vector<Bytes> seen;
  table->scan(kv::Space::kData, "b", [&](BytesView key, BytesView) {
    seen.emplace_back(key);
    return seen.size() < 3;
  });
  EXPECT_THAT(seen, ElementsAre("b", "c", "d"));
}

TEST_P(LayeredTableTest, ScansInUnsignedByteOrder) {
  put("\xFFz", "active");
  put("a", "active");
  checkpoint(meta_at(1));
  put("\x80", "active");
  put(Bytes("\0", 1), "active");
  std::vector<Bytes> seen;
  table->scan(kv::Space::kData, {}, [&](BytesView key, BytesView) {
    seen.emplace_back(key);
    return true;
  });
  EXPECT_THAT(seen, ElementsAre(Bytes("\0", 1), "a", "\x80", "\xFFz"));
}

TEST_P(LayeredTableTest, EmptyValue) {
  put("key", "");
  checkpoint(meta_at(1));
  EXPECT_EQ(get("key"), "");
}

TEST_P(LayeredTableTest, MaxLengthKey) {
  const Bytes key(kv::kMaxKeyBytes, 'k');
  put(key, "value");
  checkpoint(meta_at(1));
  EXPECT_EQ(get(key), "value");
}

TEST_P(LayeredTableTest, ReadsLatestValueDuringCheckpoint) {
  put("key", "old");
  checkpoint(meta_at(1));
  put("key", "new");
  const CheckpointJob job{table->freeze(), meta_at(2), table->environment_number()};
  ASSERT_TRUE(store->write(job).has_value());
  EXPECT_EQ(get("key"), "new");  // still served from the frozen memtable
  ASSERT_TRUE(table->checkpoint_done().has_value());
  EXPECT_EQ(get("key"), "new");
  EXPECT_EQ(table->memory_bytes(), 0U);
}

TEST_P(LayeredTableTest, RepeatedScansSkipTombstoneRuns) {
  const auto key = [](int number) { return fmt::format("key{:05}", number); };
  for (int i = 0; i < 20'000; ++i) put(key(i), "v");
  checkpoint(meta_at(1));
  for (int i = 0; i < 20'000; ++i) erase(key(i));
  const auto time_scans = [&](int scans) {
    const std::clock_t start = std::clock();
    for (int i = 0; i < scans; ++i) {
      put(key(10 * i), "back");
      EXPECT_THAT(contents_of(*table), ElementsAre(Pair(key(10 * i), "back")));
      erase(key(10 * i));
    }
    return std::clock() - start;
  };
  const std::clock_t first = time_scans(1);
  EXPECT_LT(time_scans(1000), 100 * first);
}

TEST_P(LayeredTableTest, RepeatedScansVerifyLargeValueOnce) {
  put("long", Bytes(4U << 20U, 'v'));
  checkpoint(meta_at(1));
  const auto time_scans = [&](int scans) {
    const std::clock_t start = std::clock();
    for (int i = 0; i < scans; ++i) {
      table->scan(kv::Space::kData, "k", [](BytesView, BytesView) { return false; });
    }
    return std::clock() - start;
  };
  const std::clock_t first = time_scans(1);
  EXPECT_LT(time_scans(200), 20 * first);
}

TEST_P(LayeredTableTest, ScanFindsKeysInsertedAmongTombstones) {
  Random random(7);
  Contents model;
  // An odd key is the immediate successor of an even key.
  const auto key = [](std::uint64_t number) {
    return fmt::format("key{:03}", number / 2) + Bytes(number % 2, '\0');
  };
  for (std::uint64_t i = 0; i < 600; ++i) put(key(i), model[key(i)] = "old");
  checkpoint(meta_at(1));
  for (int step = 0; step < 5000; ++step) {
    const std::uint64_t first = random.below(600);
    for (std::uint64_t i = random.below(40); i-- > 0;) {
      erase(key(first + i));
      model.erase(key(first + i));
    }
    const Bytes reinserted = key(random.below(600));
    put(reinserted, model[reinserted] = "new");
    const Bytes from = key(random.below(600));
    Contents found;
    table->scan(kv::Space::kData, from, [&](BytesView scanned_key, BytesView value) {
      found.emplace(scanned_key, value);
      return true;
    });
    ASSERT_EQ(found, Contents(model.lower_bound(from), model.end())) << step;
  }
}

TEST_P(LayeredTableTest, RandomOperationsMatchModel) {
  Random random(5);
  Contents model;
  std::uint64_t index = 0;
  std::optional<CheckpointJob> job;
  for (int step = 0; step < 20'000; ++step) {
    const Bytes key = "key" + std::to_string(random.below(300));
    switch (random.below(100)) {
      case 0:
        if (!job) job = CheckpointJob{table->freeze(), meta_at(++index), 1};
        break;
      case 1:
        if (job) {
          ASSERT_TRUE(store->write(*job).has_value());
          ASSERT_TRUE(table->checkpoint_done().has_value());
          job.reset();
        }
        break;
      case 2:
        if (random.chance(1, 20)) {
          table->clear();
          model.clear();
        }
        break;
      default:
        if (random.chance(1, 3)) {
          erase(key);
          model.erase(key);
        } else {
          const Bytes value = "value" + std::to_string(step);
          put(key, value);
          model[key] = value;
        }
    }
    const auto found = model.find(key);
    ASSERT_EQ(get(key), found == model.end() ? "(none)" : found->second) << step;
    if (step % 500 == 0) {
      ASSERT_EQ(contents_of(*table), model) << step;
    }
  }
  EXPECT_EQ(contents_of(*table), model);
}

}  // namespace
}  // namespace kvcluster::storage::testing
