#include "kv/commands/describe_entry.hpp"

#include "kv/acl/user.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/scripting/script_options.hpp"
#include "kv/commands/scripting/sha1.hpp"

namespace kvcluster::kv {
namespace {

// If several commands share the operation, returns the shortest name, which is the most general
// (SET rather than PSETEX).
BytesView command_name(Operation operation) {
  if (operation == Operation::kTransaction) return "exec";
  if (operation == Operation::kEffects) return "eval";
  BytesView name;
  for (const DataCommand* command : data_commands()) {
    const bool is_shorter = name.empty() || command->name.size() < name.size();
    if (command->operation == operation && is_shorter) name = command->name;
  }
  return name.empty() ? "internal" : name;
}

Bytes first_script(BytesView encoded) {
  constexpr std::size_t kMaxNameBytes = 256;
  const Operation operation = peek_operation(encoded).value();
  if (operation == Operation::kOnce) return first_script(decode_once(encoded).value().request);
  if (operation == Operation::kTransaction) {
    const TransactionRequest transaction = decode_transaction(encoded).value();
    for (const BytesView command : transaction.requests) {
      if (Bytes script = first_script(command); !script.empty()) return script;
    }
  }
  const bool is_eval = operation == Operation::kRunScript || operation == Operation::kReadScript;
  if (!is_eval && operation != Operation::kRunFunction && operation != Operation::kReadFunction)
    return {};
  const Request request = decode_request(encoded).value();
  if (is_eval && !request.has(flag::kBySha)) return sha1_hex(request.args[0]);
  return Bytes(request.args[0].substr(0, kMaxNameBytes));
}

}  // namespace

EntryDescription describe_entry(BytesView payload) {
  const BytesView request = decode_command_entry(payload).value_or(CommandEntry{}).request;
  if (request.empty()) return {.command = "clock", .user = "none"};
  return describe_request(request);
}

EntryDescription describe_request(BytesView request) {
  const auto check = take_acl_check(request);
  const auto [operation, logged_user] = summarize_request(request);
  const BytesView user = check ? check->user : logged_user;
  return {.command = command_name(operation), .user = user.empty() ? kDefaultUser : user};
}

Bytes command_with_script(BytesView request) {
  take_acl_check(request);
  const Bytes name(describe_request(request).command);
  const Bytes script = first_script(request);
  return script.empty() ? name : name + " " + script;
}

}  // namespace kvcluster::kv
