// A fixture that runs Clients with in-memory sockets, a manual clock and a real state machine.
// Tests send inline commands, and read the replies as text, such as "OK [message c hi] -ERR ...".
#pragma once

#include <gmock/gmock.h>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "frontend/clients/clients.hpp"
#include "frontend/fake_node_view.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::frontend {

// The client's end of a connection.
struct TestClient {
  std::string source;
  std::uint64_t id = 0;
  bool is_open = true;
  bool reads = true;  // if false, the output stays in the node
  bool has_hung_up = false;
  Duration age{};  // when the node accepts the connection
  Duration round_trip{};
  std::size_t buffer_bytes = 0;  // the memory that the socket reports
  Bytes input;                   // not yet consumed by the node
  wire::OutputBuffer output;
  Bytes received;

  // Set through the Socket.
  Flow flow = Flow::kReading;
  Duration idle_timeout{};
  bool is_input_due = false;
  bool is_flush_due = false;
  bool was_flushed_early = false;
  bool is_closing = false;
};

class ClientsTest : public ::testing::Test, node::EventLog, kv::ChangeObserver {
 protected:
  using Outcome = replica::Completion::Outcome;
  struct Request {
    std::uint64_t id = 0;
    bool is_write = false;
    Bytes encoded;
    Instant throttled_since;
  };
  struct View final : FakeNodeView {
    [[nodiscard]] WallMillis wall() const override;
    [[nodiscard]] std::shared_ptr<node::Export> begin_export() override { return rdb; }
    std::shared_ptr<node::Export> rdb = std::make_shared<node::Export>();
  };

  ClientsTest();

  // The client's address is `source`, and its port is its connection ID.
  TestClient& connect(std::string source = "a");
  // Accepts a connection that has waited in the kernel's queue for `age`.
  TestClient& accept_queued(Duration age, bool has_hung_up);
  // Connects, runs `commands` and discards the replies.
  TestClient& connect_with(BytesView commands);
  void disconnect(TestClient& client);
  // Sends commands that are separated by semicolons, and returns replies().
  std::string call(TestClient& client, BytesView commands);
  // Runs commands on a temporary connection.
  std::string call(BytesView commands);
  // Runs the node, and returns what the client has received since the last call.
  std::string replies(TestClient& client);
  // Returns a field of the client's line in CLIENT LIST.
  std::string field(const TestClient& client, const std::string& name);
  std::uint64_t hits(BytesView limit) {
    return clients.parts().stats.limit_hits.counts().at(limit);
  }

  // Continues as another node with the same state. The connections and requests of this one vanish.
  void replace_node();

  // Runs event loop iterations until only timers remain.
  void run();
  void advance(Duration time);
  // Executes the held requests, and holds no further ones.
  void release();
  // Executes only the oldest held request.
  void release_one();
  // Completes the oldest held request without executing it.
  void complete(Outcome outcome, kv::Reply reply = {});
  // Passes a message to the subscribers, as if a new entry had published it.
  void publish(Bytes channel, Bytes message);

  kv::MapTable table;
  kv::StateMachine state{table};
  node::ChangeRing ring{8U << 20U};
  View view;
  settings::NodeOptions& options = view.node_options;
  bool holds_requests = false;
  std::deque<Request> held;
  std::vector<replica::Outgoing> to_peers;
  std::vector<std::string> log;
  std::deque<TestClient> all_clients;
  Clients clients{view, *this};

 private:
  TestClient& accept(TestClient& client);
  void execute(const Request& request);
  void flush(TestClient& client);

  [[nodiscard]] bool is_enabled(node::LogLevel /*level*/) const override { return true; }
  void write(node::LogLevel level, std::string_view message,
             std::initializer_list<node::LogField> fields) override;
  void changed(const kv::Change& change) override;
  void published(const kv::Publication& publication) override;
  void flushed() override { ring.flushed(); }
  void applied(Index index) override { ring.applied(index); }
  void restored(Index index) override { ring.restored(index); }

  script::LuaEngine scripts_;
  node::AppliedEvents events_;
};

}  // namespace kvcluster::frontend
