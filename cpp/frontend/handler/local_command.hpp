// Defines a local command, which the frontend handles itself, and what its handler receives.
// commands/local_commands.hpp has the table of these commands.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <tuple>
#include <type_traits>
#include <variant>

#include "base/bytes.hpp"
#include "frontend/blocking/replica_wait.hpp"
#include "frontend/handler/parts.hpp"
#include "frontend/reply/usage_errors.hpp"
#include "frontend/request/catch_up.hpp"
#include "kv/commands/command.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

using kv::equals_ignoring_case;

// A command and the objects that every handler may use. `args` starts with the name.
struct CommandCall {
  // These answer the command without a request.
  void send(const kv::Reply& reply) const { submitter.send(reply); }
  void send_error(BytesView text, LimitKind limit = LimitKind::kNone) const {
    submitter.send_error(text, limit);
  }

  Args args;
  ClientState& client;
  NodeView& view;
  const settings::NodeOptions& options;  // same as view.options()
  replica::RequestBatch& batch;          // the requests of all connections in this iteration
  ReplyQueue& queue;
  CommandRecorder& recorder;
  RequestSubmitter& submitter;
  // If a handler starts a catch-up, its result is discarded and the command runs again later.
  CatchUp& catch_up;
};

template <typename Result, typename... Needed>
Result call_with_parts(Result (*function)(const CommandCall&, Needed&...), const CommandCall& call,
                       Parts& parts) {
  [[maybe_unused]] const auto all =
      std::tie(parts, parts.registry, parts.stats, parts.access, parts.access_log, parts.key_waits,
               parts.listeners, parts.presence);
  return function(call, std::get<std::remove_const_t<Needed>&>(all)...);
}

// Adapts a handler to a command table. The handler's parameters after the first are parts.
template <auto Function>
auto handler(const CommandCall& call, Parts& parts) {
  return call_with_parts(Function, call, parts);
}

using LocalHandler = kv::Reply (*)(const CommandCall& call, Parts& parts);

// An encoded write to replicate. Its result becomes the command's reply. A handler that may change
// cluster state returns either a LogRequest or an immediate reply.
struct LogRequest {
  Bytes encoded;
};
// Submits a change to users or settings. This node enforces its own copy of them, so the reply and
// the connection's next command wait until it has applied the change.
void submit_log_request(const CommandCall& call, const LogRequest& request);

// A query for all reachable peers. `finish` turns the array of their answers into the reply.
struct PeerQuery {
  Slice body;
  RequestSubmitter::Transform finish;
};
using HandlerResult = std::variant<kv::Reply, LogRequest, PeerQuery, ReplicaWait>;
using ClusterHandler = HandlerResult (*)(const CommandCall& call, Parts& parts);

// A handler that sends or submits its replies itself.
using DirectHandler = void (*)(const CommandCall& call, Parts& parts);

// How a command is handled between MULTI and EXEC.
enum class InTransaction : std::uint8_t {
  kRun,     // runs immediately
  kQueue,   // its reply is included in the EXEC reply
  kForbid,  // returns an error and makes EXEC fail
};

using enum InTransaction;
using enum kv::Command::Flag;

struct LocalCommand : kv::Command {
  using Handler = std::variant<LocalHandler, ClusterHandler, DirectHandler>;
  consteval LocalCommand(BytesView name_in, BytesView syntax_in, std::uint32_t flags_in,
                         BytesView group_in, BytesView summary_in, Handler handler_in,
                         InTransaction in_transaction_in = InTransaction::kForbid)
      : Command(name_in, syntax_in,
                flags_in | kNodeLocal | ((flags_in & kNoLoading) != 0 ? 0U : kLoading), group_in,
                summary_in),
        handler(handler_in),
        in_transaction(in_transaction_in) {}

  // Requires: `handler` is not a DirectHandler.
  [[nodiscard]] HandlerResult invoke(const CommandCall& call, Parts& parts) const {
    if (const auto* const local = std::get_if<LocalHandler>(&handler)) return (*local)(call, parts);
    return std::get<ClusterHandler>(handler)(call, parts);
  }

  Handler handler;
  InTransaction in_transaction;
};

struct LocalSubcommand : kv::Subcommand {
  using Handler = std::variant<LocalHandler, ClusterHandler>;
  constexpr LocalSubcommand(BytesView name_in, BytesView usage_in, BytesView summary_in,
                            std::uint32_t flags_in, int arity_in, Handler handler_in)
      : Subcommand{name_in, usage_in, summary_in, flags_in}, arity(arity_in), handler(handler_in) {}

  int arity;  // see ArgumentLayout::arity
  Handler handler;
};
// Checks and runs the subcommand that call.args[1] names.
[[nodiscard]] HandlerResult run_subcommand(std::span<const LocalSubcommand> table,
                                           const CommandCall& call, Parts& parts);
// The handler of a command that only selects a subcommand.
template <const auto& kTable>
HandlerResult dispatch(const CommandCall& call, Parts& parts) {
  return run_subcommand(kTable, call, parts);
}

// The definitions of one source file.
using LocalFamily = std::initializer_list<LocalCommand>;

}  // namespace kvcluster::frontend
