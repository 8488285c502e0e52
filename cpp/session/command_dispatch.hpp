// The commands that a node answers by itself, without the log: connection, topology, introspection,
// and those that shape the session. All others are data commands (kv/command_table.hpp).
#pragma once

#include <cstdint>
#include <span>
#include <variant>
#include <vector>

#include "base/bytes.hpp"
#include "kv/command.hpp"
#include "kv/reply.hpp"
#include "session/client_state.hpp"
#include "session/session_context.hpp"

namespace kvcluster::session {

using Args = std::span<const BytesView>;
using kv::equals_ignoring_case;

// One call of a local command; `args` begins with its name and has the right count.
struct LocalCall {
  Args args;
  ClientState& client;
  SessionContext& context;
};
using LocalHandler = kv::Reply (*)(const LocalCall& call);

// Of commands that may change the cluster's state: the reply; or a request for the log, whose reply
// it will be.
struct LogRequest {
  Bytes encoded;
};
using Answer = std::variant<kv::Reply, LogRequest>;
using ClusterHandler = Answer (*)(const LocalCall& call);

// False: the handler is called again when this node's state is as new as the cluster's, and what it
// answers now has no meaning.
[[nodiscard]] inline bool has_caught_up(ClientState& client) {
  if (client.catch_up != CatchUp::kHere) client.catch_up = CatchUp::kWanted;
  return client.catch_up == CatchUp::kHere;
}

// Of commands that shape the session: they answer by themselves.
using SessionHandler = void (Session::*)(Args args);

// What becomes of a command between MULTI and EXEC.
enum class InTransaction : std::uint8_t {
  kRun,     // at once, as outside
  kQueue,   // its reply takes its place among EXEC's
  kForbid,  // an error, and EXEC will refuse
};

struct LocalCommand : kv::Command {
  using Handler = std::variant<LocalHandler, ClusterHandler, SessionHandler>;
  constexpr LocalCommand(BytesView name_in, BytesView syntax_in, std::uint32_t flags_in,
                         BytesView group_in, BytesView summary_in, Handler handler_in,
                         InTransaction in_transaction_in = InTransaction::kForbid,
                         BytesView admin_subcommands_in = {})
      : Command(name_in, syntax_in, flags_in | kOfNode, group_in, summary_in),
        handler(handler_in),
        in_transaction(in_transaction_in) {
    admin_subcommands = admin_subcommands_in;
  }

  // Requires: no SessionHandler.
  [[nodiscard]] Answer answer(const LocalCall& call) const {
    if (const auto* const local = std::get_if<LocalHandler>(&handler)) return (*local)(call);
    return std::get<ClusterHandler>(handler)(call);
  }

  Handler handler;
  InTransaction in_transaction;
};

// Ascending by name.
[[nodiscard]] std::span<const LocalCommand> local_commands();
// nullptr when there is none of this name (any case).
[[nodiscard]] const LocalCommand* find_local_command(BytesView name);

// "ERR wrong number of arguments for 'get' command"; `name` as the client should read it.
[[nodiscard]] kv::Reply wrong_arity(BytesView name);
// Also for a subcommand that changes something: a queued local command runs at once, before EXEC.
[[nodiscard]] kv::Reply forbidden_in_transaction(BytesView name);
// "ERR unknown subcommand 'X'. NAME has a, b." Few have a HELP, to which Redis would send.
[[nodiscard]] kv::Reply unknown_subcommand(BytesView command, BytesView subcommand,
                                           std::span<const BytesView> known);
// The names in a table of subcommands, for it.
template <typename Subcommands>
[[nodiscard]] std::vector<BytesView> names_of(const Subcommands& subcommands) {
  std::vector<BytesView> names;
  for (const auto& subcommand : subcommands) names.push_back(subcommand.name);
  return names;
}

}  // namespace kvcluster::session
