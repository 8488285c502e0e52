#include "frontend/clients_fixture.hpp"

#include <algorithm>
#include <utility>

#include "kv/machine/dry_run.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::frontend {
namespace {

class TestSocket final : public Socket {
 public:
  TestSocket(TestClient& client, MemoryShare::Total total)
      : client_(client), memory_(std::move(total)) {}
  ~TestSocket() override {
    client_.is_open = false;
    client_.output.close();
  }

  [[nodiscard]] std::string remote() const override {
    return client_.source + ":" + std::to_string(client_.id);
  }
  [[nodiscard]] std::string source() const override { return client_.source; }
  [[nodiscard]] wire::OutputBuffer& output() override { return client_.output; }
  void schedule_flush() override { client_.is_flush_due = true; }
  void schedule_early_flush() override { client_.is_flush_due = client_.was_flushed_early = true; }
  [[nodiscard]] bool has_unused_input() const override { return !client_.input.empty(); }
  [[nodiscard]] bool has_hung_up() const override { return client_.has_hung_up; }
  [[nodiscard]] Duration age() const override { return client_.age; }
  [[nodiscard]] Duration acknowledge_input() override { return client_.round_trip; }
  void close_after_flush() override { client_.is_closing = client_.is_flush_due = true; }
  void set_flow(Flow flow) override {
    client_.flow = flow;
    client_.is_input_due = true;
  }
  void set_limits(std::size_t /*max_input_bytes*/, Duration idle_timeout) override {
    client_.idle_timeout = idle_timeout;
  }
  void update_memory_usage() override { memory_.set(client_.buffer_bytes); }
  [[nodiscard]] std::size_t memory_bytes() const override {
    return memory_.bytes() + client_.output.referenced_bytes();
  }

 private:
  TestClient& client_;
  MemoryShare memory_;
};

std::string replies_as_text(const std::vector<kv::Reply>& replies) {
  std::string text;
  for (const kv::Reply& reply : replies) {
    if (&reply != replies.data()) text += ' ';
    if (const auto* array = std::get_if<kv::Array>(&reply.value)) {
      text.append("[").append(replies_as_text(array->items)).append("]");
    } else if (const auto* bulk = std::get_if<kv::BulkString>(&reply.value)) {
      text += bulk->bytes;
    } else if (const auto* simple = std::get_if<kv::SimpleString>(&reply.value)) {
      text += simple->text;
    } else if (const auto* error = std::get_if<kv::ErrorReply>(&reply.value)) {
      text.append("-").append(error->text);
    } else if (const auto* number = std::get_if<std::int64_t>(&reply.value)) {
      text += std::to_string(*number);
    } else {
      text += std::holds_alternative<kv::Nil>(reply.value) ? "nil" : "?";
    }
  }
  return text;
}

}  // namespace

WallMillis ClientsTest::View::wall() const {
  return FakeNodeView::wall() +
         static_cast<WallMillis>((time - Instant{}) / std::chrono::milliseconds(1));
}

ClientsTest::ClientsTest() {
  view.time += std::chrono::hours(1);
  view.machine = &state;
  view.ring = &ring;
  options.memory_bytes = 64U << 20U;  // 9.6 MiB for the clients
  options.limits = {};
  state.set_observer(this);
  state.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "");
}

TestClient& ClientsTest::connect(std::string source) {
  TestClient& client = all_clients.emplace_back();
  client.source = std::move(source);
  return accept(client);
}

TestClient& ClientsTest::accept_queued(Duration age, bool has_hung_up) {
  TestClient& client = all_clients.emplace_back();
  client.age = age;
  client.has_hung_up = has_hung_up;
  return accept(client);
}

TestClient& ClientsTest::accept(TestClient& client) {
  client.id = clients.parts().stats.counters.connections_accepted + 1;
  EXPECT_EQ(clients.accept(std::make_unique<TestSocket>(client, clients.memory_total())),
            client.id);
  return client;
}

TestClient& ClientsTest::connect_with(BytesView commands) {
  TestClient& client = connect();
  EXPECT_THAT(call(client, commands), ::testing::Not(::testing::ContainsRegex("-[A-Z]{3}")));
  return client;
}

void ClientsTest::disconnect(TestClient& client) {
  if (client.is_open) clients.on_closed(client.id);
  run();
}

std::string ClientsTest::call(TestClient& client, BytesView commands) {
  client.input.append(commands).push_back('\n');
  std::ranges::replace(client.input, ';', '\n');
  client.is_input_due = true;
  return replies(client);
}

std::string ClientsTest::call(BytesView commands) {
  TestClient& client = connect();
  std::string text = call(client, commands);
  disconnect(client);
  return text;
}

std::string ClientsTest::replies(TestClient& client) {
  run();
  std::vector<kv::Reply> parsed;
  wire::RespReplyParser parser;
  BytesView rest = client.received;
  for (; parser.parse(rest) == wire::RespReplyParser::Outcome::kReply;
       rest.remove_prefix(parser.consumed()))
    parsed.push_back(parser.take_reply());
  EXPECT_EQ(rest, "");
  client.received.clear();
  return replies_as_text(parsed);
}

std::string ClientsTest::field(const TestClient& client, const std::string& name) {
  const std::string line = call("CLIENT LIST ID " + std::to_string(client.id));
  const std::size_t begin = line.find(" " + name + "=") + name.size() + 2;
  return line.substr(begin, line.find(' ', begin) - begin);
}

void ClientsTest::replace_node() {
  std::destroy_at(&clients);
  all_clients.clear();
  held.clear();
  options.id = NodeId(options.id.value() + 1);
  std::construct_at(&clients, view, static_cast<node::EventLog&>(*this));
}

void ClientsTest::run() {
  for (int iteration = 0; iteration < 1000; ++iteration) {
    for (TestClient& client : all_clients) {
      if (std::exchange(client.is_input_due, false) && client.is_open && !client.is_closing &&
          client.flow != Flow::kPaused && !client.input.empty()) {
        client.input.erase(0, clients.on_input(client.id, client.input));
      }
    }
    for (replica::Outgoing& message : clients.poll(view.time))
      to_peers.push_back(std::move(message));
    replica::RequestBatch& batch = clients.batch();
    for (const auto& item : batch.items()) {
      held.push_back({item.id, item.mode == replica::RequestBatch::Mode::kWrite,
                      batch.buffer().substr(item.offset, item.size), item.throttled_since});
    }
    batch.clear();
    clients.begin_replies();
    for (; !holds_requests && !held.empty(); held.pop_front()) execute(held.front());
    for (TestClient& client : all_clients) flush(client);
    if (batch.items().empty() && clients.next_poll() > view.time &&
        std::ranges::none_of(all_clients, &TestClient::is_input_due)) {
      return;
    }
  }
  FAIL() << "the event loop does not become idle";
}

void ClientsTest::advance(Duration time) {
  view.time += time;
  run();
}

void ClientsTest::release() {
  holds_requests = false;
  run();
}

void ClientsTest::release_one() {
  execute(held.at(0));
  held.pop_front();
}

void ClientsTest::complete(Outcome outcome, kv::Reply reply) {
  clients.complete(
      {.id = held.at(0).id, .outcome = outcome, .index = {}, .reply = std::move(reply)});
  held.pop_front();
}

void ClientsTest::publish(Bytes channel, Bytes message) {
  published({std::move(channel), std::move(message)});
  state.apply_empty({.index = state.applied().next(), .term = Term(1)}, "", false);
  clients.notify(std::exchange(events_, {}));
}

void ClientsTest::execute(const Request& request) {
  Bytes encoded = request.encoded;
  if (!request.is_write)
    return clients.complete({.id = request.id,
                             .index = {},
                             .reply = state.read(encoded, 0, {}, &scripts_),
                             .applied = state.applied()});
  if (kv::needs_dry_run(encoded))
    encoded =
        state.dry_run(&scripts_).evaluate({.request = request.encoded}, options.limits).request;
  Bytes payload;
  kv::StateMachine::encode_entry(view.wall(), encoded, payload);
  const Index index = state.applied().next();
  clients.complete({.id = request.id,
                    .index = index,
                    .reply = state.apply({index, Term(1)}, payload),
                    .applied = index});
  clients.on_entries_applied();
  clients.notify(std::exchange(events_, {}));
}

void ClientsTest::flush(TestClient& client) {
  if (!client.is_open || !client.reads || !std::exchange(client.is_flush_due, false)) return;
  if (client.output.is_closed()) client.output.close();
  for (wire::OutputBuffer::Scratch scratch; client.output.size() > 0;) {
    const BytesView sent = client.output.front(scratch);
    client.received += sent;
    client.output.consume(sent.size());
  }
  if (!client.is_closing && client.flow != Flow::kReading) clients.on_drained(client.id);
  if (client.is_open && client.is_closing) clients.on_closed(client.id);
}

void ClientsTest::write(node::LogLevel /*level*/, std::string_view message,
                        std::initializer_list<node::LogField> /*fields*/) {
  log.emplace_back(message);
}

void ClientsTest::changed(const kv::Change& change) {
  ring.changed(change);
  events_.keys.emplace_back(change.database, change.key);
}

void ClientsTest::published(const kv::Publication& publication) {
  events_.messages.push_back({ring.last().next(), publication});
}

}  // namespace kvcluster::frontend
