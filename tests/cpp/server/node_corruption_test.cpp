// Tests for disk corruption. A node must detect it, must not serve or vote based on corrupt data,
// and must repair itself from its peers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "server/node_cluster.hpp"
#include "storage/store.hpp"
#include "storage/wal/wal_format.hpp"

namespace kvcluster::server {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class NodeCorruption : public testing::NodeClusterTest {
 protected:
  [[nodiscard]] std::string first_segment(std::uint64_t id) const {
    std::string first;
    for (const auto& file : std::filesystem::directory_iterator(directory(id) + "/wal")) {
      const std::string name = file.path().string();
      if (name.find("/segment-") == std::string::npos) continue;
      if (first.empty() || name < first) first = name;
    }
    return first;
  }

  static void flip_bit(const std::string& path, std::uint64_t offset) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(static_cast<std::streamoff>(offset));
    const int byte = file.get();
    ASSERT_NE(byte, EOF) << path;
    file.seekp(static_cast<std::streamoff>(offset));
    file.put(static_cast<char>(byte ^ 4));
  }

  // Returns the offsets of all records in the first WAL segment of a stopped node.
  [[nodiscard]] std::vector<std::size_t> record_offsets(std::uint64_t id) const {
    const std::string name = first_segment(id);
    const std::uint64_t sequence = std::stoull(name.substr(name.rfind('-') + 1));
    std::ifstream file(name, std::ios::binary);
    const Bytes raw{std::istreambuf_iterator<char>(file), {}};
    std::vector<std::size_t> offsets;
    std::size_t offset = storage::kSegmentHeaderBytes;
    std::uint32_t chain = storage::chain_start(sequence);
    while (const auto record = storage::parse_record(raw, offset, sequence, chain)) {
      offsets.push_back(offset);
      offset += record->size;
      chain = record->checksum;
    }
    return offsets;
  }

  // Appends `count` unreplicated entries of the last term to the log of a stopped node.
  void append_to_log(std::uint64_t id, std::uint64_t count) const {
    storage::StoreOptions options;
    options.path = directory(id);
    options.node = NodeId(id);
    options.wal.segment_bytes = 4U << 20U;
    auto opened = storage::Store::open(options);
    ASSERT_TRUE(opened.has_value()) << opened.error().message();
    storage::Wal& wal = opened->store->wal();
    raft::PersistBatch batch;
    for (std::uint64_t i = 1; i <= count; ++i) {
      batch.entries.push_back(
          {wal.last().term, wal.last().index.plus(i), raft::EntryKind::kNoop, {}});
    }
    ASSERT_TRUE(wal.append(batch).has_value());
    ASSERT_TRUE(wal.sync().has_value());
  }

  // Expects the node to log corruption in `file` and to finish its repair.
  void expect_repaired(std::uint64_t id, const std::string& file, std::uint64_t keys) {
    ASSERT_TRUE(eventually([&] {
      return status(id).phase == node::Phase::kServing && converged(keys);
    })) << status(id).core.applied.value();
    EXPECT_TRUE(eventually_logs(id, "the state matches the majority's again"));
    EXPECT_THAT(read_log(id), AllOf(HasSubstr("corruption detected: "), HasSubstr(file)));
    EXPECT_FALSE(std::filesystem::exists(directory(id) + "/REPAIR"));
    std::filesystem::remove(log_file(id));
  }
};

TEST_F(NodeCorruption, RepairsWalAtAnyOffset) {
  start_all();
  write(leader(), "key", 30);
  const std::uint64_t victim = follower();
  ASSERT_TRUE(eventually([&] { return converged(30); }));
  stop(victim);
  // Corrupt the header first, then records from the start to the middle of the segment. Each trial
  // uses the log that the previous repair wrote.
  for (int trial = 0; trial < 6; ++trial) {
    SCOPED_TRACE(trial);
    const std::vector<std::size_t> offsets = record_offsets(victim);
    ASSERT_GT(offsets.size(), 10U);
    const std::size_t record_index = offsets.size() / 2 * static_cast<std::size_t>(trial) / 6;
    flip_bit(first_segment(victim), trial == 0 ? 20 : offsets[record_index] + 5);
    start(victim);
    ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "wal/segment-", 30));
    stop(victim);
  }
}

TEST_F(NodeCorruption, RepairsGenesisFromConfiguredPeers) {
  start_all();
  // A follower that lags behind would log the writes in fewer records.
  for (std::uint64_t keys = 1; keys <= 30; ++keys) {
    write(leader(), "key" + std::to_string(keys), 1);
    ASSERT_TRUE(eventually([&] { return converged(keys); }));
  }
  const std::uint64_t victim = follower();
  stop(victim);
  // Corrupt the second to fifth records, which include the genesis entry.
  const std::vector<std::size_t> offsets = record_offsets(victim);
  ASSERT_GT(offsets.size(), 40U);
  for (std::size_t i = 1; i < 5; ++i) flip_bit(first_segment(victim), offsets[i] + 10);
  start(victim);
  ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "wal/segment-", 30));
  // The repaired node is a voter again, so the cluster survives the loss of another node.
  const std::uint64_t other = leader() == victim ? follower() : leader();
  kill(other);
  write(leader(), "more", 10);
  EXPECT_TRUE(eventually([&] { return converged(40); }));
}

// The old leader's last entries were never replicated, so no peer has as long a log. A newer term
// supersedes them.
TEST_F(NodeCorruption, RepairsLeaderWithUnreplicatedEntriesWhileIdle) {
  start_all();
  const std::uint64_t victim = leader();
  write(victim, "key", 30);
  kill(victim);
  append_to_log(victim, 100);
  flip_bit(first_segment(victim), record_offsets(victim)[10] + 5);
  ASSERT_NE(leader(), victim);
  start(victim);
  ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "wal/segment-", 30));
}

TEST_F(NodeCorruption, RepairsCurrentFile) {
  start_all();
  write(leader(), "key", 30);
  const std::uint64_t victim = follower();
  ASSERT_TRUE(eventually([&] { return converged(30); }));
  kill(victim);
  flip_bit(directory(victim) + "/CURRENT", 11);
  start(victim);
  ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "CURRENT", 30));
  kill(victim);
  start(victim);
  EXPECT_TRUE(eventually([&] { return converged(30); })) << "the repair should be durable";
}

// Uses a small memtable, so that writes reach a checkpoint quickly.
class NodeCheckpointCorruption : public NodeCorruption {
 protected:
  NodeCheckpointCorruption() {
    configure = [](settings::NodeOptions& options) {
      options.memtable_bytes = kMemtableBytes;
      options.retained_log_bytes = 4U << 10U;
    };
  }

  // Writes 200 keys to flush all earlier writes from the memtable to the checkpoint. On return, no
  // checkpoint is running or due, so the file is stable.
  void flush_to_checkpoint(std::uint64_t id) {
    for (const char* prefix : {"more", "yet more"}) {
      const Index before = status(id).core.commit_index;
      write(id, prefix, 100, Bytes(60, 'v'));
      ASSERT_TRUE(eventually([&] {
        const frontend::StorageStatus storage = status(id).storage;
        return storage.checkpoint_index > before && storage.memtable_bytes < kMemtableBytes;
      }));
    }
  }

  static constexpr std::uint64_t kMemtableBytes = 4U << 10U;

  [[nodiscard]] std::string checkpoint_file(std::uint64_t id) const {
    for (const auto& file : std::filesystem::directory_iterator(directory(id))) {
      const std::string name = file.path().string();
      if (name.find("/checkpoint-") != std::string::npos) return name + "/data.mdb";
    }
    return {};
  }

  [[nodiscard]] Bytes read_checkpoint_file(std::uint64_t id) const {
    std::ifstream file(checkpoint_file(id), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }

  // Corrupts every copy of kSentinel in the file, including stale copy-on-write pages. Returns
  // their offsets.
  std::vector<std::size_t> corrupt_sentinel(std::uint64_t id) const {
    const Bytes contents = read_checkpoint_file(id);
    std::vector<std::size_t> copies;
    for (auto offset = contents.find(kSentinel); offset != Bytes::npos;
         offset = contents.find(kSentinel, offset + 1)) {
      flip_bit(checkpoint_file(id), copies.emplace_back(offset));
    }
    EXPECT_FALSE(copies.empty());
    return copies;
  }
  static constexpr const char* kSentinel = "the value in question";
};

TEST_F(NodeCheckpointCorruption, CorruptPageIsRepairedOrUnused) {
  start_all();
  write(leader(), "key", 300, Bytes(60, 'v'));
  const std::uint64_t victim = follower();
  ASSERT_TRUE(eventually([&] { return status(victim).storage.checkpoint_index > Index(200); }));
  stop(victim);
  int repaired = 0;
  for (std::size_t page = 0; page < read_checkpoint_file(victim).size() / 4096;
       page += 1 + page / 4) {
    SCOPED_TRACE("page " + std::to_string(page));
    flip_bit(checkpoint_file(victim), page * 4096 + 18);
    start(victim);
    ASSERT_TRUE(eventually(
        [&] { return status(victim).phase == node::Phase::kServing && converged(300); }));
    stop(victim);  // flushes the log
    if (read_log(victim).find("corruption detected: checkpoint-") != std::string::npos) ++repaired;
    std::filesystem::remove(log_file(victim));
  }
  EXPECT_GT(repaired, 2);
}

TEST_F(NodeCheckpointCorruption, LeaderNeverServesCorruptRecord) {
  start_all();
  const std::uint64_t victim = leader();
  {
    testing::RespClient client(port(victim));
    ASSERT_EQ(client.text({"SET", "sentinel", kSentinel}), "OK");
  }
  ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(victim));
  corrupt_sentinel(victim);
  testing::RespClient client(port(victim));
  EXPECT_EQ(client.text({"GET", "sentinel"}), "(closed)");
  EXPECT_TRUE(eventually_logs(victim, "the state matches the majority's again"));
  EXPECT_THAT(read_log(victim),
              HasSubstr("corruption detected: " + directory(victim) + "/checkpoint-"));
  EXPECT_TRUE(eventually([&] { return converged(201); }));
  testing::RespClient new_client(port(leader()));
  EXPECT_EQ(new_client.text({"GET", "sentinel"}), kSentinel);
}

// The frontend reads the key of a blocking command itself, before the node's iteration. A script
// must not be able to catch the failure and then write.
TEST_F(NodeCheckpointCorruption, EveryKindOfReaderTriggersRepair) {
  start_all();
  ASSERT_EQ(testing::RespClient(port(leader())).text({"RPUSH", "list", kSentinel}), "1");
  const auto expect_repair_after = [&](const auto& send) {
    const std::uint64_t victim = leader();
    ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(victim));
    corrupt_sentinel(victim);
    testing::RespClient client(port(victim));
    EXPECT_EQ(send(client), "(closed)");
    ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "/checkpoint-", 201));
  };
  expect_repair_after([](auto& client) { return client.text({"BLPOP", "list", "0"}); });
  expect_repair_after([](auto& client) {
    return client.text(
        {"EVAL", "pcall(redis.call, 'LPOP', 'list') redis.call('SET', 'x', 1)", "0"});
  });
  EXPECT_EQ(testing::RespClient(port(leader())).text({"LINDEX", "list", "0"}), kSentinel);
}

TEST_F(NodeCheckpointCorruption, WriteToCorruptCollectionTriggersRepair) {
  start_all();
  testing::RespClient client(port(leader()));
  const std::uint64_t victim = follower();
  for (int i = 0; i < 50; ++i) {
    ASSERT_EQ(client.text({"HSET", "hash", std::to_string(i), Bytes(100, 'v')}), "1");
  }
  ASSERT_EQ(client.text({"HSET", "hash", "sentinel", kSentinel}), "1");
  ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(victim));
  corrupt_sentinel(victim);
  ASSERT_EQ(client.text({"HSETNX", "hash", "sentinel", "another value"}), "0");
  ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "/checkpoint-", 201));
  testing::RespClient local(port(victim));
  ASSERT_EQ(local.text({"READONLY"}), "OK");
  EXPECT_EQ(local.text({"HGET", "hash", "sentinel"}), kSentinel);
}

TEST_F(NodeCheckpointCorruption, ScrubTriggersRepair) {
  configure = [base = configure](settings::NodeOptions& options) {
    base(options);
    options.scrub_interval = std::chrono::seconds(1);
  };
  start_all();
  const std::uint64_t victim = leader();
  ASSERT_EQ(testing::RespClient(port(victim)).text({"SET", "sentinel", kSentinel}), "OK");
  ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(victim));
  const std::uint64_t passes = status(victim).storage.scrubs;
  ASSERT_TRUE(eventually([&] { return status(victim).storage.scrubs > passes; }));
  corrupt_sentinel(victim);
  ASSERT_NO_FATAL_FAILURE(expect_repaired(victim, "/checkpoint-", 201));
  testing::RespClient local(port(victim));
  ASSERT_EQ(local.text({"READONLY"}), "OK");
  EXPECT_EQ(local.text({"GET", "sentinel"}), kSentinel);
}

// No client reads the record. Only expiration accesses it.
TEST_F(NodeCheckpointCorruption, ExpirationTriggersRepair) {
  start_all();
  const std::uint64_t victim = leader();
  {
    testing::RespClient client(port(victim));
    ASSERT_EQ(client.text({"SET", "sentinel", kSentinel, "PX", "60000"}), "OK");
  }
  ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(victim));
  corrupt_sentinel(victim);
  net::IdleClock::skip(std::chrono::seconds(60));
  EXPECT_TRUE(eventually_logs(victim, "the state matches the majority's again"));
  EXPECT_TRUE(eventually([&] { return converged(200); }));
}

// There is no peer to repair from, so the node keeps its files for manual recovery.
TEST_F(NodeCheckpointCorruption, SingleNodeStopsAndKeepsFiles) {
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  write(1, "key", 100, Bytes(60, 'v'));
  {
    testing::RespClient client(port(1));
    ASSERT_EQ(client.text({"SET", "sentinel", kSentinel}), "OK");
  }
  ASSERT_NO_FATAL_FAILURE(flush_to_checkpoint(1));
  const std::string path = checkpoint_file(1);
  const std::vector<std::size_t> copies = corrupt_sentinel(1);
  testing::RespClient client(port(1));
  EXPECT_EQ(client.text({"GET", "sentinel"}), "(closed)");
  ASSERT_TRUE(nodes.at(1)->wait_for(kTimeout));
  ASSERT_TRUE(nodes.at(1)->failed().has_value());
  EXPECT_EQ(nodes.at(1)->failed()->code, ErrorCode::kCorruption);
  EXPECT_THAT(nodes.at(1)->failed()->context, AllOf(HasSubstr("data.mdb"), HasSubstr("no peer")));
  nodes.erase(1);
  EXPECT_FALSE(std::filesystem::exists(directory(1) + "/REPAIR"));

  for (const std::size_t offset : copies) flip_bit(path, offset);
  start(1, 1);
  EXPECT_TRUE(eventually([&] { return converged(301); }))
      << "the node should recover once the file is restored";
}

TEST_F(NodeCorruption, AllWalsCorruptReportsFileAndOffset) {
  start_all();
  write(leader(), "key", 30);
  ASSERT_TRUE(eventually([&] { return converged(30); }));
  for (std::uint64_t id = 1; id <= 3; ++id) stop(id);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    const std::vector<std::size_t> offsets = record_offsets(id);
    flip_bit(first_segment(id), offsets[offsets.size() / 2] + 9);
  }
  for (std::uint64_t id = 1; id <= 3; ++id) start(id);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    testing::RespClient client(port(id));
    EXPECT_TRUE(eventually([&] {
      return client.text({"KV.WHY"}).find("cannot be repaired") != std::string::npos;
    })) << client.text({"KV.WHY"});
    EXPECT_THAT(client.text({"KV.WHY"}),
                AllOf(HasSubstr("wal/segment-0000000001, offset "), HasSubstr("Restore")));
    EXPECT_THAT(client.text({"GET", "key1"}), HasSubstr("LOADING"));
    EXPECT_EQ(status(id).core.leader, kNoNode);
    EXPECT_TRUE(eventually_logs(id, "cannot be repaired"));
  }
}

}  // namespace
}  // namespace kvcluster::server
