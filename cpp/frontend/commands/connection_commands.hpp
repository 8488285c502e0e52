// HELLO, AUTH, PING and all else that concerns one connection only.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Of a client: printable and without blanks, so that CLIENT INFO stays one line of fields.
[[nodiscard]] bool valid_name(BytesView name);
[[nodiscard]] kv::Reply invalid_name(BytesView what);

[[nodiscard]] kv::Reply run_auth(const CommandCall& call);
[[nodiscard]] kv::Reply run_echo(const CommandCall& call);
[[nodiscard]] kv::Reply run_hello(const CommandCall& call);
[[nodiscard]] kv::Reply run_min_index(const CommandCall& call);
[[nodiscard]] kv::Reply run_ping(const CommandCall& call);
[[nodiscard]] kv::Reply run_reset(const CommandCall& call);
[[nodiscard]] kv::Reply run_quit(const CommandCall& call);
[[nodiscard]] kv::Reply run_readonly(const CommandCall& call);
[[nodiscard]] kv::Reply run_readwrite(const CommandCall& call);

}  // namespace kvcluster::frontend
