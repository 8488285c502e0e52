// Runs every direct write against the cost bound of fuzz/entry_cost.hpp.
#include "fuzz/entry_cost.hpp"

#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <sstream>

#include "base/random.hpp"
#include "effort.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/commands/queue/redelivery.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::fuzz {
namespace {

Words generate(const kv::Command& command, Random& random) {
  std::array<std::uint8_t, 64> choices{};
  for (std::uint8_t& choice : choices) choice = static_cast<std::uint8_t>(random.next());
  FuzzInput input(choices.data(), choices.size());
  return EntryCost::generate(command, input);
}

class EntryCostTest : public testing::Test {
 protected:
  [[nodiscard]] virtual bool covers(kv::Operation /*operation*/) const { return true; }

  void check(BytesView request, const std::string& name, std::size_t commands = 1) {
    EntryCost cost(is_late);
    if (const auto violation = cost.check(request, commands))
      ADD_FAILURE() << name << ": " << *violation;
    succeeded.merge(cost.succeeded);
  }

  // Checks a command alone, in a transaction, and as a repeated and a new command of a session.
  void check_all_forms(const Words& words) {
    const Bytes encoded = EntryCost::encode(words);
    if (encoded.empty() || kv::needs_dry_run(encoded) || !seen.insert(encoded).second) return;
    if (!covers(kv::summarize_request(encoded).operation)) return;
    const std::string name = fmt::format("{}", fmt::join(words, " "));
    check(encoded, name);

    Bytes transaction;
    ASSERT_TRUE(kv::encode_transaction({}, std::vector<Bytes>(3, encoded), {}, transaction));
    check(transaction, "MULTI " + name, 3);
    for (const char* sequence : {"1", "2"}) {
      Words once = {"KV.ONCE", "m", sequence};
      once.insert(once.end(), words.begin(), words.end());
      check(EntryCost::encode(once), fmt::format("KV.ONCE m {} {}", sequence, name));
    }
  }

  bool is_late = false;
  std::set<Bytes> seen;
  std::set<kv::Operation> succeeded;
};

constexpr int kShards = 3;

// Divides the operations among kShards tests.
class EntryCostShard : public EntryCostTest, public testing::WithParamInterface<int> {
 protected:
  [[nodiscard]] bool covers(kv::Operation operation) const override {
    return static_cast<int>(operation) % kShards == GetParam();
  }
};

TEST_P(EntryCostShard, EveryDirectWriteIsBounded) {
  const std::size_t variants = sized(12, 60);
  Random random(1);
  for (const kv::DataCommand* command : kv::data_commands()) {
    const std::size_t before = seen.size();
    for (int attempt = 0; attempt < 1000 && seen.size() < before + variants; ++attempt) {
      check_all_forms(generate(*command, random));
    }
  }

  // The syntax of these commands is too general to generate useful arguments.
  for (const char* line : {"XGROUP SETID stream g 0",
                           "XGROUP CREATE stream new $",
                           "XGROUP CREATE stream g 0",
                           "XGROUP DESTROY stream g",
                           "XGROUP DESTROY stream many",
                           "XGROUP CREATECONSUMER stream many new",
                           "XGROUP SETID stream many $",
                           "XACK stream many 1-1",
                           "XGROUP CREATECONSUMER stream g m",
                           "XGROUP CREATECONSUMER stream g new",
                           "XACK stream g 1-1",
                           "XDEL stream 1-1",
                           "XDELEX stream IDS 1 1-1",
                           "XDELEX stream DELREF IDS 1 1-1",
                           "XACKDEL stream many IDS 1 1-1",
                           "XACKDEL stream g ACKED IDS 1 1-1",
                           "XTRIM stream MAXLEN 0 DELREF",
                           "XADD stream ACKED MAXLEN 10 * f v",
                           "XSETID stream 5-0",
                           "XADD stream MAXLEN 10 * f v",
                           "XADD stream MINID 1-2 * f v",
                           "SCRIPT FLUSH",
                           "FUNCTION FLUSH",
                           "KV.IMPORT FINISH",
                           "HINCRBY hash new 1",
                           "HINCRBYFLOAT hash m 1",
                           "INCRBYFLOAT number 1",
                           "INCR number",
                           "RPOPLPUSH list list"}) {
    std::istringstream in(line);
    check_all_forms({std::istream_iterator<Bytes>(in), {}});
  }
  check_all_forms({"KV.IMPORT", "BEGIN", "", "start", "REPLACE"});

  std::array<Bytes, 7> internal;
  kv::encode_acl_setuser("user", {}, internal[0]);
  kv::encode_acl_deluser(std::array<BytesView, 1>{"user"}, internal[1]);
  internal[2] = kv::encode_settings(std::array<BytesView, 2>{"session-timeout", "60"}).value();
  kv::encode_settlement(NodeId(1), std::array{kv::SettledPop{Index(1)}}, internal[3]);
  kv::encode({.operation = kv::Operation::kSetWallOffset}, internal[4]);
  const kv::TableKey list(kv::Partition{0}, "list");
  kv::encode({.operation = kv::Operation::kEvict, .numbers = {INT64_MAX}, .args = {list.view()}},
             internal[5]);
  kv::encode_proxy_fence(Bytes(kv::kProxyIdBytes, 'p'), 1, internal[6]);
  for (const Bytes& request : internal) check(request, "an internal write");

  for (std::uint8_t number = 0; kv::Operation{number} <= kv::Operation::kMax; ++number) {
    const kv::OperationSpec* const spec = kv::find_operation(kv::Operation{number});
    if (spec == nullptr || spec->write_path == kv::evaluated || !covers(spec->code)) continue;
    EXPECT_TRUE(succeeded.contains(spec->code)) << "operation " << int{number} << " never ran";
  }
}

INSTANTIATE_TEST_SUITE_P(All, EntryCostShard, testing::Range(0, kShards));

TEST_F(EntryCostTest, ExpiredFieldsAreNotScanned) {
  is_late = true;
  const std::uint64_t attempts = sized(10, 30);
  Random random(2);
  for (const kv::DataCommand* command : kv::data_commands()) {
    for (std::uint64_t attempt = 0; attempt < attempts && command->group == "hash"; ++attempt) {
      Words words = generate(*command, random);
      words[1] = "expiring";
      check_all_forms(words);
    }
  }
  EXPECT_TRUE(succeeded.contains(kv::find_data_command("hexpire")->operation));
}

}  // namespace
}  // namespace kvcluster::fuzz
