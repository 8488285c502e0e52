// A fixture that runs Clients against a fake node, using real loopback sockets.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <asio/buffer.hpp>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <chrono>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "frontend/pipeline_fixture.hpp"
#include "net/idle_clock.hpp"
#include "net/ip_address.hpp"
#include "net/listener.hpp"
#include "server/client_socket.hpp"

namespace kvcluster::server {

class ClientsTest : public ::testing::Test {
 public:
  ~ClientsTest() override {
    listener.reset();
    server.reset();
    io.restart();
    io.poll();
  }

 protected:
  using Outcome = replica::Completion::Outcome;
  using tcp = asio::ip::tcp;

  // Starts listening. Set view.node_options first.
  void open() {
    server = std::make_unique<frontend::Clients>(view, log);
    auto opened =
        net::Listener::open(io, {.max_clients = view.node_options.client_limits.max_connections},
                            {.client =
                                 [this](net::Incoming incoming) {
                                   accepted_fd = incoming.stream.socket().native_handle();
                                   accept_client(std::move(incoming), flush_queue,
                                                 view.node_options.client_limits, *server);
                                 },
                             .peer = nullptr,
                             .evict_for =
                                 [this](const std::string& remote) {
                                   return server->evict_for(net::source_address(remote));
                                 }});
    ASSERT_TRUE(opened);
    listener = std::move(*opened);
  }

  // `from` is the source address, which can be any address in 127.0.0.0/8.
  tcp::socket connect(const char* from = "127.0.0.1") {
    tcp::socket socket(client_io, tcp::endpoint(asio::ip::make_address(from), 0));
    socket.connect({asio::ip::make_address("127.0.0.1"), listener->address().port});
    socket.non_blocking(true);
    return socket;
  }
  static void send(tcp::socket& socket, BytesView bytes) {
    std::error_code error;
    const std::size_t sent = socket.write_some(asio::buffer(bytes), error);
    ASSERT_FALSE(error) << error.message();
    ASSERT_EQ(sent, bytes.size());
  }

  // Runs the event loop until `done` returns true. Each iteration advances the node's clock by 1
  // ms. Returns false on timeout.
  bool run_until(const std::function<bool()>& done) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    while (!done()) {
      if (std::chrono::steady_clock::now() > deadline) return false;
      io.restart();
      io.run_one_for(std::chrono::milliseconds(1));
      view.time += std::chrono::milliseconds(1);
      io.poll();
      EXPECT_TRUE(server->poll(view.now()).empty());
      process_requests();
      flush_queue.flush();
    }
    return true;
  }
  // Reads at least `size` bytes.
  Bytes receive(tcp::socket& socket, std::size_t size) {
    Bytes received;
    EXPECT_TRUE(run_until([&] {
      read_more(socket, received);
      return received.size() >= size;
    })) << "received only: "
        << received;
    return received;
  }
  // Reads until the server closes the connection.
  Bytes receive_all(tcp::socket& socket) {
    Bytes received;
    EXPECT_TRUE(run_until([&] { return read_more(socket, received); }));
    return received;
  }
  // Appends the available bytes to `received`. Returns true at the end of the stream.
  static bool read_more(tcp::socket& socket, Bytes& received) {
    char buffer[64 << 10];
    std::error_code error;
    while (!error) {
      const std::size_t size = socket.read_some(asio::buffer(buffer), error);
      received.append(buffer, size);
    }
    return error != asio::error::would_block;
  }

  void process_requests() {
    for (const auto& item : server->batch().items()) {
      pending.push_back(item);
      requests[item.id] = server->batch().buffer().substr(item.offset, item.size);
    }
    request_count += server->batch().items().size();
    server->batch().clear();
    if (!auto_reply) return;
    for (const auto& item : std::exchange(pending, {})) {
      server->complete(
          {.id = item.id, .outcome = Outcome::kReplied, .index = Index(1), .reply = *auto_reply});
    }
  }

  // Returns a connection that the server has already accepted.
  tcp::socket connect_and_ping(const char* from = "127.0.0.1") {
    tcp::socket socket = connect(from);
    send(socket, "PING\r\n");
    EXPECT_EQ(receive(socket, 7), "+PONG\r\n") << from;
    return socket;
  }

  class RecordingLog final : public node::EventLog {
   public:
    [[nodiscard]] bool is_enabled(node::LogLevel) const override { return true; }
    void write(node::LogLevel, std::string_view message,
               std::initializer_list<node::LogField>) override {
      lines.emplace_back(message);
    }
    std::vector<std::string> lines;
  };

  RecordingLog log;
  frontend::FakeNodeView view;
  // The reply to every request. If unset, requests accumulate in `pending`.
  std::optional<kv::Reply> auto_reply = kv::Reply::ok();
  std::vector<replica::RequestBatch::Item> pending;
  std::map<std::uint64_t, Bytes> requests;  // encoded, by ID
  std::size_t request_count = 0;
  int accepted_fd = -1;  // the most recently accepted socket

  net::IdleClock idle_clock;
  asio::io_context io;
  asio::io_context client_io;
  net::FlushQueue flush_queue;
  std::unique_ptr<frontend::Clients> server;
  std::unique_ptr<net::Listener> listener;
};

}  // namespace kvcluster::server
