// HELLO, AUTH, PING and the other commands that affect only their own connection.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/integer.hpp"
#include "base/mutant.hpp"
#include "frontend/commands/authorization.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/commands/subscriber.hpp"
#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/members_view.hpp"
#include "kv/redis_version.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

constexpr const char* kWrongPass = "WRONGPASS invalid username-password pair or user is disabled.";
constexpr const char* kNoPasswordNeeded =
    "ERR AUTH <password> called without any password configured for the default user. Are you sure "
    "your configuration is correct?";
// Throttles password guessing. After a failed attempt, the connection's input is paused, and it
// counts toward the connection limit for the whole pause even if the client disconnects.
constexpr auto kWrongPasswordPause = std::chrono::seconds(1);

// Such a node has caught up before a login runs. Any other may lack a user or a password.
bool has_current_users(const NodeView& view) {
  return view.leader() != kNoNode && accepts_commands(view.phase());
}

// Returns true if a login that this node would refuse waits for CatchUp. A retryable error would
// turn a short outage into a closed connection, and would make a proxy leave this node.
bool awaits_current_users(const CommandCall& call) {
  return !has_current_users(call.view) && !is_unavailable(call.view) &&
         !call.client.understands_kv_errors && call.catch_up.start();
}

Reply refuse_login(const CommandCall& call, const char* final_error) {
  if (has_current_users(call.view)) return Reply::error(final_error);
  // The client is unknown, so the error does not include NodeView::why().
  return Reply::error(
      "LOADING this node cannot check the user and password now. Until it has a leader, it accepts "
      "only the default user with the node's own password.");
}

// Returns a reply if the login fails, or waits for CatchUp.
std::optional<Reply> authenticate(const CommandCall& call, BytesView user, BytesView password,
                                  AccessControl& access, AccessLog& access_log) {
  if (access.check_password(user, password)) {
    bool is_current = call.catch_up.succeeded();
    if (mutated(Mutant::kLoginWithOldUsers)) is_current = true;
    // A node that could not catch up does not know whether a replicated password was revoked.
    if (!is_current && !access.is_local_login(user, password)) {
      if (!call.client.understands_kv_errors && call.catch_up.start()) return Reply::nil();
      const Bytes error = not_serving_error(call.view).value_or(no_leader_error(call.view));
      return call.submitter.adapt_error(Reply::error(error), {.is_silent = true});
    }
    log_in(access, call.client, call.queue, user);
    call.client.login_confirmed = is_current;
    if (call.client.is_stream) call.client.password = password;
    return std::nullopt;
  }
  constexpr std::size_t kMaxNameBytes = 128;
  call.client.paused_until = call.view.now() + kWrongPasswordPause;
  if (awaits_current_users(call)) return Reply::nil();
  if (has_current_users(call.view)) {  // otherwise the password may be right
    access_log.add({.reason = "auth",
                    .in_transaction = false,
                    .object = Bytes(call.args[0].substr(0, kMaxNameBytes)),
                    .user = Bytes(user.substr(0, kMaxNameBytes))},
                   call.client.id);
  }
  return refuse_login(call, kWrongPass);
}

// Clients enable features by server name and version. INFO has kvcluster's own version.
Reply hello_map(const CommandCall& call) {
  return Reply::map({
      {Reply::bulk("server"), Reply::bulk("redis")},
      {Reply::bulk("version"), Reply::bulk(kv::kRedisVersion)},
      {Reply::bulk("proto"), Reply::integer(static_cast<int>(call.client.version))},
      {Reply::bulk("id"), Reply::integer(call.client.client_id)},
      {Reply::bulk("mode"), Reply::bulk(call.options.cluster_enabled ? "cluster" : "standalone")},
      {Reply::bulk("role"), Reply::bulk(is_primary(call.view) ? "master" : "replica")},
      {Reply::bulk("modules"), Reply::array({})},
  });
}

}  // namespace

Reply invalid_name(BytesView subject) {
  return Reply::error(
      fmt::format("ERR {} cannot contain spaces, newlines or special characters.", subject));
}

namespace {

Reply run_auth(const CommandCall& call, AccessControl& access, AccessLog& access_log) {
  if (call.args.size() > 3) return Reply::error("ERR syntax error");
  const bool has_name = call.args.size() == 3;
  if (!has_name && access.find(kv::kDefaultUser)->any_password)
    return awaits_current_users(call) ? Reply::nil() : refuse_login(call, kNoPasswordNeeded);
  const BytesView user = has_name ? call.args[1] : BytesView("default");
  return authenticate(call, user, call.args.back(), access, access_log).value_or(Reply::ok());
}

Reply run_hello(const CommandCall& call, AccessControl& access, AccessLog& access_log) {
  const Args args = call.args;
  wire::RespVersion version = call.client.version;
  if (args.size() >= 2) {
    const auto requested = parse_integer(args[1]);
    if (!requested) return Reply::error("ERR Protocol version is not an integer or out of range");
    if (*requested != 2 && *requested != 3)
      return Reply::error("NOPROTO unsupported protocol version");
    version = *requested == 2 ? wire::RespVersion::kResp2 : wire::RespVersion::kResp3;
  }
  BytesView name;
  bool has_name = false;
  for (std::size_t i = 2; i < args.size();) {
    if (equals_ignoring_case(args[i], "auth") && i + 2 < args.size()) {
      if (auto error = authenticate(call, args[i + 1], args[i + 2], access, access_log))
        return *std::move(error);
      i += 3;
    } else if (equals_ignoring_case(args[i], "setname") && i + 1 < args.size()) {
      name = args[i + 1];
      has_name = true;
      i += 2;
    } else {
      return Reply::error(
          fmt::format("ERR Syntax error in HELLO option '{}'", args[i].substr(0, 128)));
    }
  }
  if (!call.client.authenticated) {
    return Reply::error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
        "RESP protocol version at the same time");
  }
  if (has_name && !valid_name(name)) return invalid_name("Client names");
  if (has_name) call.client.name = name;
  call.client.version = version;
  return hello_map(call);
}

// Every KV.* command sets ClientState::understands_kv_errors, but this one needs no login.
Reply run_kv_hello(const CommandCall& /*call*/) { return Reply::ok(); }

Reply run_ping(const CommandCall& call) {
  if (call.args.size() > 2) return wrong_arity("ping");
  if (call.client.is_plain_redis() && is_unavailable(call.view))
    return Reply::error(unavailable_error(call.view));
  return call.args.size() == 2 ? Reply::bulk(call.args[1]) : Reply::simple("PONG");
}

Reply run_echo(const CommandCall& call) { return Reply::bulk(call.args[1]); }

Reply run_quit(const CommandCall& call) {
  call.client.close(CloseReason::kQuit);
  return Reply::ok();
}

Reply run_readonly(const CommandCall& call) {
  call.client.readonly = true;
  call.client.chooses_node = true;
  return Reply::ok();
}

Reply run_readwrite(const CommandCall& call) {
  call.client.readonly = false;
  return Reply::ok();
}

Reply run_minindex(const CommandCall& call) {
  const auto index = parse_integer(call.args[1]);
  if (!index || *index < 0) return Reply::error("ERR value is not an integer or out of range");
  call.client.min_index = Index(static_cast<std::uint64_t>(*index));
  return Reply::ok();
}

Reply run_phase(const CommandCall& call) {
  return Reply::simple(Bytes(to_string(call.view.phase())));
}

Reply run_reset(const CommandCall& call, AccessControl& access, Listeners& listeners,
                Presence& presence) {
  ClientState& client = call.client;
  if (await_earlier_messages(call)) return Reply::nil();  // the command runs again
  if (!call.client.subscribed.empty()) hold_replies_for_peers(call, presence);
  listeners.remove(client);
  const ClientState old = std::exchange(client, ClientState());
  client.id = old.id;
  client.client_id = old.client_id;
  client.is_stream = old.is_stream;
  client.stream = old.stream;
  client.is_proxy_stopping = old.is_proxy_stopping;
  client.address = old.address;
  client.local_address = old.local_address;
  client.connected_at = old.connected_at;
  client.last_used = old.last_used;
  client.throttled_since = old.throttled_since;
  client.library_name = old.library_name;
  client.library_version = old.library_version;
  log_in_as_default(access, client, call.queue);
  return Reply::simple("RESET");
}

}  // namespace

constexpr LocalFamily kConnectionCommands = {
    {"auth", "[username] password", kFast | kNoAuth, "connection", "Authenticates the connection.",
     handler<run_auth>},
    {"echo", "message", kFast, "connection", "Returns the given message.", handler<run_echo>,
     kQueue},
    {"hello", "[2|3] [AUTH username password] [SETNAME name]", kFast | kNoAuth, "connection",
     "Selects the protocol version, and optionally authenticates and names the connection.",
     handler<run_hello>},
    {"kv.hello", "", kFast | kNoAuth | kConnection, "kvcluster",
     "Declares that the client handles kvcluster's errors, and prefers them to a long wait.",
     handler<run_kv_hello>},
    {"kv.minindex", "index", kFast | kConnection, "kvcluster",
     "Makes this connection's READONLY reads wait until an index is applied.",
     handler<run_minindex>},
    {"kv.phase", "", kFast | kNoAuth | kConnection, "kvcluster",
     "Returns the phase of this node, such as serving, for a health check.", handler<run_phase>},
    {"ping", "[message]", kFast | kNoLoading, "connection", "Returns PONG, or the given message.",
     handler<run_ping>, kQueue},
    {"quit", "", kFast | kNoAuth | kVariadic, "connection", "Closes the connection.",
     handler<run_quit>, kRun},
    {"readonly", "", kFast | kConnection, "cluster",
     "Serves this connection's reads from local state, which may be stale.", handler<run_readonly>},
    {"readwrite", "", kFast | kConnection, "cluster",
     "Makes this connection's reads linearizable again.", handler<run_readwrite>},
    {"reset", "", kFast | kNoAuth, "connection", "Resets the connection to its initial state.",
     handler<run_reset>, kRun},
};

}  // namespace kvcluster::frontend
