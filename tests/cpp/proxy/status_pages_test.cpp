// Tests the status page and the metrics of a proxy.
#include "proxy/status_pages.hpp"

#include "proxy/proxy_fixture.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;

TEST_F(ProxyTest, PageNamesASlowNodeThatAConnectionCannotLeave) {
  send(accept(), "hello", /*is_encrypted=*/true);
  nodes[0].delay = milliseconds(100);
  run(seconds(5));
  const std::string page = status_text(proxy, {.limit = 5}, {}, {now, 0});
  EXPECT_THAT(page, HasSubstr("Node a:1 is slow: it is often late, last by 100 ms.\n"));
  EXPECT_THAT(page, HasSubstr("stayed with slow node a:1, because a move would close"));
  EXPECT_THAT(metrics_text(proxy, {}, {}), HasSubstr("node_slow{node=\"a:1\"} 1\n"));
}

TEST_F(ProxyTest, PageShowsTheNodes) {
  nodes[1].readiness = Outcome::kNotReady;
  open();
  run();
  EXPECT_EQ(
      status_text(proxy, {.open = 2, .limit = 5}, {}, {now, 0}),
      "The proxy uses node a:1.\nThe proxy can serve.\nIt has 2 of at most 5 connections.\n"
      "Protected: 1\n\nNode a:1 is ready.\nNode b:1 is not usable: it is not ready (reason).\n"
      "Node c:1 is ready.\n");
}

TEST_F(ProxyTest, PageAndMetricsCountTheUnprotectedConnections) {
  send(accept(), "hello", /*is_encrypted=*/true);
  open(Bytes(200, 'x'));
  const std::string page = status_text(proxy, {.limit = 5}, {"node a:1: why", true}, {now, 0});
  for (const char* const part :
       {"leaves connections unprotected", "Protected: 0\n", "Unprotected: 1, because their TLS",
        "Unprotected: 1, because they have too much", "node a:1: why", "certificate expires soon"})
    EXPECT_THAT(page, HasSubstr(part));
  EXPECT_THAT(metrics_text(proxy, {}, {}), HasSubstr("connections{reason=\"tls\"} 1\n"));
}

TEST_F(ProxyTest, PageKeepsOutagesMovesAndClosesWithTheirTimes) {
  for (int count = 0; count < 2; ++count) send(accept(), "hello", /*is_encrypted=*/true);
  const Instant start = now;
  set_all(Outcome::kNotReady);
  run(seconds(5));
  set_all(Outcome::kPassed);
  kill(0);
  run(seconds(55));
  const std::string page = status_text(proxy, {.limit = 5}, {}, {now, (now - start) / seconds(1)});
  EXPECT_THAT(page, HasSubstr("1970-01-01 00:00:01 to 00:00:06 UTC  no node was usable\n"));
  EXPECT_THAT(page, HasSubstr("00:00:06 UTC  moved to node b:1 from a:1, which is not usable"));
  EXPECT_THAT(page, HasSubstr(" UTC  closed 2, because "));
}

TEST_F(ProxyTest, PageSaysThatNoWriteCanCommit) {
  proxy.on_result(0, {.detail = "", .offer = nodes[0].offer, .are_writes_stalled = true}, now);
  EXPECT_THAT(status_text(proxy, {.limit = 5}, {}, {now, 0}), HasSubstr("No write can commit"));
  run();
  EXPECT_THAT(status_text(proxy, {.limit = 5}, {}, {now, 0}), HasSubstr("no write could commit"));
}

TEST_F(ProxyTest, MetricsShowTheNodes) {
  nodes[1].readiness = Outcome::kNotReady;
  run();
  const std::string metrics = metrics_text(proxy, {}, {});
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_usable_nodes 2\n"));
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_node_usable{node=\"b:1\"} 0\n"));
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_node_in_use{node=\"a:1\"} 1\n"));
}

}  // namespace
}  // namespace kvcluster::proxy
