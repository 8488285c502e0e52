// A fixture that runs a Connection against a fake node. Tests inspect the submitted requests
// and complete them manually.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "frontend/connection/connection.hpp"
#include "frontend/fake_node_view.hpp"
#include "kv/codec/request_format.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::frontend {

class FrontendTest : public ::testing::Test {
 protected:
  using Mode = replica::RequestBatch::Mode;
  using Outcome = replica::Completion::Outcome;
  using Argv = std::vector<BytesView>;

  struct Submitted {
    std::uint64_t id;
    Mode mode;
    Index min_index;
    Bytes encoded;    // without the kv::AclCheck
    Bytes submitted;  // with the kv::AclCheck
  };

  // Creates the connection on first use. Set view.node_options before that.
  Connection& connection() {
    if (!connection_) {
      parts_ = std::make_unique<Parts>(view, kPartsCallbacks);
      connection_ = std::make_unique<Connection>(1, "127.0.0.1:55555", *parts_, output_);
    }
    return *connection_;
  }
  Parts& parts() {
    connection();
    return *parts_;
  }
  ClientCounters& counters() { return parts().stats.counters; }

  // Feeds any unconsumed input, followed by `bytes`, to the pipeline.
  void send_bytes(BytesView bytes) {
    if (connection().client().is_paused() && view.time >= connection().client().paused_until)
      connection().on_pause_end();
    input_ += bytes;
    input_.erase(0, connection().feed(input_));
  }
  void send(const Argv& args) {
    Bytes bytes;
    wire::encode_command(args, bytes);
    send_bytes(bytes);
  }
  // Continues after a completion unblocked the pipeline.
  void resume() { send_bytes({}); }

  // Returns the requests submitted since the last call, in order.
  std::vector<Submitted> requests() {
    connection();
    std::vector<Submitted> submitted;
    for (const auto& item : parts_->batch.items()) {
      const Bytes whole = parts_->batch.buffer().substr(item.offset, item.size);
      BytesView encoded = whole;
      kv::take_acl_check(encoded);
      submitted.push_back({item.id, item.mode, item.min_index, Bytes(encoded), whole});
    }
    parts_->batch.clear();
    return submitted;
  }
  Submitted only_request() {
    auto submitted = requests();
    EXPECT_EQ(submitted.size(), 1U);
    return submitted.empty() ? Submitted{} : submitted.front();
  }

  void reply(std::uint64_t id, kv::Reply value, Duration execution_time = {}) {
    parts().stats.replies_at = view.time;
    connection().complete({.id = id,
                           .outcome = Outcome::kReplied,
                           .index = {},
                           .reply = std::move(value),
                           .execution_time = execution_time});
  }
  void fail(std::uint64_t id, Outcome outcome, std::uint64_t index = 0) {
    connection().complete({.id = id, .outcome = outcome, .index = Index(index), .reply = {}});
  }

  // Returns the output sent to the client since the last call.
  Bytes received() { return std::exchange(output_.tail(), {}); }
  // Sends a command and returns its immediate reply, if any.
  Bytes call(const Argv& args) {
    send(args);
    return received();
  }
  // Like call(), but also completes the read with which the command catches up.
  Bytes call_after_catch_up(const Argv& args) {
    EXPECT_EQ(call(args), "");
    reply(only_request().id, kv::Reply::integer(1));
    resume();
    return received();
  }
  // Commands such as WATCH and AUTH then fail with LOADING, instead of closing the connection.
  void choose_node() { EXPECT_EQ(call({"READONLY"}), "+OK\r\n"); }

  FakeNodeView view;

 private:
  std::unique_ptr<Parts> parts_;
  std::unique_ptr<Connection> connection_;
  wire::OutputBuffer output_;
  Bytes input_;
};

}  // namespace kvcluster::frontend
