// Parses the input of one connection, and passes each command to its handler.
//
// A data command is encoded directly into the current request batch and reserves an entry in the
// reply queue. A local command runs immediately, and its reply is queued after the pending ones.
#pragma once

#include <memory>

#include "frontend/connection/flow_control.hpp"
#include "frontend/connection/login.hpp"
#include "frontend/proxied/proxied_stream.hpp"
#include "wire/resp_parser.hpp"

namespace kvcluster::frontend {

class CommandPipeline {
 public:
  CommandPipeline(Parts& parts, ClientState& client, ReplyQueue& queue, CommandRecorder& recorder,
                  RequestSubmitter& submitter, CatchUp& catch_up, Blocker& blocker,
                  FlowControl& flow, Login& login, const PopDelivery& pops);

  // See Connection::feed().
  [[nodiscard]] std::size_t feed(BytesView input);
  // Returns true if all input has been answered.
  [[nodiscard]] bool is_between_pipelines() const;
  [[nodiscard]] std::size_t memory_bytes() const {
    return parser_.memory_bytes() + (stream_ ? stream_->memory_bytes() : 0);
  }
  // Returns nullptr for a direct connection.
  [[nodiscard]] ProxiedStream* stream() const { return stream_.get(); }

 private:
  // Returns false if the command must wait and be parsed again.
  [[nodiscard]] bool run(wire::RespParser::Outcome outcome);
  void refuse_input(wire::RespParser::Outcome outcome);
  void open_stream(BytesView hello);
  // Adds access checks and statistics to route(). Returns false if the command must wait and be
  // parsed again.
  [[nodiscard]] bool admit_and_record(Args args);
  // Chooses between a local handler, the open transaction and the replica.
  void route(const CommandCall& call, const LocalCommand* local);
  void run_local(const CommandCall& call, const LocalCommand& command);
  void update_parser_limits();

  Parts& parts_;
  const settings::NodeOptions& options_ = parts_.view.options();
  ClientState& client_;
  ReplyQueue& queue_;
  CommandRecorder& recorder_;
  RequestSubmitter& submitter_;
  CatchUp& catch_up_;
  Blocker& blocker_;
  FlowControl& flow_;
  Login& login_;
  const PopDelivery& pops_;
  wire::RespParser parser_;
  std::unique_ptr<ProxiedStream> stream_;
  std::size_t parser_limit_ = 0;   // the parser's max_request_bytes, or 0 before AUTH
  std::size_t awaited_bytes_ = 0;  // the unparsed input when the last CatchUp began
  bool is_caught_up_ = false;      // that CatchUp also serves the next subscription command
  bool has_input_left_ = false;
  bool is_first_command_ = true;
};

}  // namespace kvcluster::frontend
