#include "net/client_connection.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <asio/steady_timer.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/idle_clock.hpp"
#include "net/loop.hpp"
#include "net/raw_client.hpp"

namespace kvcluster::net {
namespace {

// Serves one connection at a time. Tests customize the handler through `serve` and `handle_eof`.
class ClientConnectionTest : public testing::Test, protected ClientHandler {
 protected:
  void SetUp() override {
    ListenerHandlers handlers;
    handlers.client = [this](Incoming incoming) {
      connection = ClientConnection::start(std::move(incoming), loop.flush_queue, *this, options);
    };
    auto opened = Listener::open(loop.io, {}, std::move(handlers));
    ASSERT_TRUE(opened) << opened.error().context;
    listener = std::move(*opened);
  }
  void TearDown() override {
    if (connection) connection->close();
  }

  std::size_t on_bytes(ClientConnection& conn, BytesView bytes) override {
    ++calls;
    return serve(conn, bytes);
  }
  void on_closed(ClientConnection& /*from*/, const std::string& reason) override {
    close_reasons.push_back(reason);
    connection.reset();
  }
  bool on_end_of_input(ClientConnection& conn) override { return handle_eof(conn); }
  bool is_waiting(ClientConnection& /*from*/) override {
    ++idle_checks;
    return waiting;
  }

  static std::size_t echo(ClientConnection& conn, BytesView bytes) {
    conn.output().append(bytes);
    return bytes.size();
  }
  // Consumes only complete lines.
  static std::size_t echo_lines(ClientConnection& conn, BytesView bytes) {
    const std::size_t end = bytes.rfind('\n');
    if (end == BytesView::npos) return 0;
    return echo(conn, bytes.substr(0, end + 1));
  }

  IdleClock idle_clock;
  Loop loop;
  ClientOptions options;
  std::unique_ptr<Listener> listener;
  std::shared_ptr<ClientConnection> connection;
  std::function<std::size_t(ClientConnection&, BytesView)> serve = echo;
  std::function<bool(ClientConnection&)> handle_eof = [](ClientConnection&) { return false; };
  std::vector<std::string> close_reasons;
  int calls = 0;
  bool waiting = false;
  int idle_checks = 0;
};

TEST_F(ClientConnectionTest, DeliversInitialAndLaterBytes) {
  RawClient client(loop, listener->address());
  client.send("first ");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "first "; }));
  client.send("second");
  EXPECT_TRUE(loop.run_until([&] { return client.received() == "first second"; }));
}

TEST_F(ClientConnectionTest, BuffersUnconsumedInput) {
  serve = echo_lines;
  RawClient client(loop, listener->address());
  client.send("one\ntw");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "one\n"; }));
  client.send("o\n");
  EXPECT_TRUE(loop.run_until([&] { return client.received() == "one\ntwo\n"; }));
}

TEST_F(ClientConnectionTest, EchoesLargePayload) {
  RawClient client(loop, listener->address());
  std::string sent(20U << 20U, '\0');
  for (std::size_t i = 0; i < sent.size(); ++i) sent[i] = static_cast<char>(i * 31 + i / 257);
  client.send(sent);
  ASSERT_TRUE(loop.run_until([&] { return client.received().size() >= sent.size(); }));
  EXPECT_TRUE(client.received() == sent);
}

TEST_F(ClientConnectionTest, FlushesOncePerIteration) {
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "x"; }));
  connection->output() += "a";
  connection->output() += "b";
  loop.io.poll();
  EXPECT_EQ(connection->output_bytes(), 2U)
      << "output must be buffered until the end of the iteration";
  loop.flush_queue.flush();
  EXPECT_EQ(connection->output_bytes(), 0U);
  EXPECT_TRUE(loop.run_until([&] { return client.received() == "xab"; }));
}

TEST_F(ClientConnectionTest, ReportsClientClose) {
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "x"; }));
  client.close();
  ASSERT_TRUE(loop.run_until([&] { return !close_reasons.empty(); }));
  EXPECT_EQ(close_reasons, std::vector<std::string>{"closed by the client"});
  EXPECT_EQ(listener->open_clients(), 0U);
}

TEST_F(ClientConnectionTest, RepliesAfterHalfClose) {
  handle_eof = [](ClientConnection& conn) {
    conn.output() += "late reply";
    conn.close_after_flush();
    return true;
  };
  RawClient client(loop, listener->address());
  client.send("x");
  client.shutdown_send();
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_EQ(client.received(), "xlate reply");
}

TEST_F(ClientConnectionTest, CloseAfterFlushSendsReply) {
  serve = [](ClientConnection& conn, BytesView bytes) {
    conn.output() += "+OK\r\n";
    conn.close_after_flush();
    return bytes.size();
  };
  RawClient client(loop, listener->address());
  client.send("QUIT\r\n");
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_EQ(client.received(), "+OK\r\n");
  client.close();
  ASSERT_TRUE(loop.run_until([&] { return !close_reasons.empty(); }));
}

TEST_F(ClientConnectionTest, CloseAfterFlushDiscardsInput) {
  serve = [](ClientConnection& conn, BytesView bytes) {
    conn.output() += "bye";
    conn.close_after_flush();
    return bytes.size();
  };
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  client.send(std::string(100'000, 'y'));
  client.shutdown_send();
  ASSERT_TRUE(loop.run_until([&] { return !close_reasons.empty(); }));
  EXPECT_EQ(calls, 1);
  EXPECT_EQ(client.received(), "bye");
}

TEST_F(ClientConnectionTest, ClosesOnOversizedCommand) {
  options.max_input_bytes = 10'000;
  serve = echo_lines;
  RawClient client(loop, listener->address());
  client.send(std::string(20'000, 'x'));
  ASSERT_TRUE(loop.run_until([&] { return !close_reasons.empty(); }));
  EXPECT_EQ(close_reasons[0], "the command exceeds the input buffer limit of 10000 bytes");
}

TEST_F(ClientConnectionTest, DeliversNothingWhilePaused) {
  serve = [](ClientConnection& conn, BytesView bytes) {
    conn.pause_reading();
    return echo(conn, bytes.substr(0, 1));
  };
  RawClient client(loop, listener->address());
  client.send("abc");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "a"; }));
  loop.io.poll();
  EXPECT_EQ(calls, 1);
  connection->resume_reading();
  EXPECT_EQ(calls, 1) << "resume_reading() must not call the handler synchronously";
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "ab"; }));
  connection->resume_reading();
  EXPECT_TRUE(loop.run_until([&] { return client.received() == "abc"; }));
}

TEST_F(ClientConnectionTest, ClosesIdleClient) {
  options.idle_timeout = std::chrono::milliseconds(20);
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_EQ(close_reasons, std::vector<std::string>{"idle timeout"});
}

TEST_F(ClientConnectionTest, WaitingClientIsNotIdle) {
  options.idle_timeout = std::chrono::milliseconds(5);
  waiting = true;
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return idle_checks >= 3; }));
  EXPECT_TRUE(close_reasons.empty());
  waiting = false;
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_EQ(close_reasons, std::vector<std::string>{"idle timeout"});
}

// Simulates a slow link. The client reads small chunks for longer than the close timeout.
TEST_F(ClientConnectionTest, SlowReaderExtendsCloseTimeout) {
  constexpr std::size_t kReplyBytes = 16U << 20U;  // exceeds the kernel's socket buffers
  options.close_timeout = std::chrono::milliseconds(400);
  serve = [](ClientConnection& conn, BytesView bytes) {
    conn.output().append(kReplyBytes, 'r');
    conn.close_after_flush();
    return bytes.size();
  };
  asio::ip::tcp::socket client(loop.io);
  client.connect({asio::ip::make_address("127.0.0.1"), listener->address().port});
  client.write_some(asio::buffer("x", 1));
  client.non_blocking(true);
  asio::steady_timer timer(loop.io);
  const auto slow_until = std::chrono::steady_clock::now() + 3 * options.close_timeout;
  std::vector<char> chunk(256U << 10U);
  std::size_t received = 0;
  bool at_eof = false;
  const std::function<void()> read = [&] {
    std::error_code error;
    received += client.read_some(asio::buffer(chunk), error);
    at_eof = error && error != asio::error::would_block;
    const bool slow = std::chrono::steady_clock::now() < slow_until;
    timer.expires_after(std::chrono::milliseconds(slow ? 40 : 0));
    timer.async_wait([&](const std::error_code& cancelled) {
      if (!cancelled && !at_eof) read();
    });
  };
  read();
  EXPECT_TRUE(loop.run_until([&] { return at_eof; }));
  EXPECT_EQ(received, kReplyBytes);
  timer.cancel();
  loop.iterate_once();
}

TEST_F(ClientConnectionTest, CloseInsideCallback) {
  serve = [this](ClientConnection& conn, BytesView /*bytes*/) {
    conn.close();
    connection.reset();
    return std::size_t{0};
  };
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_TRUE(close_reasons.empty()) << "a close by the owner must not be reported";
}

TEST_F(ClientConnectionTest, ClientDisconnectsDuringWrite) {
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return client.received() == "x"; }));
  connection->output().append(8U << 20U, 'r');
  loop.flush_queue.flush();
  client.close();
  EXPECT_TRUE(loop.run_until([&] { return !close_reasons.empty(); }));
  EXPECT_EQ(close_reasons.size(), 1U);
}

TEST(ClientConnection, PendingReadMayOutliveFlushQueue) {
  // The io_context is destroyed last. It destroys the pending read, which owns the connection.
  auto io = std::make_unique<asio::io_context>();
  {
    FlushQueue flush_queue;
    struct NullHandler final : ClientHandler {
      std::size_t on_bytes(ClientConnection&, BytesView bytes) override { return bytes.size(); }
      void on_closed(ClientConnection&, const std::string&) override {}
    } handler;
    std::shared_ptr<ClientConnection> connection;
    ListenerHandlers handlers;
    handlers.client = [&](Incoming incoming) {
      connection = ClientConnection::start(std::move(incoming), flush_queue, handler, {});
    };
    auto listener = Listener::open(*io, {}, std::move(handlers));
    ASSERT_TRUE(listener);
    asio::ip::tcp::socket client(*io);
    client.connect({asio::ip::make_address("127.0.0.1"), (*listener)->address().port});
    asio::write(client, asio::buffer("x", 1));
    while (!connection) io->run_one();
    io->poll();
    connection->output() += "never sent";
  }
  io.reset();
}

}  // namespace
}  // namespace kvcluster::net
