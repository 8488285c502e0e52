// HELLO, AUTH, PING and all else that concerns one connection only.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

// Of a client: printable and without blanks, so that CLIENT INFO stays one line of fields.
[[nodiscard]] bool valid_name(BytesView name);
[[nodiscard]] kv::Reply invalid_name(BytesView what);

[[nodiscard]] kv::Reply run_auth(const LocalCall& call);
[[nodiscard]] kv::Reply run_echo(const LocalCall& call);
[[nodiscard]] kv::Reply run_hello(const LocalCall& call);
[[nodiscard]] kv::Reply run_min_index(const LocalCall& call);
[[nodiscard]] kv::Reply run_ping(const LocalCall& call);
[[nodiscard]] kv::Reply run_quit(const LocalCall& call);
[[nodiscard]] kv::Reply run_readonly(const LocalCall& call);
[[nodiscard]] kv::Reply run_readwrite(const LocalCall& call);

}  // namespace kvcluster::session
