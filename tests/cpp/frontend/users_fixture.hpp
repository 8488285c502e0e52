// A fixture for ACL tests, with users stored in a real state machine.
#pragma once

#include <algorithm>
#include <vector>

#include "frontend/pipeline_fixture.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::frontend {

// Returns a minimal invocation of `command` that uses "1" for every key.
inline std::vector<BytesView> minimal_invocation(const kv::Command& command) {
  if (command.name == "xread") return {"xread", "STREAMS", "1", "0"};
  if (command.name == "xreadgroup") return {"xreadgroup", "GROUP", "g", "c", "STREAMS", "1", "0"};
  if (command.name == "kv.once") return {"kv.once", "1", "1", "get", "1"};
  if (command.name.starts_with("eval") || command.name.starts_with("fcall"))
    return {command.name, "return 1", "1", "1"};
  std::vector<BytesView> args = {command.name};
  if (!kv::subcommands(command).empty()) {
    args.push_back(command.syntax.substr(0, command.syntax.find_first_of("| ")));
  }
  const auto min_args = static_cast<std::size_t>(std::abs(command.layout.arity));
  args.resize(std::max(args.size(), min_args), "1");
  if (command.layout.first_key > 0) {
    args.resize(std::max(args.size(), static_cast<std::size_t>(command.layout.first_key) + 1), "1");
  }
  return args;
}

inline bool has_substr(BytesView text, BytesView needle) {
  return text.find(needle) != BytesView::npos;
}

// Requests reach the state machine only through run() or execute().
class FrontendUsers : public FrontendTest {
 protected:
  FrontendUsers() {
    view.machine = &state;
    view.ring = &ring;
    state.set_observer(&ring);
    state.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "");
  }

  kv::Reply run(BytesView encoded, bool is_write) {
    if (!is_write) return state.read(encoded, 0, {}, &scripts);
    Bytes logged(encoded);
    if (kv::needs_dry_run(encoded)) {
      logged =
          state.dry_run(&scripts).evaluate({.request = encoded}, view.options().limits).request;
    }
    Bytes payload;
    kv::StateMachine::encode_entry(0, logged, payload);
    return state.apply({.index = state.applied().next(), .term = Term(1)}, payload);
  }
  // Simulates ACL SETUSER on another node.
  void set_user(BytesView name, const std::vector<Bytes>& rules) {
    Bytes encoded;
    kv::encode_acl_setuser(name, rules, encoded);
    EXPECT_EQ(run(encoded, true), kv::Reply::ok());
    refresh_users();
  }
  void delete_user(BytesView name) {
    Bytes encoded;
    kv::encode_acl_deluser(std::vector<BytesView>{name}, encoded);
    EXPECT_EQ(run(encoded, true), kv::Reply::integer(1));
    refresh_users();
  }
  // Reloads the users, as the server does after applying entries.
  void refresh_users() {
    parts().access.refresh(view.state());
    if (parts().access.take_changed()) connection().on_users_changed();
  }
  // Sends a command, runs its requests against the state machine and returns the reply.
  Bytes execute(const Argv& args) {
    send(args);
    return execute_pending();
  }
  Bytes execute_pending() {
    for (auto pending = requests(); !pending.empty(); pending = requests()) {
      for (const Submitted& request : pending) run_and_reply(request);
      resume();
    }
    return received();
  }
  void run_and_reply(const Submitted& request) {
    reply(request.id, run(request.submitted, request.mode == Mode::kWrite));
  }
  // Returns true if the command passes the ACL check and is submitted. The request is completed
  // with nil instead of being executed.
  bool is_allowed(const Argv& args) {
    send(args);
    const auto submitted = requests();
    for (const Submitted& request : submitted) reply(request.id, kv::Reply::nil());
    EXPECT_NE(submitted.empty(), !received().starts_with("-NOPERM ")) << args[0];
    return !submitted.empty();
  }
  // Resets the user "bob" to `rules` and authenticates as that user.
  void log_in_with(const std::vector<Bytes>& rules) {
    set_user("bob", {"reset", "on", "nopass"});
    set_user("bob", rules);
    ASSERT_EQ(execute({"AUTH", "bob", ""}), "+OK\r\n");
  }

  kv::MapTable table;
  kv::StateMachine state{table};
  script::LuaEngine scripts;
  node::ChangeRing ring{1U << 20U};
};

inline constexpr const char* kCommandDenied = "-NOPERM this user has no permissions to run the '";
inline constexpr const char* kKeyDenied =
    "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n";

}  // namespace kvcluster::frontend
