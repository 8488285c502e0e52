// Tests what a subscriber receives while its node applies old entries again during a repair.
#include <gmock/gmock.h>

#include <memory>
#include <string>

#include "frontend/clients/clients.hpp"
#include "frontend/fake_node_view.hpp"
#include "node/silent_log.hpp"

namespace kvcluster::frontend {
namespace {

// Never sends its output, so close_after_flush() leaves it open.
class UnflushedSocket final : public Socket {
 public:
  std::string remote() const override { return "127.0.0.1:1"; }
  std::string source() const override { return "127.0.0.1"; }
  wire::OutputBuffer& output() override { return output_; }
  void schedule_flush() override {}
  bool has_hung_up() const override { return false; }
  void close_after_flush() override {}
  void set_flow(Flow /*flow*/) override {}
  void set_limits(std::size_t /*max_input_bytes*/, Duration /*idle_timeout*/) override {}
  void update_memory_usage() override {}
  std::size_t memory_bytes() const override { return 0; }

 private:
  wire::OutputBuffer output_;
};

TEST(RepairMessages, SubscriberReceivesEachMessageOnce) {
  FakeNodeView view;
  node::SilentLog log;
  Clients clients(view, log);
  auto socket = std::make_unique<UnflushedSocket>();
  const wire::OutputBuffer& output = socket->output();
  const BytesView command = "SUBSCRIBE c\r\n";
  const std::uint64_t id = clients.accept(std::move(socket));
  ASSERT_EQ(clients.on_input(id, command), 0U) << "SUBSCRIBE catches up first";
  clients.complete(
      {.id = clients.batch().items().front().id, .index = {}, .reply = kv::Reply::integer(1)});
  ASSERT_EQ(clients.on_input(id, command), command.size());
  const BytesView message = "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n";
  const auto count_received = [&](std::initializer_list<std::uint64_t> indexes) {
    node::AppliedEvents events;
    for (const std::uint64_t index : indexes) events.messages.push_back({Index(index), {"c", "m"}});
    const std::size_t before = output.size();
    clients.notify(events);
    return (output.size() - before) / message.size();
  };
  EXPECT_EQ(count_received({1001, 1002, 1002}), 3U) << "one entry can publish several messages";
  EXPECT_EQ(count_received({1001}), 0U);
  EXPECT_EQ(count_received({1002, 1002, 1003}), 1U);
}

}  // namespace
}  // namespace kvcluster::frontend
