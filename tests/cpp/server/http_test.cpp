// Tests for the HTTP endpoints and the HTTP server.
#include <gtest/gtest.h>

#include <asio/connect.hpp>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/read.hpp>
#include <asio/write.hpp>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>
#include <string>
#include <thread>

#include "frontend/commands/local_commands.hpp"
#include "frontend/pipeline_fixture.hpp"
#include "net/idle_clock.hpp"
#include "server/http_endpoints.hpp"

namespace kvcluster::server {
namespace {

bool contains(BytesView text, BytesView part) { return text.find(part) != BytesView::npos; }

Bytes respond(BytesView request) {
  return net::handle_http_request(request, [](BytesView path) {
    return net::HttpResponse{.status = path == "/known" ? 200 : 404, .body = Bytes(path)};
  });
}

TEST(Http, GetPassesPathToHandler) {
  const Bytes response = respond("GET /known HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_TRUE(response.starts_with("HTTP/1.1 200 OK\r\n"));
  EXPECT_TRUE(contains(response, "\r\nContent-Length: 6\r\n"));
  EXPECT_TRUE(contains(response, "\r\nConnection: close\r\n"));
  EXPECT_TRUE(response.ends_with("\r\n\r\n/known"));
}

TEST(Http, StripsQueryString) {
  EXPECT_TRUE(respond("GET /known?a=b HTTP/1.0\n\n").starts_with("HTTP/1.1 200 "));
}

TEST(Http, HeadOmitsBody) {
  const Bytes response = respond("HEAD /known HTTP/1.1\r\n\r\n");
  EXPECT_TRUE(contains(response, "\r\nContent-Length: 6\r\n"));
  EXPECT_TRUE(response.ends_with("\r\n\r\n"));
}

TEST(Http, UnknownPathReturns404) {
  EXPECT_TRUE(respond("GET /x HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404 Not Found\r\n"));
}

TEST(Http, RejectsOtherMethods) {
  const Bytes response = respond("POST /known HTTP/1.1\r\n\r\n");
  EXPECT_TRUE(response.starts_with("HTTP/1.1 405 "));
  EXPECT_TRUE(contains(response, "\r\nAllow: GET, HEAD\r\n"));
}

TEST(Http, RejectsMalformedRequests) {
  for (const BytesView request :
       {"GET\r\n\r\n", "GET /known\r\n\r\n", "\r\n\r\n", " / HTTP/1.1\r\n\r\n",
        "GET known HTTP/1.1\r\n\r\n", "GET /known FTP/1.1\r\n\r\n",
        "GET /known twice HTTP/1.1\r\n\r\n", "GET /with\ttab HTTP/1.1\r\n\r\n"}) {
    EXPECT_TRUE(respond(request).starts_with("HTTP/1.1 400 ")) << request;
  }
  EXPECT_TRUE(respond("GET /known HTTP/2\r\n\r\n").starts_with("HTTP/1.1 505 "));
}

class HttpEndpointsTest : public ::testing::Test {
 protected:
  net::HttpResponse get(BytesView path) const { return serve_endpoint(path, parts); }

  frontend::FakeNodeView view;
  frontend::Parts parts{view, frontend::kPartsCallbacks};
};

TEST_F(HttpEndpointsTest, HealthyWhileBootstrapping) {
  view.node_status.phase = node::Phase::kBootstrapping;
  EXPECT_EQ(get("/healthz").status, 200);
}

TEST_F(HttpEndpointsTest, ReadyRequiresServingAndLeader) {
  EXPECT_EQ(get("/readyz").status, 200);
  view.set_leader(0);
  const net::HttpResponse leaderless = get("/readyz");
  EXPECT_EQ(leaderless.status, 503);
  EXPECT_EQ(leaderless.body, "no leader: the others cannot be reached\n");
  view.set_leader(1);
  view.node_status.phase = node::Phase::kRepairing;
  EXPECT_EQ(get("/readyz").status, 503);
}

TEST_F(HttpEndpointsTest, ReadyNodeSaysThatItsWritesAreStalled) {
  EXPECT_FALSE(get("/readyz").headers.contains("Kvcluster-Writes"));
  for (Instant now{}; now < Instant(std::chrono::seconds(4)); now += std::chrono::milliseconds(50))
    view.service_state.commit_stall.observe(now, Index(1), /*is_waiting=*/true);
  EXPECT_EQ(get("/readyz").status, 200);
  EXPECT_TRUE(get("/readyz").headers.contains("Kvcluster-Writes: stalled\r\n"));
}

TEST_F(HttpEndpointsTest, LaggingNodeIsNotReady) {
  view.lagging = true;
  EXPECT_EQ(get("/readyz").status, 503);
}

TEST_F(HttpEndpointsTest, MetricsDescribeEveryFamilyOnce) {
  parts.stats.counters.writes = 9'007'199'254'740'991;
  const Bytes text = get("/metrics").body;
  EXPECT_TRUE(contains(text, "# TYPE kvcluster_is_leader gauge\nkvcluster_is_leader 1\n"));
  EXPECT_TRUE(contains(text, "kvcluster_requests_total{kind=\"write\"} 9007199254740991\n"));
  EXPECT_TRUE(contains(text, "kvcluster_member_connected{member=\"3\"} 1\n"));
  std::set<std::string> described;
  std::istringstream lines{std::string(text)};
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("# HELP ")) {
      const std::string name = line.substr(7, line.find(' ', 7) - 7);
      EXPECT_TRUE(described.insert(name).second) << name << " is described twice";
      EXPECT_TRUE(std::getline(lines, line) && line.starts_with("# TYPE " + name + " "));
      if (line.ends_with(" histogram"))
        described.insert({name + "_bucket", name + "_sum", name + "_count"});
    } else {
      EXPECT_TRUE(described.contains(line.substr(0, line.find_first_of(" {")))) << line;
    }
  }
}

TEST_F(HttpEndpointsTest, HistogramsAreCumulative) {
  for (const int us : {1024, 1025, 60'000'000}) parts.stats.latencies.writes.add(Duration(us));
  const Bytes text = get("/metrics").body;
  for (const char* sample : {R"(bucket{le="0.001024"} 1)", R"(bucket{le="0.002048"} 2)",
                             R"(bucket{le="+Inf"} 3)", "sum 60.002049", "count 3"})
    EXPECT_TRUE(contains(text, Bytes("kvcluster_write_duration_seconds_") + sample)) << sample;
}

TEST_F(HttpEndpointsTest, OnlyLeaderExportsMatchIndex) {
  EXPECT_FALSE(contains(get("/metrics").body, "member_match_index"));
  raft::PeerStatus peer;
  peer.id = NodeId(2);
  peer.match_index = Index(7);
  view.node_status.core.peers.push_back(peer);
  EXPECT_TRUE(
      contains(get("/metrics").body, "gauge\nkvcluster_member_match_index{member=\"2\"} 7\n"));
}

TEST_F(HttpEndpointsTest, StatusIsJson) {
  view.node_status.storage.sync_time = std::chrono::milliseconds(3);
  view.node_status.pending_requests = 4;
  const net::HttpResponse response = get("/status");
  EXPECT_EQ(response.content_type, "application/json");
  const auto json = nlohmann::json::parse(response.body);
  EXPECT_EQ(json["id"], 1);
  EXPECT_EQ(json["role"], "leader");
  EXPECT_EQ(json["members"].size(), 3U);
  EXPECT_EQ(json["storage"]["sync_time_us"], 3000);
  EXPECT_EQ(json["storage"]["quota_exceeded"], false);
  EXPECT_EQ(json["pending_requests"], 4);
  EXPECT_FALSE(json.contains("incarnation"))
      << "the incarnation could be used to impersonate this node";
}

TEST_F(HttpEndpointsTest, NotFoundListsEndpoints) {
  const net::HttpResponse response = get("/missing");
  EXPECT_EQ(response.status, 404);
  EXPECT_TRUE(contains(response.body, "/metrics"));
}

// Runs the server's event loop while a client thread sends a request.
class HttpServerTest : public ::testing::Test {
 protected:
  HttpServerTest() {
    auto opened = net::HttpServer::open(io, flush_queue, {"127.0.0.1", 0}, [](BytesView path) {
      return net::HttpResponse{.body = "you asked for " + Bytes(path)};
    });
    EXPECT_TRUE(opened);
    server = std::move(*opened);
  }

  // Sends `chunks` and returns everything received until the server closes the connection.
  Bytes exchange(const std::vector<Bytes>& chunks) {
    asio::io_context client_io;
    asio::ip::tcp::socket socket(client_io);
    socket.connect({asio::ip::make_address("127.0.0.1"), server->port()});
    bool done = false;
    Bytes received;
    std::thread client([&] {
      std::error_code error;
      for (const Bytes& chunk : chunks) {
        asio::write(socket, asio::buffer(chunk), error);
      }
      asio::read(socket, asio::dynamic_buffer(received), error);
      socket.close(error);
      asio::post(io, [&] { done = true; });
    });
    while (!done) {
      io.run_one();
      io.poll();
      flush_queue.flush();
    }
    client.join();
    return received;
  }

  net::IdleClock idle_clock;
  asio::io_context io;
  net::FlushQueue flush_queue;
  std::unique_ptr<net::HttpServer> server;
};

TEST_F(HttpServerTest, RespondsAndCloses) {
  const Bytes response = exchange({"GET /a HTTP/1.1\r\nHost: x\r\n\r\n"});
  EXPECT_TRUE(response.starts_with("HTTP/1.1 200 OK\r\n"));
  EXPECT_TRUE(response.ends_with("\r\n\r\nyou asked for /a"));
}

TEST_F(HttpServerTest, FragmentedRequest) {
  EXPECT_TRUE(exchange({"GE", "T /a HTTP/1.1\r", "\n\r", "\n"}).ends_with("you asked for /a"));
}

TEST_F(HttpServerTest, RejectsOversizedHeader) {
  const Bytes response = exchange({"GET /a HTTP/1.1\r\nX: " + Bytes(10'000, 'x')});
  EXPECT_TRUE(response.starts_with("HTTP/1.1 431 ")) << response;
}

TEST_F(HttpServerTest, StalledRequestsDoNotBlockOthers) {
  asio::io_context client_io;
  std::vector<asio::ip::tcp::socket> unfinished;
  for (int i = 0; i < 70; ++i) {
    auto& socket = unfinished.emplace_back(client_io);
    socket.connect({asio::ip::make_address("127.0.0.1"), server->port()});
    asio::write(socket, asio::buffer("G", 1));
    io.poll();
  }
  EXPECT_TRUE(exchange({"GET /a HTTP/1.1\r\n\r\n"}).ends_with("you asked for /a"));
}

TEST_F(HttpServerTest, PortInUse) {
  const auto second = net::HttpServer::open(io, flush_queue, {"127.0.0.1", server->port()},
                                            [](BytesView) { return net::HttpResponse{}; });
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().code, ErrorCode::kBusy);
}

}  // namespace
}  // namespace kvcluster::server
