// One client connection to a leader that applies requests immediately. It checks that every request
// gets a reply, and that an unauthenticated client cannot submit requests.
#pragma once

#include <algorithm>
#include <optional>

#include "base/check.hpp"
#include "frontend/connection/connection.hpp"
#include "frontend/fake_node_view.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::frontend {

inline void check_replies(BytesView output) {
  for (wire::RespReplyParser parser; !output.empty(); output.remove_prefix(parser.consumed())) {
    KV_CHECK(parser.parse(output) == wire::RespReplyParser::Outcome::kReply,
             "replies must be complete");
  }
}

// The output of a stream consists of frames.
inline void check_output(BytesView output) {
  for (wire::StreamFrame frame; !output.empty();) {
    const auto size = wire::decode_stream_frame(output, frame);
    if (!size) return check_replies(output);
    KV_CHECK(*size > 0 && *size + frame.output_bytes <= output.size(), "frames must be complete");
    check_replies(output.substr(*size, frame.output_bytes));
    output.remove_prefix(*size + frame.output_bytes);
  }
}

class FuzzConnection {
 public:
  static constexpr BytesView kPassword = "6ad1f08e-2c0b-44b1-9e05-0d6c15b7e7f3";

  explicit FuzzConnection(bool require_auth, BytesView genesis = {}) {
    if (require_auth) view_.node_options.password = kPassword;
    view_.machine = &state_;
    view_.ring = &ring_;
    state_.set_observer(&ring_);
    reconnect();
    state_.apply_genesis({.index = Index(1), .term = Term(1)}, {}, genesis);
  }

  void reconnect() {
    input_.clear();
    connection_.emplace(++connections_, "127.0.0.1:55555", parts_, output_);
  }
  [[nodiscard]] const NodeView& view() const { return view_; }

  // Returns the new output.
  Bytes send(BytesView chunk, std::uint8_t outcome) {
    input_ += chunk;
    // Each iteration completes the pending requests, which lets a blocked pipeline resume.
    for (std::size_t consumed = 1; consumed > 0 && !connection_->client().is_closing();) {
      consumed = connection_->feed(input_);
      KV_CHECK(consumed <= input_.size(), "consumed bytes must not exceed the input");
      // The commands before a RESET may have had a login.
      const bool may_submit = connection_->client().authenticated || has_reset(consumed);
      input_.erase(0, consumed);
      if (complete_requests(outcome, may_submit) > 0) consumed = 1;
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
    connection_->on_output();
    Bytes output;
    for (wire::OutputBuffer::Scratch scratch; output_.size() > 0;) {
      const BytesView part = output_.front(scratch);
      output += part;
      output_.consume(part.size());
    }
    return output;
  }

 private:
  [[nodiscard]] bool has_reset(std::size_t consumed) const {
    const auto lower = [](char c) { return c | 0x20; };
    return !std::ranges::search(BytesView(input_).substr(0, consumed), BytesView("reset"), {},
                                lower)
                .empty();
  }

  std::size_t complete_requests(std::uint8_t outcome, bool may_submit) {
    const auto items = parts_.batch.items();
    for (const auto& item : items) {
      const BytesView request = BytesView(parts_.batch.buffer()).substr(item.offset, item.size);
      KV_CHECK(may_submit || kv::peek_operation(request) == kv::Operation::kAppliedIndex,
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

  FakeNodeView view_;
  node::ChangeRing ring_{4096};
  Parts parts_{view_, kPartsCallbacks};
  Bytes input_;
  wire::OutputBuffer output_;
  std::optional<Connection> connection_;
  std::uint64_t connections_ = 0;
  kv::MapTable table_;
  kv::StateMachine state_{table_};
  script::LuaEngine scripts_;
};

}  // namespace kvcluster::frontend
