#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

TEST(StringCommands, GetMissingKey) { EXPECT_EQ(Machine().run({"GET", "a"}), "nil"); }

TEST(StringCommands, SetAndGet) {
  Machine machine;
  EXPECT_EQ(machine.run({"SET", "a", "value"}), "+OK");
  EXPECT_EQ(machine.run({"get", "a"}), "\"value\"");
}

TEST(StringCommands, BinarySafeValues) {
  Machine machine;
  const std::string bytes("\0\r\n\xff*", 5);
  EXPECT_EQ(machine.run({"SET", "a", bytes}), "+OK");
  EXPECT_EQ(machine.run({"GET", "a"}), '"' + bytes + '"');
}

TEST(StringCommands, SetNxDoesNotOverwrite) {
  Machine machine;
  EXPECT_EQ(machine.run({"SET", "a", "1", "NX"}), "+OK");
  EXPECT_EQ(machine.run({"SET", "a", "2", "NX"}), "nil");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"1\"");
}

TEST(StringCommands, SetXxRequiresExistingKey) {
  Machine machine;
  EXPECT_EQ(machine.run({"SET", "a", "1", "XX"}), "nil");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
}

TEST(StringCommands, SetGetAlwaysReturnsOldValue) {
  Machine machine;
  EXPECT_EQ(machine.run({"SET", "a", "1", "GET"}), "nil");
  EXPECT_EQ(machine.run({"SET", "a", "2", "NX", "GET"}), "\"1\"");
  EXPECT_EQ(machine.run({"SET", "a", "3", "GET"}), "\"1\"");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"3\"");
}

TEST(StringCommands, SetClearsTtlUnlessKeepttl) {
  Machine machine;
  machine.run({"SET", "a", "1", "PX", "5000"});
  machine.run({"SET", "a", "2", "KEEPTTL"});
  EXPECT_EQ(machine.run({"PTTL", "a"}), "5000");
  machine.run({"SET", "a", "3"});
  EXPECT_EQ(machine.run({"PTTL", "a"}), "-1");
}

TEST(StringCommands, SetnxReturnsInteger) {
  Machine machine;
  EXPECT_EQ(machine.run({"SETNX", "a", "1"}), "1");
  EXPECT_EQ(machine.run({"SETNX", "a", "2"}), "0");
}

TEST(StringCommands, GetsetReturnsOldValue) {
  Machine machine;
  EXPECT_EQ(machine.run({"GETSET", "a", "1"}), "nil");
  EXPECT_EQ(machine.run({"GETSET", "a", "2"}), "\"1\"");
}

TEST(StringCommands, GetdelDeletesKey) {
  Machine machine;
  machine.run({"SET", "a", "1"});
  EXPECT_EQ(machine.run({"GETDEL", "a"}), "\"1\"");
  EXPECT_EQ(machine.run({"GETDEL", "a"}), "nil");
}

TEST(StringCommands, DelCountsExistingKeys) {
  Machine machine;
  machine.run({"MSET", "a", "1", "b", "2"});
  EXPECT_EQ(machine.run({"DEL", "a", "a", "b", "c"}), "2");
  EXPECT_EQ(machine.run({"DBSIZE"}), "0");
}

TEST(StringCommands, ExistsCountsDuplicates) {
  Machine machine;
  machine.run({"SET", "a", "1"});
  EXPECT_EQ(machine.run({"EXISTS", "a", "a", "b"}), "2");
}

TEST(StringCommands, MgetReturnsNilForMissingKeys) {
  Machine machine;
  machine.run({"MSET", "a", "1", "c", "3"});
  EXPECT_EQ(machine.run({"MGET", "a", "b", "c"}), "[\"1\" nil \"3\"]");
}

TEST(StringCommands, MsetLastValueWins) {
  Machine machine;
  EXPECT_EQ(machine.run({"MSET", "a", "1", "a", "2"}), "+OK");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"2\"");
}

TEST(StringCommands, MsetnxSetsAllOrNothing) {
  Machine machine;
  machine.run({"SET", "b", "old"});
  EXPECT_EQ(machine.run({"MSETNX", "a", "1", "b", "2"}), "0");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
  EXPECT_EQ(machine.run({"MSETNX", "a", "1", "c", "2"}), "1");
}

TEST(StringCommands, IncrStartsAtZeroAndPreservesTtl) {
  Machine machine;
  EXPECT_EQ(machine.run({"INCR", "a"}), "1");
  machine.run({"PEXPIRE", "a", "5000"});
  EXPECT_EQ(machine.run({"INCRBY", "a", "41"}), "42");
  EXPECT_EQ(machine.run({"PTTL", "a"}), "5000");
}

// Expected values are from Redis 7 on x86.
TEST(StringCommands, IncrbyfloatMatchesRedis) {
  const std::vector<std::array<std::string, 3>> sums = {
      {"10.50", "0.1", "10.6"},
      {"5.0e3", "2.0e2", "5200"},
      {"0.1", "0.2", "0.3"},
      {"1", "-1", "0"},
      {"3.0e-17", "0", "0.00000000000000003"},
      {"-1e-20", "0", "0"},
      {"0x10", "1", "17"},
      {"1000.1", "0.1", "1000.19999999999999996"},
      {"1234567890.123", "0.1", "1234567890.22299999999813735"},
      {"100000000000000000", "0.1", "100000000000000000.1015625"},
      {"9223372036854775807", "1", "9223372036854775808"},
      {"1e30", "1", "1000000000000000000024696061952"},
  };
  Machine machine;
  for (const auto& [stored, increment, sum] : sums) {
    machine.run({"SET", "a", stored});
    EXPECT_EQ(machine.run({"INCRBYFLOAT", "a", increment}), '"' + sum + '"') << stored;
    EXPECT_EQ(machine.run({"GET", "a"}), '"' + sum + '"') << stored;
  }
}

TEST(StringCommands, IncrbyfloatRejectsInvalidAndInfinite) {
  Machine machine;
  machine.run({"SET", "word", "abc"});
  machine.run({"SET", "large", "1e4932"});
  constexpr const char* kInvalidFloatReply = "-ERR value is not a valid float";
  constexpr const char* kInfinite = "-ERR increment would produce NaN or Infinity";
  EXPECT_EQ(machine.run({"INCRBYFLOAT", "word", "1"}), kInvalidFloatReply);
  for (const char* text : {"", " 1", "1 ", "1e", "nan", "1e5000", "1e-5000"}) {
    EXPECT_EQ(machine.run({"INCRBYFLOAT", "missing", text}), kInvalidFloatReply) << text;
  }
  EXPECT_EQ(machine.run({"INCRBYFLOAT", "large", "1e4932"}), kInfinite);
  EXPECT_EQ(machine.run({"INCRBYFLOAT", "missing", "-inf"}), kInfinite);
  EXPECT_EQ(machine.run({"EXISTS", "missing"}), "0");
}

TEST(StringCommands, IncrbyfloatPreservesTtl) {
  Machine machine;
  machine.run({"SET", "a", "1", "PX", "5000"});
  EXPECT_EQ(machine.run({"INCRBYFLOAT", "a", "0.5"}), "\"1.5\"");
  EXPECT_EQ(machine.run({"PTTL", "a"}), "5000");
}

TEST(StringCommands, DecrbyBelowZero) {
  Machine machine;
  EXPECT_EQ(machine.run({"DECRBY", "a", "5"}), "-5");
  EXPECT_EQ(machine.run({"DECR", "a"}), "-6");
}

TEST(StringCommands, IncrRejectsNonInteger) {
  Machine machine;
  for (const char* value : {"", "x", "1.5", " 1", "1 ", "+1", "-0", "007", "9223372036854775808"}) {
    machine.run({"SET", "a", value});
    EXPECT_EQ(machine.run({"INCR", "a"}), "-ERR value is not an integer or out of range") << value;
  }
}

TEST(StringCommands, IncrAndDecrOverflow) {
  Machine machine;
  machine.run({"SET", "a", "9223372036854775807"});
  EXPECT_EQ(machine.run({"INCR", "a"}), "-ERR increment or decrement would overflow");
  machine.run({"SET", "a", "-9223372036854775808"});
  EXPECT_EQ(machine.run({"DECR", "a"}), "-ERR increment or decrement would overflow");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"-9223372036854775808\"");
}

TEST(StringCommands, AppendReturnsNewLength) {
  Machine machine;
  EXPECT_EQ(machine.run({"APPEND", "a", "ab"}), "2");
  EXPECT_EQ(machine.run({"APPEND", "a", "cd"}), "4");
  EXPECT_EQ(machine.run({"STRLEN", "a"}), "4");
  EXPECT_EQ(machine.run({"STRLEN", "b"}), "0");
}

TEST(StringCommands, IncrbyfloatLargeExponentsInTransaction) {
  Machine machine;
  const std::vector commands(30, split_command("INCRBYFLOAT a 1e4000"));
  EXPECT_FALSE(machine.run_transaction(commands).contains('-'));
}

TEST(StringCommands, AppendStopsAt512MiB) {
  Machine machine;
  machine.run_line("SETRANGE a 536870910 x");
  EXPECT_EQ(machine.run_line("APPEND a yz"),
            "-ERR string exceeds maximum allowed size (proto-max-bulk-len)");
  EXPECT_EQ(machine.run_line("APPEND a y"), "536870912");
  EXPECT_EQ(machine.run_line("GETRANGE a -2 -1"), R"("xy")");
}

TEST(StringCommands, SetrangePadsWithZeros) {
  Machine machine;
  EXPECT_EQ(machine.run({"SETRANGE", "a", "2", "x"}), "3");
  EXPECT_EQ(machine.run({"GET", "a"}), '"' + std::string("\0\0x", 3) + '"');
}

TEST(StringCommands, EmptySetrangeDoesNotCreateKey) {
  Machine machine;
  EXPECT_EQ(machine.run({"SETRANGE", "a", "10", ""}), "0");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
}

TEST(StringCommands, SetrangeOffsetOutOfRange) {
  Machine machine;
  EXPECT_EQ(machine.run({"SETRANGE", "a", "9223372036854775807", "x"}),
            "-ERR string exceeds maximum allowed size (proto-max-bulk-len)");
  EXPECT_EQ(machine.run({"SETRANGE", "a", "-1", "x"}), "-ERR offset is out of range");
}

TEST(StringCommands, GetrangeNegativeOffsets) {
  Machine machine;
  machine.run({"SET", "a", "This is a string"});
  EXPECT_EQ(machine.run({"GETRANGE", "a", "-3", "-1"}), "\"ing\"");
  EXPECT_EQ(machine.run({"GETRANGE", "a", "0", "3"}), "\"This\"");
  EXPECT_EQ(machine.run({"GETRANGE", "a", "10", "9223372036854775807"}), "\"string\"");
  EXPECT_EQ(machine.run({"GETRANGE", "a", "-9223372036854775808", "0"}), "\"T\"");
  EXPECT_EQ(machine.run({"GETRANGE", "a", "-1", "-5"}), "\"\"");
}

TEST(StringCommands, WrongType) {
  Machine machine;
  // A raw stream record: type, revision, no expiry.
  machine.table.put(Space::kData, TableKey({}, "s").view(), std::string("\x01\x01\x00", 3));
  const std::string error = "-WRONGTYPE Operation against a key holding the wrong kind of value";
  EXPECT_EQ(machine.run({"GET", "s"}), error);
  EXPECT_EQ(machine.run({"INCR", "s"}), error);
  EXPECT_EQ(machine.run({"APPEND", "s", "x"}), error);
  EXPECT_EQ(machine.run({"SET", "s", "x", "GET"}), error);
  EXPECT_EQ(machine.run({"KV.CAS", "s", "1", "x"}), error);
  EXPECT_EQ(machine.run({"MGET", "s"}), "[nil]");
  EXPECT_EQ(machine.run({"TYPE", "s"}), "+stream");
}

TEST(StringCommands, IncrexStaysWithinBounds) {
  Machine machine;
  EXPECT_EQ(machine.run_line("INCREX k UBOUND 0"), "[0 0]");
  EXPECT_EQ(machine.run_line("EXISTS k"), "0");
  EXPECT_EQ(machine.run_line("INCREX k BYINT 7 UBOUND 5 SATURATE"), "[5 5]");
  EXPECT_EQ(machine.run_line("INCREX k BYINT 9223372036854775807"), "[5 0]");
  EXPECT_EQ(machine.run_line("INCREX k BYFLOAT -9 LBOUND 0.5 SATURATE"), "[0.5 -4.5]");
  EXPECT_EQ(machine.run_line("INCREX k"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(machine.run_line("INCREX k LBOUND 2 UBOUND 1"),
            "-ERR LBOUND can't be greater than UBOUND");
}

TEST(StringCommands, IncrexChangesExpiryOnlyWithTheValue) {
  Machine machine;
  EXPECT_EQ(machine.run_line("INCREX k PX 50 ENX"), "[1 1]");
  EXPECT_EQ(machine.run_line("INCREX k PX 90 ENX"), "[2 1]");
  EXPECT_EQ(machine.run_line("INCREX k UBOUND 2 PERSIST"), "[2 0]");
  EXPECT_EQ(machine.run_line("PTTL k"), "50");
  EXPECT_EQ(machine.run_line("INCREX k PERSIST"), "[3 1]");
  EXPECT_EQ(machine.run_line("PTTL k"), "-1");
  EXPECT_EQ(machine.run_line("INCREX k PXAT 1"), "[4 1]");
  EXPECT_EQ(machine.run_line("EXISTS k"), "0");
}

TEST(StringCommands, SetIfneRequiresAnotherValueOrNone) {
  Machine machine;
  EXPECT_EQ(machine.run_line("SET k 1 IFNE 1"), "+OK");
  EXPECT_EQ(machine.run_line("SET k 2 IFNE 1"), "nil");
  EXPECT_EQ(machine.run_line("SET k 3 IFNE 01 GET"), R"("1")");
  EXPECT_EQ(machine.run_line("GET k"), R"("3")");
  EXPECT_EQ(machine.run_line("SET k 4 IFNE 1 IFEQ 3"), "-ERR syntax error");
}

TEST(StringCommands, SetIfeqRequiresExpectedValue) {
  Machine machine;
  EXPECT_EQ(machine.run_line("SET k 1 IFEQ 1"), "nil");
  machine.run_line("SET k 1");
  EXPECT_EQ(machine.run_line("SET k 2 IFEQ 01 GET"), R"("1")");
  EXPECT_EQ(machine.run_line("SET k 3 IFEQ 1 PX 50"), "+OK");
  EXPECT_EQ(machine.run_line("GET k"), R"("3")");
  EXPECT_EQ(machine.run_line("PTTL k"), "50");
  EXPECT_EQ(machine.run_line("SET k 4 NX IFEQ 3"), "-ERR syntax error");
  EXPECT_EQ(machine.run_line("SET k 4 IFEQ"), "-ERR syntax error");
}

TEST(StringCommands, ConditionalDeletesCompareValue) {
  Machine machine;
  machine.run_line("MSET a 1 b 1 c 1");
  EXPECT_EQ(machine.run_line("DELEX a IFEQ 2"), "0");
  EXPECT_EQ(machine.run_line("DELEX a IFEQ 1"), "1");
  EXPECT_EQ(machine.run_line("DELEX a IFNE 1"), "0");
  EXPECT_EQ(machine.run_line("DELEX b IFNE 1"), "0");
  EXPECT_EQ(machine.run_line("DELEX b IFNE 2"), "1");
  EXPECT_EQ(machine.run_line("DELEX c IFDEQ 1"), "-ERR Invalid condition. Use IFEQ or IFNE");
  EXPECT_EQ(machine.run_line("DELIFEQ c 2"), "0");
  EXPECT_EQ(machine.run_line("DELIFEQ c 1"), "1");
  EXPECT_EQ(machine.run_line("DBSIZE"), "0");
}

TEST(StringCommands, ConditionsRequireString) {
  Machine machine;
  machine.run_line("RPUSH k 1");
  EXPECT_TRUE(machine.run_line("SET k 2 IFEQ 1").starts_with("-WRONGTYPE"));
  EXPECT_TRUE(machine.run_line("DELIFEQ k 1").starts_with("-WRONGTYPE"));
  EXPECT_TRUE(machine.run_line("DELEX k IFNE 1").starts_with("-ERR Key should be of string type"));
  EXPECT_EQ(machine.run_line("DELEX k"), "1");
}

TEST(StringCommands, ConditionsCompareChunkedStrings) {
  Machine machine;
  machine.run_line("SETRANGE k 50000 a");
  EXPECT_EQ(machine.run({"DELIFEQ", "k", Bytes(50'000, '\0') + "b"}), "0");
  EXPECT_EQ(machine.run({"DELIFEQ", "k", Bytes(50'000, '\0') + "a"}), "1");
}

TEST(StringCommands, MsetexSetsAllOrNothingWithExpiry) {
  Machine machine;
  EXPECT_EQ(machine.run_line("MSETEX 2 a 1 b 2 NX PX 50"), "1");
  EXPECT_EQ(machine.run_line("MSETEX 2 a 3 c 3 XX"), "0");
  EXPECT_EQ(machine.run_line("MSETEX 2 c 3 a 3 NX"), "0");
  EXPECT_EQ(machine.run_line("MSETEX 1 b 4 XX KEEPTTL"), "1");
  EXPECT_EQ(machine.run_line("MGET a b c"), R"(["1" "4" nil])");
  EXPECT_EQ(machine.run_line("PTTL b"), "50");
  EXPECT_EQ(machine.run_line("MSETEX 0 a 1"), "-ERR invalid numkeys value");
  EXPECT_EQ(machine.run_line("MSETEX 2 a 1"), "-ERR wrong number of key-value pairs");
  EXPECT_EQ(machine.run_line("MSETEX 1 a 1 GET"), "-ERR syntax error");
}

}  // namespace
}  // namespace kvcluster::kv
