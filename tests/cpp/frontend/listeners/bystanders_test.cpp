// The work for a command must not grow with the number of clients that it does not concern.
#include <map>

#include "base/random.hpp"
#include "frontend/clients_fixture.hpp"
#include "frontend/listeners/pattern_search.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/glob.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;

class Bystanders : public ClientsTest {
 protected:
  // Applies a write from another node, and does not run the event loop.
  void apply(BytesView request) {
    Bytes payload;
    kv::StateMachine::encode_entry(view.wall(), request, payload);
    (void)state.apply({state.applied().next(), Term(1)}, payload);
    clients.on_entries_applied();
  }
  // Adds a revision to the history, but not to the state.
  void add_revision(BytesView key, int changes = 1) {
    for (int i = 0; i < changes; ++i) ring.changed({kv::ChangeKind::kPut, key, "v"});
    state.apply_empty({.index = state.applied().next(), .term = Term(1)}, "", false);
  }
  // The node schedules a flush for each connection that it visits.
  std::ptrdiff_t visited() { return std::ranges::count_if(all_clients, &TestClient::is_flush_due); }
};

TEST_F(Bystanders, WriteVisitsOnlyItsListeners) {
  call("SET other v");  // The first entry makes the node load the users.
  for (const Bytes key : {"a", "b", "c"}) {
    for (const Bytes& listen :
         {"CLIENT TRACKING ON; GET " + key, "CLIENT TRACKING ON BCAST PREFIX " + key,
          "KV.WATCH " + key, "WATCH " + key, "BLPOP " + key + " 0"}) {
      connect_with("HELLO 3;" + listen);
    }
  }
  for (const auto& [key, listeners] : {std::pair("other", 0), {"b", 3}, {"other", 0}}) {
    add_revision(key);
    clients.on_entries_applied();
    clients.notify({.keys = {{0, key}}});
    EXPECT_EQ(visited(), listeners) << key;
    run();
  }
}

TEST_F(Bystanders, UnrelatedChangesDelayNoListener) {
  for (int i = 0; i < 20; ++i) {
    connect_with("HELLO 3; CLIENT TRACKING ON; GET k");
    connect_with("HELLO 3; KV.WATCH k");
  }
  add_revision("k");
  for (int i = 0; i < 5000; ++i) add_revision("other");
  add_revision("k");
  clients.on_entries_applied();
  for (TestClient& client : all_clients) {
    EXPECT_EQ(replies(client), client.id % 2 == 1
                                   ? "[invalidate [k]]"
                                   : "[kv.watch k 2 [[put k v]]] [kv.watch k 5003 [[put k v]]]");
  }
}

TEST_F(Bystanders, OverloadedNodeInvalidatesEveryCacheWithinASecond) {
  for (int i = 0; i < 30; ++i) connect_with("HELLO 3; CLIENT TRACKING ON BCAST PREFIX k");
  advance(milliseconds(100));
  // Each of these slow iterations has the budget for one client.
  ring.changed({kv::ChangeKind::kPut, "k", ""});
  add_revision("other", 20'000);
  for (int i = 0; i < 10; ++i) advance(milliseconds(100));
  for (TestClient& client : all_clients)
    EXPECT_THAT(replies(client), ::testing::AnyOf("[invalidate [k]]", "[invalidate nil]"));
}

TEST_F(Bystanders, ScriptIsInvalidatedOnlyByChangesAfterItsStart) {
  TestClient& client = connect_with("HELLO 3; CLIENT TRACKING ON; GET other");
  call("SET k 1");
  EXPECT_EQ(call(client, "EVAL \"return redis.call('GET', 'k')\" 0"), "1");
  advance(milliseconds(1));
  EXPECT_EQ(replies(client), "");

  holds_requests = true;
  call(client, "EVAL '' 0");
  add_revision("late");
  clients.on_entries_applied();
  kv::ScriptTracer tracer(kv::flag::kTraceForTracking);
  tracer.add(/*is_readonly=*/true, 0, std::vector<BytesView>{"get", "late"});
  complete(Outcome::kReplied, tracer.attach_to(kv::Reply::ok()));
  advance(milliseconds(1));
  EXPECT_EQ(replies(client), "OK [invalidate [late]]");
}

TEST_F(Bystanders, NewUserVisitsNoConnectionAndCopiesNoUser) {
  call("ACL SETUSER bob on nopass +@all");
  connect_with("AUTH bob x");
  const auto before = state.users();
  Bytes request;
  kv::encode_acl_setuser("alice", {}, request);
  apply(request);
  EXPECT_EQ(visited(), 0);
  EXPECT_NE(clients.access().find("alice"), nullptr);
  EXPECT_EQ(&state.users()->at("bob"), &before->at("bob"));
}

TEST_F(Bystanders, PublishingSkipsUnrelatedPatterns) {
  const auto work_with = [](int patterns) {
    SubscriberCounts counts;
    for (int i = 0; i < patterns; ++i)
      counts.set_local(ChannelKind::kPattern, "user:" + std::to_string(i) + ":*", 1);
    kv::Meter meter;
    EXPECT_EQ(counts.count_receivers("user:42:mail", false, meter), 1);
    return meter.work();
  };
  EXPECT_LT(work_with(10'000), 2 * work_with(100));
}

TEST(PatternSearch, FindsEveryMatchingPattern) {
  Random random(1);
  const auto random_name = [&] {
    constexpr BytesView kBytes = "aab\x7f\xff*?[]\\";
    Bytes name(random.below(5), 'a');
    for (char& byte : name) byte = kBytes[random.below(kBytes.size())];
    return name;
  };
  std::map<Bytes, int, std::less<>> patterns;
  for (int i = 0; i < 500; ++i) patterns[random_name()];
  kv::Meter meter;
  for (int i = 0; i < 500; ++i) {
    const Bytes channel = random_name();
    auto candidate = next_candidate(patterns, patterns.begin(), channel, meter);
    for (auto next = patterns.begin(); next != patterns.end(); ++next) {
      if (next == candidate) {
        candidate = next_candidate(patterns, std::next(next), channel, meter);
      } else {
        ASSERT_FALSE(kv::glob_matches(next->first, channel, meter))
            << next->first << " " << channel;
      }
    }
  }
}

}  // namespace
}  // namespace kvcluster::frontend
