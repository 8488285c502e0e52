// The fence, and what the state machine does with a write that has a StreamTag.
#include "kv/machine/saved_replies.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::kv {
namespace {

class ProxiedWrites : public testing::Test, public Machine {
 protected:
  static Bytes id(std::uint64_t number) {
    return std::to_string(number).append(kProxyIdBytes, '.').substr(0, kProxyIdBytes);
  }
  void fence(std::uint64_t epoch, std::uint64_t proxy = 0) {
    Bytes request;
    encode_proxy_fence(id(proxy), epoch, request);
    EXPECT_EQ(reply_string(apply_request(request)), "+OK");
  }
  [[nodiscard]] std::uint64_t epoch_of(std::uint64_t proxy) const {
    return proxy_epoch(state.keyspace().named(), id(proxy));
  }
  Bytes tagged(std::uint64_t epoch, const Words& words) {
    Bytes request;
    encode(StreamTag{id(0), epoch, 1, ++position}, request);
    EXPECT_TRUE(encode_words(words, request));
    return request;
  }
  std::string write(std::uint64_t epoch, const Words& words) {
    return reply_string(run_encoded(tagged(epoch, words), /*is_write=*/true));
  }
  [[nodiscard]] std::vector<SavedReply> saved() const {
    return state.saved_replies().find(id(0), 1, 0);
  }

  const Words script = {"EVAL", "return redis.call('INCR', KEYS[1])", "1", "k"};
  std::uint64_t position = 0;
};

TEST_F(ProxiedWrites, TagHasOneEncoding) {
  const Bytes proxy = id(0);
  Bytes tag;
  encode(StreamTag{proxy, 1, 2, 3, true, "u"}, tag);
  EXPECT_EQ(tag, "\xED" + proxy + "\1\2\7\1u");
  const auto rest_of = [](BytesView request) {
    return take_stream_tag(request) ? Bytes(request) : "refused";
  };
  EXPECT_EQ(rest_of(tag + "rest"), "rest");
  for (std::size_t size = 0; size <= tag.size(); ++size)
    EXPECT_EQ(rest_of(tag.substr(0, size)), "refused") << size;
  EXPECT_EQ(rest_of("\xED" + proxy + '\0' + "\2\7\1urest"), "refused");
  EXPECT_EQ(rest_of("\xED" + proxy + '\x81' + '\0' + "\2\7\1urest"), "refused");
}

TEST_F(ProxiedWrites, OnlyTheStoredEpochIsAppliedAndSaved) {
  EXPECT_TRUE(write(1, {"INCR", "k"}).starts_with("-TRYAGAIN"));
  fence(2);
  fence(1);
  for (const Words& words : {Words{"INCR", "k"}, script}) {
    for (const std::uint64_t epoch : {1U, 3U}) {
      EXPECT_TRUE(write(epoch, words).starts_with("-TRYAGAIN"));
      EXPECT_TRUE(state.is_fenced(state.applied()));
    }
  }
  EXPECT_EQ(write(2, {"INCR", "k"}), "1");
  EXPECT_FALSE(state.is_fenced(state.applied()));
  EXPECT_EQ(saved().size(), 1U);
}

TEST_F(ProxiedWrites, EvaluatedEntryKeepsItsTag) {
  fence(1);
  EXPECT_EQ(write(1, script), "1");
  ASSERT_EQ(saved().size(), 1U);
  EXPECT_EQ(reply_string(saved()[0].reply), "1");
  EXPECT_EQ(saved()[0].index, state.applied());
}

TEST_F(ProxiedWrites, ReplicaWithoutAReceiverSavesTheWholeReply) {
  fence(1);
  run_line("SET k value");
  Bytes payload;
  StateMachine::encode_entry(clock_ms, tagged(1, {"SET", "k", "new", "GET"}), payload);
  state.apply({state.applied().next(), Term(1)}, payload, /*needs_reply=*/false);
  EXPECT_EQ(reply_string(saved().at(0).reply), "\"value\"");
}

TEST_F(ProxiedWrites, EpochSurvivesFlushall) {
  fence(1);
  EXPECT_EQ(write(1, {"FLUSHALL"}), "+OK");
  EXPECT_EQ(write(1, {"INCR", "k"}), "1");
  EXPECT_TRUE(hash_is_consistent());
}

TEST_F(ProxiedWrites, NewIdReplacesTheOldestOneAtTheBound) {
  for (std::uint64_t proxy = 0; proxy < kMaxProxies; ++proxy) fence(1, proxy);
  fence(2, 1);
  EXPECT_EQ(epoch_of(0), 1U);
  fence(1, kMaxProxies);
  EXPECT_EQ(epoch_of(0), 0U);
  EXPECT_EQ(epoch_of(1), 2U);
  fence(1);
  EXPECT_EQ(write(1, {"INCR", "k"}), "1");
  EXPECT_EQ(epoch_of(1), 0U);
  EXPECT_TRUE(hash_is_consistent());
}

TEST_F(ProxiedWrites, SavedReplyAndTheCallerBothGetTheDeadlines) {
  fence(1);
  const Deadlines outer = state.deadlines_set_by([&] { write(1, {"SET", "k", "v", "PX", "50"}); });
  EXPECT_EQ(outer.of_new_key, kStartMs + 50);
  write(1, {"KV.ONCE", "c", "1", "PEXPIRE", "k", "70"});
  clock_ms += 10;
  write(1, {"KV.ONCE", "c", "1", "PEXPIRE", "k", "70"});
  ASSERT_EQ(saved().size(), 3U);
  EXPECT_EQ(saved()[0].deadlines.of_new_key, kStartMs + 50);
  EXPECT_EQ(saved()[2].deadlines.of_renewal, kStartMs + 70);
  EXPECT_EQ(saved()[2].deadlines.index, saved()[1].index) << "a duplicate names its original";
}

}  // namespace
}  // namespace kvcluster::kv
