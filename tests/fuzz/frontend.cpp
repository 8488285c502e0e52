// Fuzzes one client connection to a leader that applies requests immediately. For any input and any
// chunking, every request must get a well-formed reply, and an unauthenticated client must not be
// able to submit requests.
#include <optional>

#include "base/check.hpp"
#include "frontend/connection/connection.hpp"
#include "frontend/fake_node_view.hpp"
#include "fuzz/fuzz_input.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::frontend {
namespace {

class FuzzConnection {
 public:
  explicit FuzzConnection(bool require_auth) {
    if (require_auth) view_.node_options.password = "6ad1f08e-2c0b-44b1-9e05-0d6c15b7e7f3";
    view_.machine = &state_;
    view_.ring = &ring_;
    state_.set_observer(&ring_);
    connection_.emplace(1, "127.0.0.1:55555", parts_, output_);
    state_.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "");
  }

  void send(BytesView chunk, std::uint8_t outcome) {
    input_ += chunk;
    // Each iteration completes the pending requests, which lets a blocked pipeline resume.
    for (std::size_t consumed = 1; consumed > 0 && !connection_->client().is_closing();) {
      consumed = connection_->feed(input_);
      KV_CHECK(consumed <= input_.size(), "consumed bytes must not exceed the input");
      input_.erase(0, consumed);
      if (complete_requests(outcome) > 0) consumed = 1;
      if (connection_->client().is_paused()) {  // skip the delay after a failed AUTH
        view_.time = connection_->client().paused_until;
        connection_->on_pause_end();
        consumed = 1;
      }
      if (connection_->blocker().active()) {  // time out a blocking command
        connection_->blocker().unblock(kv::Reply::nil());
        consumed = 1;
      }
    }
    std::size_t revisions = 1000;
    (void)connection_->push_changes(ring_, std::size_t{1} << 16U, revisions, true);
    KV_CHECK(connection_->queue().empty() && !connection_->blocker().active() &&
                 !connection_->client().is_paused() && !connection_->flow().awaits_reply() &&
                 connection_->in_flight_bytes() == 0,
             "every request must get a reply");
    check_output();
  }

 private:
  std::size_t complete_requests(std::uint8_t outcome) {
    const auto items = parts_.batch.items();
    for (const auto& item : items) {
      const BytesView request = BytesView(parts_.batch.buffer()).substr(item.offset, item.size);
      KV_CHECK(connection_->client().authenticated ||
                   kv::peek_operation(request) == kv::Operation::kAppliedIndex,
               "an unauthenticated client may only make the node catch up, for AUTH");
      replica::Completion completion{.id = item.id, .outcome = {}, .index = {}, .reply = {}};
      if (outcome < 5) {
        completion.outcome = static_cast<replica::Completion::Outcome>(outcome);
        completion.reply = kv::Reply::error("ERR refused");
      } else {
        completion.reply = run(request, item.mode == replica::RequestBatch::Mode::kWrite);
        completion.index = state_.applied();
      }
      connection_->complete(std::move(completion));
    }
    parts_.batch.clear();
    return items.size();
  }

  kv::Reply run(BytesView request, bool is_write) {
    if (!is_write) return state_.read(request, view_.wall(), {}, &scripts_);
    const Bytes payload = kv::prepare_entry(state_, view_.wall(), request, {}, &scripts_);
    return state_.apply({.index = state_.applied().next(), .term = Term(1)}, payload);
  }

  void check_output() {
    wire::RespReplyParser parser;
    for (BytesView remaining = output_.tail(); !remaining.empty();
         remaining.remove_prefix(parser.consumed())) {
      KV_CHECK(parser.parse(remaining) == wire::RespReplyParser::Outcome::kReply,
               "replies must be complete");
    }
    output_.consume(output_.size());
  }

  FakeNodeView view_;
  node::ChangeRing ring_{4096};
  Parts parts_{view_, kPartsCallbacks};
  Bytes input_;
  wire::OutputBuffer output_;
  std::optional<Connection> connection_;
  kv::MapTable table_;
  kv::StateMachine state_{table_};
  script::LuaEngine scripts_;
};

}  // namespace
}  // namespace kvcluster::frontend

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::fuzz::FuzzInput input(data, size);
  kvcluster::frontend::FuzzConnection connection(input.flag());
  const std::size_t chunk_size = std::size_t{input.byte()} + 1;
  const std::uint8_t outcome = input.byte();
  while (!input.at_end()) connection.send(input.raw(chunk_size), outcome);
  return 0;
}
