// Golden encodings of all commands. They must never change, because existing logs contain them and
// other versions send them. Add each new command to command_samples.hpp.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "kv/command_samples.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

std::string hex(BytesView bytes) {
  std::string text;
  for (const char byte : bytes) text += fmt::format("{:02x}", static_cast<std::uint8_t>(byte));
  return text;
}

TEST(RequestEncoding, CommandsAreStable) {
  for (const Sample& sample : samples()) {
    Bytes encoded;
    const Limits limits;
    ASSERT_TRUE(encode_words(split_command(sample.command), encoded, limits)) << sample.command;
    EXPECT_EQ(hex(encoded), sample.hex) << sample.command;
    EXPECT_TRUE(inspect_request(encoded)) << sample.command;
  }
}

TEST(RequestEncoding, StreamCommandsAreStable) {
  const std::vector<Sample> streams = {
      {"XADD k * f v", "680004016b012a01660176"},
      {"XINFO CONSUMERS k g", "aa0002016b0167"},
      {"XINFO GROUPS k", "a90001016b"},
      {"XINFO STREAM k FULL", "a8001401016b"},
      {"XREAD COUNT 2 STREAMS k 1-2", "a7000402016b03312d32"},
      {"XREVRANGE k + - COUNT 2", "a6020403016b012d012b"},
      {"XTRIM k MINID 5", "690003016b054d494e49440135"},
  };
  for (const Sample& sample : streams) {
    Bytes encoded;
    ASSERT_TRUE(encode_words(split_command(sample.command), encoded)) << sample.command;
    EXPECT_EQ(hex(encoded), sample.hex) << sample.command;
    EXPECT_TRUE(inspect_request(encoded)) << sample.command;
  }
}

TEST(RequestEncoding, SamplesCoverAllCommands) {
  for (const DataCommand* command : data_commands()) {
    const bool found = std::ranges::any_of(samples(), [&](const Sample& sample) {
      std::string name = split_command(sample.command).front();
      std::ranges::transform(name, name.begin(), [](unsigned char c) { return std::tolower(c); });
      return name == command->name;
    });
    EXPECT_TRUE(found) << command->name;
  }
}

TEST(RequestEncoding, InternalRequestsAreStable) {
  const std::vector<BytesView> keys = {"k", "l"};
  Bytes revisions;
  encode_revisions(keys, revisions);
  EXPECT_EQ(hex(revisions), "0e0002016b016c");

  const std::vector<BytesView> xread = {"XREAD", "BLOCK", "5", "STREAMS", "k", "$"};
  Bytes blocking;
  ASSERT_TRUE(encode_blocking_request(xread, {}, blocking));
  EXPECT_EQ(hex(blocking), "a701feffffffffffffffff0102016b0124");
  const std::vector<std::uint64_t> positions = {5, 0};
  Bytes resumed;
  ASSERT_TRUE(encode_resumed_read(blocking, positions, resumed));
  EXPECT_EQ(hex(resumed), "a702feffffffffffffffff0102016b03352d30");
}

TEST(RequestEncoding, TransactionIsStable) {
  const std::vector<Watched> watched = {{"w", 300, 0, 7}};
  const std::vector<Bytes> commands = Machine::encode_all({{"GET", "k"}});
  Bytes transaction;
  ASSERT_TRUE(encode_transaction(watched, commands, {}, transaction));
  EXPECT_EQ(hex(transaction), "41010177ac02070105010001016b");
}

}  // namespace
}  // namespace kvcluster::kv
