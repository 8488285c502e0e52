// Tests dialing peers by host name when DNS succeeds, fails or hangs.
#include <dlfcn.h>
#include <gtest/gtest.h>
#include <netdb.h>

#include <chrono>
#include <condition_variable>
#include <future>
#include <mutex>

#include "net/peer_node.hpp"

namespace {

enum class NameServer { kAnswers, kFails, kHangs };

std::mutex mutex;
std::condition_variable changed;
NameServer name_server = NameServer::kAnswers;  // guarded by mutex
int lookups_in_progress = 0;                    // guarded by mutex

void set_name_server(NameServer behavior) {
  const std::scoped_lock lock(mutex);
  name_server = behavior;
  changed.notify_all();
}

}  // namespace

// Overrides the libc function for the whole test binary.
extern "C" int getaddrinfo(const char* node, const char* service, const addrinfo* hints,
                           addrinfo** result) {
  using Lookup = int (*)(const char*, const char*, const addrinfo*, addrinfo**);
  static const auto kRealGetaddrinfo = reinterpret_cast<Lookup>(::dlsym(RTLD_NEXT, "getaddrinfo"));
  std::unique_lock lock(mutex);
  ++lookups_in_progress;
  changed.notify_all();
  changed.wait(lock, [] { return name_server != NameServer::kHangs; });
  --lookups_in_progress;
  changed.notify_all();
  if (name_server == NameServer::kFails) return EAI_AGAIN;
  return kRealGetaddrinfo(node, service, hints, result);
}

namespace kvcluster::net {
namespace {

class NameLookup : public PeerTest {
 protected:
  void TearDown() override {
    set_name_server(NameServer::kAnswers);
    std::unique_lock lock(mutex);
    changed.wait(lock, [] { return lookups_in_progress == 0; });
  }

  void connect_by_name() {
    PeerLinkOptions options;
    options.lookup_timeout = std::chrono::milliseconds(20);
    node2.listen();
    node1.dial(2, {"localhost", node2.listener->address().port}, options);
    ASSERT_TRUE(
        loop.run_until([&] { return node1.link->is_up() && node2.inbound_links.size() == 1; }));
  }
};

TEST_F(NameLookup, FallsBackToLastResolvedAddress) {
  connect_by_name();
  for (const NameServer behavior : {NameServer::kFails, NameServer::kHangs}) {
    set_name_server(behavior);
    node2.close_inbound_links();
    ASSERT_TRUE(loop.run_until([&] { return !node1.link->is_up(); }));
    EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  }
}

TEST_F(NameLookup, RetriesUntilNameResolves) {
  set_name_server(NameServer::kFails);
  node2.listen();
  node1.dial(2, {"localhost", node2.listener->address().port});
  ASSERT_TRUE(loop.run_until([&] { return node1.link->counters().dials >= 2; }));
  EXPECT_EQ(node1.link->last_error(), "cannot resolve the host name");
  set_name_server(NameServer::kAnswers);
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
}

TEST_F(NameLookup, ShutdownDoesNotWaitForLookup) {
  set_name_server(NameServer::kHangs);
  auto stopped = std::async(std::launch::async, [] {
    Loop own_loop;
    Node node(own_loop, 1);
    node.dial(2, {"localhost", 1});
    ASSERT_TRUE(own_loop.run_until([&] { return node.link->counters().dials == 1; }));
    std::unique_lock lock(mutex);
    changed.wait(lock, [] { return lookups_in_progress == 1; });
  });
  EXPECT_EQ(stopped.wait_for(std::chrono::seconds(10)), std::future_status::ready);
  set_name_server(NameServer::kAnswers);
}

// Some systems resolve localhost to ::1 first, but most clients dial 127.0.0.1.
TEST_F(NameLookup, LocalhostIsReachableByIpv4AndName) {
  ListenerOptions options;
  options.hosts = parse_listen_hosts("localhost");
  node2.listen(0, options);
  node1.dial(2, {"127.0.0.1", node2.listener->address().port});
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  node1.dial(2, {"localhost", node2.listener->address().port});
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
}

}  // namespace
}  // namespace kvcluster::net
