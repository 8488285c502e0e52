// Tests for the argument validation and error messages of encode_request().
#include "kv/commands/encode_request.hpp"

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

std::string encoding_error(const Words& words, const Limits& limits = {}) {
  Bytes out = "kept";
  const auto info = encode_words(words, out, limits);
  EXPECT_EQ(out == "kept", !info) << "the output must be unchanged if and only if encoding fails";
  return info ? "accepted" : info.error().context;
}

constexpr const char* kSyntaxErrorText = "ERR syntax error";
constexpr const char* kIntegerErrorText = "ERR value is not an integer or out of range";

TEST(EncodeRequest, EmptyCommand) { EXPECT_EQ(encoding_error({}), "ERR empty command"); }

TEST(EncodeRequest, UnknownCommand) {
  EXPECT_EQ(encoding_error({"NoSuch", "a", "b"}),
            "ERR unknown command 'NoSuch', with args beginning with: 'a' 'b' ");
}

TEST(EncodeRequest, ModuleCommandErrorSaysThatThereAreNoModules) {
  for (const std::string name : {"JSON.SET", "json.get", "FT.SEARCH", "FT._LIST", "BF.ADD"}) {
    EXPECT_EQ(encoding_error({name, "a"}),
              "ERR unknown command '" + name +
                  "', with args beginning with: 'a' "
                  "(kvcluster has no modules, such as JSON or search)");
  }
  EXPECT_EQ(encoding_error({"Kv.NoSuch"}),
            "ERR unknown command 'Kv.NoSuch', with args beginning with: ");
}

TEST(EncodeRequest, UnknownCommandErrorIsTruncated) {
  EXPECT_LT(encoding_error({std::string(10'000, 'n'), std::string(10'000, 'a'), "b"}).size(), 400U);
}

TEST(EncodeRequest, TooFewArguments) {
  EXPECT_EQ(encoding_error({"GET"}), "ERR wrong number of arguments for 'get' command");
  EXPECT_EQ(encoding_error({"Kv.Cas", "a", "1"}),
            "ERR wrong number of arguments for 'kv.cas' command");
}

TEST(EncodeRequest, TooManyArguments) {
  EXPECT_EQ(encoding_error({"GET", "a", "b"}), "ERR wrong number of arguments for 'get' command");
}

TEST(EncodeRequest, MsetMissingValue) {
  EXPECT_EQ(encoding_error({"MSET", "a", "1", "b"}),
            "ERR wrong number of arguments for 'mset' command");
}

TEST(EncodeRequest, ConflictingSetConditions) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "NX", "XX"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"SET", "a", "1", "XX", "NX"}), kSyntaxErrorText);
}

TEST(EncodeRequest, ConflictingExpiryOptions) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX", "1", "PX", "1"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"SET", "a", "1", "KEEPTTL", "EX", "1"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX", "1", "KEEPTTL"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"GETEX", "a", "PERSIST", "EX", "1"}), kSyntaxErrorText);
}

TEST(EncodeRequest, MissingExpiryValue) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX"}), kSyntaxErrorText);
}

TEST(EncodeRequest, UnsupportedOption) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "PERSIST"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"GETEX", "a", "KEEPTTL"}), kSyntaxErrorText);
  EXPECT_EQ(encoding_error({"FLUSHALL", "NOW"}), kSyntaxErrorText);
}

TEST(EncodeRequest, OptionsAreCaseInsensitive) {
  EXPECT_EQ(encoding_error({"set", "a", "1", "nX", "eX", "10"}), "accepted");
}

TEST(EncodeRequest, NonPositiveExpiry) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX", "0"}),
            "ERR invalid expire time in 'set' command");
  EXPECT_EQ(encoding_error({"SETEX", "a", "-1", "1"}),
            "ERR invalid expire time in 'setex' command");
  EXPECT_EQ(encoding_error({"GETEX", "a", "PXAT", "0"}),
            "ERR invalid expire time in 'getex' command");
}

TEST(EncodeRequest, ExpiryOverflow) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX", "9223372036854776"}),
            "ERR invalid expire time in 'set' command");
  EXPECT_EQ(encoding_error({"PSETEX", "a", "9223372036854775807", "1"}),
            "ERR invalid expire time in 'psetex' command");
  EXPECT_EQ(encoding_error({"EXPIRE", "a", "-9223372036854776"}),
            "ERR invalid expire time in 'expire' command");
  EXPECT_EQ(encoding_error({"PEXPIRE", "a", "9223372036854775807"}),
            "ERR invalid expire time in 'pexpire' command");
}

TEST(EncodeRequest, NonIntegerExpiry) {
  EXPECT_EQ(encoding_error({"SET", "a", "1", "EX", "1.5"}), kIntegerErrorText);
  EXPECT_EQ(encoding_error({"EXPIRE", "a", ""}), kIntegerErrorText);
}

TEST(EncodeRequest, ConflictingExpireConditions) {
  EXPECT_EQ(encoding_error({"EXPIRE", "a", "1", "NX", "GT"}),
            "ERR NX and XX, GT or LT options at the same time are not compatible");
  EXPECT_EQ(encoding_error({"EXPIRE", "a", "1", "GT", "LT"}),
            "ERR GT and LT options at the same time are not compatible");
  EXPECT_EQ(encoding_error({"EXPIRE", "a", "1", "SOON"}), "ERR Unsupported option SOON");
}

TEST(EncodeRequest, DecrbyOverflow) {
  EXPECT_EQ(encoding_error({"DECRBY", "a", "-9223372036854775808"}),
            "ERR decrement would overflow");
}

TEST(EncodeRequest, RequestTooLarge) {
  const Limits limits{.max_request_bytes = 100};
  const std::string value(60, 'v');
  EXPECT_EQ(encoding_error({"SET", "a", value}, limits), "accepted");
  EXPECT_EQ(encoding_error({"MSET", "a", value, "b", value}, limits), request_too_large(limits));
}

TEST(EncodeRequest, InvalidRangeLimit) {
  EXPECT_EQ(encoding_error({"KV.RANGE", "", "", "LIMIT", "0"}), "ERR LIMIT must be positive");
  EXPECT_EQ(encoding_error({"KV.RANGE", "", "", "LIMIT", "10001"}), "accepted");
  EXPECT_EQ(encoding_error({"KV.RANGE", "", "", "LIMIT"}), kSyntaxErrorText);
}

TEST(EncodeRequest, NegativeRevision) {
  EXPECT_EQ(encoding_error({"KV.CAS", "a", "-1", "v"}), "ERR revision must not be negative");
}

TEST(EncodeRequest, OnceInvalidClientLength) {
  const std::string text = "ERR KV.ONCE client ID must be 1 to 128 bytes long";
  EXPECT_EQ(encoding_error({"KV.ONCE", "", "1", "INCR", "a"}), text);
  EXPECT_EQ(encoding_error({"KV.ONCE", std::string(129, 'c'), "1", "INCR", "a"}), text);
}

TEST(EncodeRequest, OnceInvalidSequence) {
  const std::string text = "ERR KV.ONCE sequence must be between 1 and 9223372036854775807";
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "0", "INCR", "a"}), text);
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "x", "INCR", "a"}), text);
}

TEST(EncodeRequest, OnceRejectsNestedAndNonDataCommands) {
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "1", "KV.ONCE", "c", "2", "GET", "a"}),
            "NOSESSION KV.ONCE requires a data command, got 'KV.ONCE'");
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "1", "PING"}),
            "NOSESSION KV.ONCE requires a data command, got 'PING'");
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "1", "KV.HASH"}),
            "NOSESSION KV.ONCE requires a data command, got 'KV.HASH'");
}

TEST(EncodeRequest, OnceValidatesInnerCommand) {
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "1", "GET"}),
            "ERR wrong number of arguments for 'get' command");
  EXPECT_EQ(encoding_error({"KV.ONCE", "c", "1", "SET", "a", "1", "EX", "x"}), kIntegerErrorText);
}

TEST(EncodeRequest, ReportsWriteFlagAndFirstKey) {
  Bytes out;
  const Words words = {"MSET", "first", "1", "second", "2"};
  const std::vector<BytesView> args(words.begin(), words.end());
  const auto write = encode_request(args, {}, out);
  ASSERT_TRUE(write);
  EXPECT_TRUE(write->is_write);
  EXPECT_EQ(write->key, "first");
  EXPECT_EQ(write->key.data(), args[1].data()) << "the key must point into the arguments";
  const auto read = encode_words({"DBSIZE"}, out);
  ASSERT_TRUE(read);
  EXPECT_FALSE(read->is_write);
  EXPECT_TRUE(read->key.empty());
}

TEST(EncodeRequest, OnceIsWriteWithInnerKey) {
  Bytes out;
  const Words words = {"KV.ONCE", "c", "1", "GET", "a"};
  const std::vector<BytesView> args(words.begin(), words.end());
  const auto info = encode_request(args, {}, out);
  ASSERT_TRUE(info);
  EXPECT_TRUE(info->is_write);
  EXPECT_EQ(info->key, "a");
}

}  // namespace
}  // namespace kvcluster::kv
