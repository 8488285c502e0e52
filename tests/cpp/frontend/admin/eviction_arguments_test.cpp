#include "frontend/admin/eviction_arguments.hpp"

#include <gmock/gmock.h>

#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// The cluster has stored the settings of a cache.
class GivenArguments : public ClientsTest {
 protected:
  GivenArguments() {
    EXPECT_EQ(call("CONFIG SET maxmemory 5000 maxmemory-policy allkeys-lru eviction-databases 0,1"),
              "OK");
  }

  void restart(std::vector<std::string> given, std::size_t members = 1) {
    options.given_settings = std::move(given);
    view.node_status.members.resize(members);
    replace_node();
    run();
  }
  [[nodiscard]] BytesView stored(BytesView name) const {
    return kv::setting_text(state.keyspace(), name);
  }
};

TEST_F(GivenArguments, EndTheStoredValueAtEveryStart) {
  for (int start = 0; start < 2; ++start) {
    restart({"maxmemory-policy"});
    EXPECT_EQ(stored("maxmemory-policy"), "");
    EXPECT_EQ(call("CONFIG SET maxmemory-policy allkeys-lru"), "OK");
    advance(std::chrono::seconds(1));
    EXPECT_EQ(stored("maxmemory-policy"), "allkeys-lru");
  }
  EXPECT_EQ(stored("max-data-bytes"), "5000") << "a default ends nothing";
}

TEST_F(GivenArguments, KeepAValueThatEvictsNoMore) {
  options.max_data_bytes = 4000;
  options.maxmemory_policy = "allkeys-lfu";
  restart({"max-data-bytes", "maxmemory-policy"});
  EXPECT_EQ(stored("max-data-bytes"), "5000");
  EXPECT_EQ(stored("maxmemory-policy"), "allkeys-lru");
  EXPECT_TRUE(clients.parts().bounds.empty());
}

TEST_F(GivenArguments, BoundAValueThatEvictsOtherKeys) {
  options.eviction_databases = "1,2";
  restart({"eviction-databases"});
  EXPECT_EQ(stored("eviction-databases"), "0,1");
  EXPECT_TRUE(clients.is_bound("eviction-databases"));
}

TEST_F(GivenArguments, BoundTheValueUntilAMajorityAgrees) {
  restart({"maxmemory-policy"}, 3);
  EXPECT_EQ(stored("maxmemory-policy"), "allkeys-lru");
  EXPECT_TRUE(clients.is_bound("maxmemory-policy"));
  view.node_status.members.resize(1);
  advance(std::chrono::seconds(1));
  EXPECT_EQ(stored("maxmemory-policy"), "");
}

TEST_F(GivenArguments, YieldToALaterValueFromAnotherMember) {
  restart({"maxmemory-policy"}, 3);
  state.store_setting("maxmemory-policy", "volatile-lru");
  view.node_status.members.resize(1);
  advance(std::chrono::seconds(1));
  EXPECT_EQ(stored("maxmemory-policy"), "volatile-lru");
  EXPECT_FALSE(clients.is_bound("maxmemory-policy"));
}

TEST_F(GivenArguments, BackupRecordsTheValuesThatEvictLeast) {
  options.max_data_bytes = 4000;
  options.maxmemory_policy = "volatile-lru";
  options.password = "secret";
  const SettingValues peer = {
      {"max-data-bytes", "9000"}, {"maxmemory-policy", "allkeys-lru"}, {"eviction-databases", "1"}};
  EXPECT_EQ(settings_for_backup(options, {peer}),
            "maxmemory-policy=volatile-lru\neviction-databases=1\nmax-data-bytes=9000\n"
            "password=yes\n");
}

}  // namespace
}  // namespace kvcluster::frontend
