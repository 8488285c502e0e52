#include "kv/commands/encode_request.hpp"

#include <fmt/format.h>

#include <iterator>

#include "base/mutant.hpp"
#include "kv/arguments.hpp"
#include "kv/codec/request.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/commands/scripting/script_options.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

// Maximum length of client input quoted in an error message, as in Redis.
constexpr std::size_t kMaxQuotedBytes = 128;

// Redis modules name their commands PREFIX.NAME, as in JSON.SET and FT.SEARCH. Our prefix is KV.
bool is_module_command(BytesView name) {
  return name.contains('.') && !equals_ignoring_case(name.substr(0, 3), "kv.");
}

Result<RequestInfo> encode_plain(const DataCommand& command, Arguments args, const Limits& limits,
                                 const Caller& caller, bool blocking, Bytes& out) {
  Request request;
  Call call{.name = command.name, .args = args, .caller = caller};
  KV_TRY(parse_request(command, call, request));
  if (!blocking) call.block_ms.reset();
  if (call.block_ms && !is_write(request.operation)) request.flags |= flag::kReadPositions;
  const OperationSpec& operation = *find_operation(request.operation);
  const bool may_have_owner = blocking && caller.node != kNoNode && operation.pop_type &&
                              (operation.allowed_flags & flag::kHasOwner) != 0;
  const bool is_pop = may_have_owner && call.block_ms;
  if (is_pop) request.flags |= flag::kHasOwner;
  if (mutated(Mutant::kNonBlockingPopReturned))
    request.flags |= may_have_owner ? flag::kHasOwner : std::uint8_t{0};
  request.owner = caller.node;
  request.user = caller.logged_user;
  const std::size_t original_size = out.size();
  encode(request, out);
  if (out.size() - original_size > limits.max_request_bytes) {
    out.resize(original_size);
    return fail(ErrorCode::kLimitExceeded, request_too_large(limits), LimitKind::kRequestSize);
  }
  RequestInfo info = info_of(request);
  info.is_pop = is_pop;
  info.publishes = request.operation == Operation::kPublish;
  info.is_node_local = command.has(DataCommand::kNodeLocal);
  info.block_ms = call.block_ms;
  // Cluster clients route a script by its first declared key.
  if (command.parse == parse_script && request.numbers[0] > 0) info.key = args[3];
  return info;
}

// ABORT competes with the original request for its sequence number. The session saves the reply of
// whichever is logged first and returns it for both.
Result<RequestInfo> encode_abort(Arguments args, const Caller& caller, Bytes& out) {
  if (args.size() != 4) return wrong_arity("kv.once");
  KV_TRY(parse_once_header(args[1], args[2], out, caller.logged_user));
  ScriptEffects().encode(Reply::nil_array(), caller.logged_user, out);
  return RequestInfo{.is_write = true, .key = {}};
}

Result<RequestInfo> encode_once(Arguments args, const Limits& limits, const Caller& caller,
                                Bytes& out) {
  const Arguments inner_args = args.subspan(3);
  if (is_option(inner_args[0], "ABORT")) return encode_abort(args, caller, out);
  const DataCommand* command = find_data_command(inner_args[0]);
  if (command == nullptr || command->is_wrapper() || command->has(DataCommand::kNodeLocal)) {
    return no_such_command(fmt::format("NOSESSION KV.ONCE requires a data command, got '{}'",
                                       inner_args[0].substr(0, kMaxQuotedBytes)));
  }
  if (!command->accepts_arity(inner_args.size())) return wrong_arity(command->name);
  const std::size_t original_size = out.size();
  KV_TRY(parse_once_header(args[1], args[2], out, caller.logged_user));
  const auto info = encode_plain(*command, inner_args, limits, caller, /*blocking=*/false, out);
  if (info) return in_session(*info);
  out.resize(original_size);
  return info;
}

Result<RequestInfo> encode_data_command(Arguments args, const Limits& limits, const Caller& caller,
                                        bool blocking, Bytes& out) {
  if (args.empty()) return invalid_argument("ERR empty command");
  const DataCommand* command = find_data_command(args[0]);
  if (command == nullptr) return unknown_command(args);
  if (!command->accepts_arity(args.size())) return wrong_arity(command->name);
  if (command->is_wrapper()) return encode_once(args, limits, caller, out);
  return encode_plain(*command, args, limits, caller, blocking, out);
}

}  // namespace

std::unexpected<Error> unknown_command(Arguments args) {
  Bytes text = fmt::format("ERR unknown command '{}', with args beginning with: ",
                           args[0].substr(0, kMaxQuotedBytes));
  Bytes quoted;
  for (const BytesView arg : args.subspan(1)) {
    if (quoted.size() >= kMaxQuotedBytes) break;
    fmt::format_to(std::back_inserter(quoted), "'{}' ",
                   arg.substr(0, kMaxQuotedBytes - quoted.size()));
  }
  text += quoted;
  if (is_module_command(args[0])) text += "(kvcluster has no modules, such as JSON or search)";
  if (equals_ignoring_case(args[0], "failover"))
    text += "(use `kvcluster transfer` to change the leader)";
  return no_such_command(text);
}

Result<RequestInfo> encode_request(std::span<const BytesView> args, const Limits& limits,
                                   Bytes& out, const Caller& caller) {
  return encode_data_command(args, limits, caller, /*blocking=*/false, out);
}

Result<RequestInfo> encode_blocking_request(std::span<const BytesView> args, const Limits& limits,
                                            Bytes& out, const Caller& caller) {
  return encode_data_command(args, limits, caller, /*blocking=*/true, out);
}

Status parse_request(const DataCommand& command, Call& call, Request& request) {
  if (is_listed(command.name, call.caller.disabled)) return unknown_command(call.args);
  request.operation = command.operation;
  request.flags = command.request_flags;
  request.database = call.caller.database;
  return command.parse(call, request);
}

bool is_data_command(BytesView name) { return find_data_command(name) != nullptr; }

}  // namespace kvcluster::kv
