#include "kv/commands/command_table.hpp"

#include <algorithm>
#include <deque>
#include <vector>

#include "base/check.hpp"

namespace kvcluster::kv {
namespace {

constexpr const CommandFamily* kFamilies[] = {
    &kBitCommands,
    &kBitFieldCommands,
    &kBlockingCommands,
    &kCollectionCommands,
    &kCounterCommands,
    &kDumpCommands,
    &kEffectsCommands,
    &kEvictionCommands,
    &kExpiryCommands,
    &kFieldExpiryCommands,
    &kFunctionCommands,
    &kGeoCommands,
    &kHashCommands,
    &kHyperLogLogCommands,
    &kImportCommands,
    &kKeyspaceCommands,
    &kKvCommands,
    &kLcsCommands,
    &kListCommands,
    &kListEndCommands,
    &kObjectCommands,
    &kPublishCommands,
    &kRedeliveryCommands,
    &kScriptCommands,
    &kSetCommands,
    &kSettingCommands,
    &kSortCommands,
    &kSortedSetCombineCommands,
    &kSortedSetCommands,
    &kStreamClaimCommands,
    &kStreamDeliveryCommands,
    &kStreamGroupCommands,
    &kStreamInfoCommands,
    &kStreamReadCommands,
    &kStreamWriteCommands,
    &kStringCommands,
    &kUserCommands,
};

// A duplicate name or code stops every program at startup.
struct Tables {
  std::deque<DataCommand> commands;
  std::vector<const DataCommand*> by_name;
  CommandIndex index;
  std::array<const OperationSpec*, 256> operations{};
  std::array<bool, 256> deny_oom{};  // indexed by operation

  Tables() {
    for (const CommandFamily* family : kFamilies) {
      for (const Definition& definition : *family) add(definition);
    }
    std::ranges::sort(by_name, {}, [](const DataCommand* command) { return command->name; });
  }

  void add(const Definition& definition) {
    const OperationSpec& spec = definition.operation;
    bool has_deny_oom = false;
    for (const DataCommand& row : definition.commands) {
      DataCommand& command = commands.emplace_back(row);
      command.operation = spec.code;
      by_name.push_back(&command);
      index.add(command);
      has_deny_oom |= command.has(Command::kDenyOom);
    }
    if (spec.read == nullptr && spec.write == nullptr) return;
    KV_CHECK(spec.read == nullptr || spec.write == nullptr, "an operation has two handlers");
    const auto code = static_cast<std::size_t>(spec.code);
    KV_CHECK(operations[code] == nullptr && spec.code <= Operation::kMax &&
                 spec.code != Operation::kOnce && spec.code != Operation::kTransaction,
             "an operation code is already in use");
    operations[code] = &spec;
    deny_oom[code] = spec.denies_oom.value_or(has_deny_oom);
  }
};

// Built before main() rather than lazily, because every request performs several lookups.
const Tables kTables;

}  // namespace

std::span<const DataCommand* const> data_commands() { return kTables.by_name; }

const DataCommand* find_data_command(BytesView name) {
  return static_cast<const DataCommand*>(kTables.index.find(name));
}

const OperationSpec* find_operation(Operation operation) {
  return kTables.operations[static_cast<std::size_t>(operation)];
}

bool is_deny_oom(Operation operation) {
  return kTables.deny_oom[static_cast<std::size_t>(operation)];
}

}  // namespace kvcluster::kv
