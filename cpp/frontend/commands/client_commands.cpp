// CLIENT: inspects and controls connections. LIST and KILL are in admin/client_queries.cpp.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <variant>

#include "base/integer.hpp"
#include "frontend/admin/client_queries.hpp"
#include "frontend/commands/handlers.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

Reply syntax_error() { return Reply::error("ERR syntax error"); }

Reply client_info(const CommandCall& call, ClientRegistry& registry) {
  return Reply::bulk(registry.describe(call.client.id) + "\n");
}

// --- CLIENT UNBLOCK and CLIENT PAUSE ---

Reply client_unblock(const CommandCall& call, ClientRegistry& registry, KeyWaits& key_waits) {
  if (call.args.size() > 4) return wrong_arity("client|unblock");
  const BytesView reason = call.args.size() == 4 ? call.args[3] : "timeout";
  const bool with_error = equals_ignoring_case(reason, "error");
  if (!with_error && !equals_ignoring_case(reason, "timeout"))
    return Reply::error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto id = parse_integer(call.args[2]);
  if (!id) return Reply::error("ERR value is not an integer or out of range");
  const auto client = registry.find(*id);
  if (!client) return Reply::error(client.error());
  if (*client == nullptr || !key_waits.contains((*client)->id)) return Reply::integer(0);
  key_waits.request_unblock(
      (*client)->id,
      with_error ? Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : Reply::nil());
  return Reply::integer(1);
}

// Never shortens an active pause or weakens it from ALL to WRITE.
Reply client_pause(const CommandCall& call, ClientRegistry& registry) {
  constexpr std::int64_t kMaxPauseMs = std::int64_t{365} * 24 * 3'600'000;
  if (call.args.size() > 4) return wrong_arity("client|pause");
  const BytesView mode = call.args.size() == 4 ? call.args[3] : "all";
  const bool all = equals_ignoring_case(mode, "all");
  if (!all && !equals_ignoring_case(mode, "write"))
    return Reply::error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  const auto ms = parse_integer(call.args[2]);
  if (!ms) return Reply::error("ERR timeout is not an integer or out of range");
  if (*ms < 0) return Reply::error("ERR timeout is negative");
  const Instant until = call.view.now() + std::chrono::milliseconds(std::min(*ms, kMaxPauseMs));
  registry.extend_pause({until, all});
  return Reply::ok();
}

Reply client_getname(const CommandCall& call) {
  return call.client.name.empty() ? Reply::nil() : Reply::bulk(call.client.name);
}

Reply client_id(const CommandCall& call) { return Reply::integer(call.client.client_id); }

Reply client_unpause(const CommandCall& /*call*/, ClientRegistry& registry) {
  registry.end_pause();
  return Reply::ok();
}

// --- Connection settings ---

template <bool ClientState::* field>
Reply client_set_flag(const CommandCall& call) {
  const bool on = equals_ignoring_case(call.args[2], "on");
  if (!on && !equals_ignoring_case(call.args[2], "off")) return syntax_error();
  call.client.*field = on;
  return Reply::ok();
}

Reply client_reply(const CommandCall& call) {
  ReplyMode& mode = call.client.reply_mode;
  if (equals_ignoring_case(call.args[2], "on")) {
    mode = ReplyMode::kOn;
  } else if (equals_ignoring_case(call.args[2], "off")) {
    mode = ReplyMode::kOff;
  } else if (!equals_ignoring_case(call.args[2], "skip")) {
    return syntax_error();
  } else if (mode != ReplyMode::kOff) {
    mode = ReplyMode::kSkipNext;
  }
  return Reply::ok();
}

Reply client_setinfo(const CommandCall& call) {
  const BytesView value = call.args[3];
  if (!valid_name(value)) return invalid_name(call.args[2]);
  if (equals_ignoring_case(call.args[2], "lib-name")) {
    call.client.library_name = value;
  } else if (equals_ignoring_case(call.args[2], "lib-ver")) {
    call.client.library_version = value;
  } else {
    return Reply::error(fmt::format("ERR Unrecognized option '{}'", call.args[2].substr(0, 128)));
  }
  return Reply::ok();
}

Reply client_setname(const CommandCall& call) {
  if (!valid_name(call.args[2])) return invalid_name("Client names");
  call.client.name = call.args[2];
  return Reply::ok();
}

constexpr LocalSubcommand kClientSubcommands[] = {
    {"caching", "YES|NO", "Choose whether the keys of the next command are tracked.", kNoMulti, 3,
     handler<client_caching>},
    {"getname", "", "Return the name of this connection.", 0, 2, handler<client_getname>},
    {"getredir", "", "Return the ID of the connection that receives invalidations.", 0, 2,
     handler<client_getredir>},
    {"id", "", "Return the ID of this connection.", 0, 2, handler<client_id>},
    {"info", "", "Describe this connection.", 0, 2, handler<client_info>},
    {"kill", "<ip:port>|<filter> <value> [<filter> <value> ...]",
     "Close connections by ADDR, ID, LADDR, MAXAGE, SKIPME, TYPE or USER.", kAdmin | kNoMulti, -3,
     handler<run_client_query>},
    {"list", "[TYPE <type>|ID <id> [<id> ...]]", "Describe connections.", kAdmin, -2,
     handler<run_client_query>},
    {"no-evict", "ON|OFF", "Set the no-evict flag of this connection.", kAdmin | kNoMulti, 3,
     handler<client_set_flag<&ClientState::no_evict>>},
    {"no-touch", "ON|OFF", "Set the no-touch flag of this connection.", kNoMulti, 3,
     handler<client_set_flag<&ClientState::no_touch>>},
    {"pause", "<milliseconds> [WRITE|ALL]", "Suspend the clients of this node.", kAdmin | kNoMulti,
     -3, handler<client_pause>},
    {"reply", "ON|OFF|SKIP", "Enable or disable replies on this connection.", kNoMulti, 3,
     handler<client_reply>},
    {"setinfo", "LIB-NAME|LIB-VER <value>", "Identify the client library.", kNoMulti, 4,
     handler<client_setinfo>},
    {"setname", "<name>", "Name this connection.", kNoMulti, 3, handler<client_setname>},
    {"tracking", "ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN|OPTOUT] [NOLOOP]",
     "Control invalidation messages for a client-side cache.", kNoMulti, -3,
     handler<client_tracking>},
    {"trackinginfo", "", "Return the tracking options of this connection.", 0, 2,
     handler<client_trackinginfo>},
    {"unblock", "<id> [TIMEOUT|ERROR]", "End a blocking command on this node.", kAdmin | kNoMulti,
     -3, handler<client_unblock>},
    {"unpause", "", "Resume the clients of this node.", kAdmin | kNoMulti, 2,
     handler<client_unpause>},
};

}  // namespace

constexpr LocalFamily kClientCommands = {
    kv::with_subcommands<kClientSubcommands, LocalCommand>(
        {"client",
         "CACHING|GETNAME|GETREDIR|ID|INFO|KILL|LIST|NO-EVICT|NO-TOUCH|PAUSE|REPLY|SETINFO|SETNAME|"
         "TRACKING|TRACKINGINFO|UNBLOCK|UNPAUSE [value [value ...]]",
         0, "connection", "Inspects, configures and closes client connections.",
         dispatch<kClientSubcommands>, kQueue}),
};

}  // namespace kvcluster::frontend
