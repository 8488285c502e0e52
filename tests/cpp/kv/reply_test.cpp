#include "kv/reply.hpp"

#include <gtest/gtest.h>

#include "base/random.hpp"

namespace kvcluster::kv {
namespace {

Reply reply_with_all_types() {
  return Reply::array({Reply::nil(), Reply::ok(), Reply::error("ERR no"), Reply::integer(INT64_MIN),
                       Reply{true}, Reply{false}, Reply{0.1}, Reply::bulk(std::string("\0x", 2)),
                       Reply::array({}), Reply::map({{Reply::simple("key"), Reply::integer(1)}}),
                       Reply::map_of_pairs({{Reply::bulk("key"), Reply::array({})}})});
}

Bytes encoded(const Reply& reply) {
  Bytes out;
  encode(reply, out);
  return out;
}

TEST(ReplyCodec, RoundTrip) {
  const auto decoded = decode_reply(encoded(reply_with_all_types()));
  ASSERT_TRUE(decoded);
  EXPECT_EQ(*decoded, reply_with_all_types());
}

TEST(ReplyCodec, RejectsTruncatedInput) {
  const Bytes bytes = encoded(reply_with_all_types());
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    const auto decoded = decode_reply(BytesView(bytes).substr(0, size));
    ASSERT_FALSE(decoded) << size;
    EXPECT_EQ(decoded.error().code, ErrorCode::kCorruption);
  }
}

TEST(ReplyCodec, KeepsLimitOnlyFromSecondLevel) {
  const Reply reply = Reply::error("ERR", LimitKind::kStringSize);
  EXPECT_EQ(encoded(reply), encoded(Reply::error("ERR")));
  Bytes bytes;
  encode(reply, bytes, kSecondLevel);
  EXPECT_EQ(decode_reply(bytes).value().limit, LimitKind::kStringSize);
  bytes[1] = '\x7f';
  EXPECT_FALSE(decode_reply(bytes));
}

TEST(ReplyCodec, RejectsTrailingBytes) { EXPECT_FALSE(decode_reply(encoded(Reply::ok()) + "x")); }

TEST(ReplyCodec, RejectsUnknownType) { EXPECT_FALSE(decode_reply("\x0a")); }

TEST(ReplyCodec, RejectsOversizedCount) {
  EXPECT_FALSE(decode_reply("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"));
}

TEST(ReplyCodec, AcceptsDeepNesting) {
  Bytes deep;
  for (int i = 0; i <= 1000; ++i) deep += "\x08\x01";
  EXPECT_TRUE(decode_reply(deep + '\0'));
}

TEST(ReplyCodec, RejectsExcessiveNesting) {
  Bytes deep;
  for (int i = 0; i < 100'000; ++i) deep += "\x08\x01";
  EXPECT_FALSE(decode_reply(deep + '\0'));
}

TEST(ReplyCodec, RandomMutations) {
  const std::uint64_t seed = 7;
  Random random(seed);
  const Bytes bytes = encoded(reply_with_all_types());
  for (int trial = 0; trial < 20'000; ++trial) {
    Bytes mutated = bytes;
    mutated[random.below(mutated.size())] = static_cast<char>(random.below(256));
    if (const auto decoded = decode_reply(mutated)) {
      EXPECT_TRUE(decode_reply(encoded(*decoded))) << "seed " << seed << " trial " << trial;
    }
  }
}

}  // namespace
}  // namespace kvcluster::kv
