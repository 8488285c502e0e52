// A read with a PastTag gets the reply that it would have got just before that write, or an error.
#include <algorithm>
#include <set>

#include "kv/command_samples.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/paged_checkpoint.hpp"
#include "kv/read_samples.hpp"
#include "kv/state/old_versions.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::kv {
namespace {

struct PastMachine : Machine {
  struct Read {
    std::string line;
    Bytes request;
    std::string reply;
  };

  // Runs the command if it is a read, and remembers its reply.
  void remember(const std::string& line) {
    Bytes request;
    const auto info = encode_words(expand_members(line), request);
    if (!info || info->is_write || line.starts_with("kv.hash")) return;
    const Reply reply = state.try_read(request, {.expired_by = clock_ms}, {}, &scripts).value();
    reads.push_back({line, request, reply_string(reply)});
  }
  void remember_every_read() {
    for (const DataCommand* command : data_commands()) {
      for (const char* arguments : kReadArguments) remember(Bytes(command->name) + " " + arguments);
    }
  }
  void fence() {
    Bytes request;
    encode_proxy_fence(proxy, 1, request);
    apply_request(request);
  }
  // Applies a write of a proxy, and returns its index.
  Index write(const std::string& line) {
    Bytes request;
    encode(StreamTag{proxy, 1, 1, index()}, request);
    EXPECT_TRUE(encode_words(expand_members(line), request));
    run_encoded(request, /*is_write=*/true);
    EXPECT_FALSE(state.is_fenced(state.applied()));
    return state.applied();
  }
  std::string read_before(Index write, BytesView request) {
    Bytes tagged;
    encode(PastTag{write}, tagged);
    return reply_string(state.read(tagged.append(request), clock_ms, limits, &scripts));
  }
  std::string run_before(Index write, const std::string& line) {
    return read_before(write, encode_all({split_command(line)})[0]);
  }
  static bool is_lost(const std::string& reply) {
    return reply.starts_with("-ERR the reply to this read was lost");
  }

  const Bytes proxy = Bytes(kProxyIdBytes, 'p');
  std::vector<Read> reads;
};

Bytes name_of(const PastMachine::Read& read) { return split_command(read.line).front(); }

void create_value(PastMachine& machine, const Words& value) {
  machine.fence();
  machine.run({"FUNCTION", "LOAD", kExistsLibrary});
  for (const std::string& line : value) machine.run_line(line);
  machine.clock_ms += 10;
  machine.remember_every_read();
  // Its result is random if the hash has two fields.
  if (value.front() == "HSET k 0 0 1 1")
    std::erase_if(machine.reads, [](const auto& read) { return name_of(read) == "hrandfield"; });
}

TEST(PastRead, EveryReadIsExactAfterEveryWriteAndAnExpiry) {
  std::set<Bytes> untested;
  for (const DataCommand* command : data_commands()) {
    if (command->has(Command::kReadonly)) untested.emplace(command->name);
  }
  for (const Words& value : kExpiringValues) {
    PastMachine machine;
    create_value(machine, value);
    const Index write = machine.write("PEXPIRE k 50");
    const auto check = [&] {
      for (const auto& read : machine.reads) {
        ASSERT_EQ(machine.read_before(write, read.request), read.reply) << read.line;
        if (reply_string(machine.run_encoded(read.request, false)) != read.reply)
          untested.erase(name_of(read));
      }
    };
    machine.advance_time(1000);
    check();
    Bytes offset;
    StateMachine::encode_wall_offset_entry(machine.clock_ms, 5000, offset);
    machine.apply(offset);
    for (const Sample& sample : samples()) machine.run_line(sample.command);
    check();
  }
  // KV.HASH describes one node. EVALSHA_RO runs like EVAL_RO.
  EXPECT_EQ(untested, (std::set<Bytes>{"evalsha_ro", "kv.hash"}));
}

TEST(PastRead, WithoutOldVersionsEveryReadIsExactOrAnError) {
  for (const Words& value : kExpiringValues) {
    for (const char* line : {"SET other v", "PERSIST k", "DEL k", "SWAPDB 0 1", "FLUSHALL",
                             "XGROUP DESTROY k 0", "FUNCTION FLUSH"}) {
      PastMachine machine;
      machine.state.set_old_version_bytes(0);
      create_value(machine, value);
      const Index write = machine.write("SET written v");
      machine.run_line(line);
      for (const WallMillis pause : {0U, 1000U}) {
        machine.advance_time(pause);
        for (const auto& read : machine.reads) {
          const std::string reply = machine.read_before(write, read.request);
          ASSERT_TRUE(reply == read.reply || PastMachine::is_lost(reply))
              << read.line << " after " << value.front() << " and " << line << ": " << reply;
        }
      }
    }
  }
}

TEST(PastRead, LargeCollectionsAreExactBeforeEachWrite) {
  const Checkpoint checkpoint;
  PastMachine machine;
  machine.table = checkpoint.table;
  ASSERT_TRUE(machine.state.restore(checkpoint.meta));
  machine.fence();
  std::vector<std::pair<Index, std::vector<PastMachine::Read>>> history;
  for (const std::string line : kPagedCommands) {
    Bytes request;
    if (!encode_words(expand_members(line), request).value().is_write) continue;
    for (const char* read : {"LRANGE list 0 -1", "SMEMBERS set", "HGETALL hash", "DUMP zset",
                             "XINFO STREAM stream FULL", "BITCOUNT bits", "KEYS *", "DBSIZE"})
      machine.remember(read);
    history.emplace_back(machine.write(line), std::exchange(machine.reads, {}));
    machine.clock_ms += 7;
  }
  std::ranges::rotate(history, history.begin() + std::ssize(history) / 2);
  for (const auto& [write, reads] : history) {
    for (const auto& read : reads)
      ASSERT_TRUE(machine.read_before(write, read.request) == read.reply) << read.line;
  }
}

TEST(PastRead, MemoryIsBoundedAndTheOldestVersionsGoFirst) {
  constexpr std::size_t kMaxBytes = 20'000;
  PastMachine machine;
  machine.state.set_old_version_bytes(kMaxBytes);
  machine.fence();
  machine.run_line("MSET k 0 constant c");
  std::vector<Index> writes;
  for (std::size_t i = 0; i < 2000; ++i) {
    writes.push_back(machine.write("INCR k"));
    ASSERT_LE(machine.state.old_versions().bytes(), kMaxBytes);
    const std::size_t earlier = i - (i * i) % std::min<std::size_t>(i + 1, 600);
    const std::string reply = machine.run_before(writes[earlier], "GET k");
    ASSERT_TRUE(reply == fmt::format("\"{}\"", earlier) ||
                (i - earlier > 200 && PastMachine::is_lost(reply)))
        << i << " " << earlier << " " << reply;
  }
  EXPECT_TRUE(PastMachine::is_lost(machine.run_before(writes[0], "GET k")));
  EXPECT_EQ(machine.run_before(writes[0], "GET constant"), "\"c\"");
}

TEST(PastRead, VersionsAreKeptOnlyWhileTheyIncludeAWriteOfAProxy) {
  PastMachine machine;
  machine.state.set_old_version_bytes(2000);
  machine.fence();
  machine.run_line("INCR k");
  EXPECT_EQ(machine.state.old_versions().bytes(), 0U);
  machine.write("INCR k");
  EXPECT_GT(machine.state.old_versions().bytes(), 0U);
  for (int i = 0; i < 100; ++i) machine.run_line("INCR k");
  EXPECT_EQ(machine.state.old_versions().bytes(), 0U);
  const Index write = machine.write("SET new v");
  machine.run_line("INCR k");
  EXPECT_EQ(machine.run_before(write, "MGET k new"), "[\"102\" nil]");
  EXPECT_EQ(machine.run_before(write, "DBSIZE"), "1");
}

TEST(PastRead, SnapshotAndLargeFlushEndTheOldVersions) {
  PastMachine machine;
  machine.fence();
  machine.run_line("SET k 1");
  Index write = machine.write("INCR k");
  Bytes meta;
  machine.state.encode_meta(meta);
  ASSERT_TRUE(machine.state.restore(meta));
  EXPECT_TRUE(PastMachine::is_lost(machine.run_before(write, "GET k")));

  Words many = {"MSET"};
  for (std::size_t i = 0; i < 2 * Keyspace::kSmallFlushRecords; ++i)
    many.push_back(std::to_string(i));
  machine.run(many);
  write = machine.write("FLUSHALL");
  EXPECT_TRUE(PastMachine::is_lost(machine.run_before(write, "GET k")));
}

TEST(PastRead, RandomReadsDifferFromEachOther) {
  PastMachine machine;
  machine.fence();
  machine.run_line("SADD k a b");
  const Index write = machine.write("DEL k");
  std::set<std::string> members;
  for (int i = 0; i < 40; ++i) members.insert(machine.run_before(write, "SRANDMEMBER k"));
  EXPECT_EQ(members, (std::set<std::string>{"\"a\"", "\"b\""}));
}

TEST(PastRead, TagIsRefusedFromAPeer) {
  Bytes request;
  encode(PastTag{Index(2)}, request);
  ASSERT_TRUE(encode_words({"SET", "k", "v"}, request));
  EXPECT_FALSE(inspect_request(request));
}

}  // namespace
}  // namespace kvcluster::kv
