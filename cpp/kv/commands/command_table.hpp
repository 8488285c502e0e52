// The data commands. Each is defined once, in the CommandFamily at the end of the file that has its
// handler. CONTRIBUTING.md shows how to add one.
#pragma once

#include <initializer_list>
#include <span>

#include "base/bytes.hpp"
#include "kv/commands/command.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv {

// A command that is parsed into a Request and executed by the handler of its operation.
struct DataCommand : Command {
  // GCC 12 cannot evaluate a constexpr constructor in a constant initializer_list.
  consteval DataCommand(BytesView name_in, BytesView syntax_in, std::uint32_t flags_in,
                        BytesView group_in, BytesView summary_in, Parser parse_in = parse_verbatim,
                        std::uint8_t request_flags_in = 0)
      : Command(name_in, syntax_in, flags_in, group_in, summary_in),

        parse(parse_in),
        request_flags(request_flags_in) {}

  Operation operation{};  // that of its Definition; the parser may select another
  Parser parse;
  std::uint8_t request_flags;  // initial value of Request::flags

  [[nodiscard]] bool is_wrapper() const { return operation == Operation::kOnce; }
};

// Returns `command` with a custom key finder. Requires: its first argument is a key.
[[nodiscard]] constexpr DataCommand with_key_finder(KeyFinder find_keys, DataCommand command) {
  command.find_keys = find_keys;
  if (command.has(Command::kMovableKeys)) {
    command.layout.first_key = command.layout.last_key = command.layout.key_step = 1;
  }
  return command;
}

// An operation, and the commands that are parsed into it. For example, INCR and DECRBY are logged
// as the same operation. An internal operation has no commands. A spec that has only a code refers
// to an operation that is defined elsewhere.
struct Definition {
  OperationSpec operation;
  std::initializer_list<DataCommand> commands{};
};

// The definitions of one source file.
using CommandFamily = std::initializer_list<Definition>;
extern const CommandFamily kBitCommands, kBitFieldCommands, kBlockingCommands, kCollectionCommands,
    kCounterCommands, kDumpCommands, kEffectsCommands, kEvictionCommands, kExpiryCommands,
    kFieldExpiryCommands, kFunctionCommands, kGeoCommands, kHashCommands, kHyperLogLogCommands,
    kImportCommands, kKeyspaceCommands, kKvCommands, kLcsCommands, kListCommands, kListEndCommands,
    kObjectCommands, kProxyCommands, kPublishCommands, kRedeliveryCommands, kScriptCommands,
    kSetCommands, kSettingCommands, kSortCommands, kSortedSetCombineCommands, kSortedSetCommands,
    kStreamClaimCommands, kStreamDeliveryCommands, kStreamGroupCommands, kStreamInfoCommands,
    kStreamReadCommands, kStreamWriteCommands, kStringCommands, kUserCommands;

// Returns all data commands, sorted by name.
[[nodiscard]] std::span<const DataCommand* const> data_commands();

// Looks up a command by name, ignoring case. Returns nullptr if there is no such command.
[[nodiscard]] const DataCommand* find_data_command(BytesView name);

// The parsing step of encode_request(), which returns the same errors. `request` holds views into
// `call`.
// Requires: `request` is default-constructed, the arity is valid, and the command is not KV.ONCE.
[[nodiscard]] Status parse_request(const DataCommand& command, Call& call, Request& request);

}  // namespace kvcluster::kv
