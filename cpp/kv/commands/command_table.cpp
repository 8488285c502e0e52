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
    &kProxyCommands,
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

// The number of operations and options (flag bits) that each released feature level added, from the
// first level on. These numbers never change. An addition that omits its level would count towards
// one of them, and would be sent to nodes that cannot decode it.
constexpr std::array kReleasedAdditions = {309, 11, 0, 0, 0, 1, 0};
static_assert(kReleasedAdditions.size() + 1 >= kSupportedLevels.newest,
              "only the newest feature level can be unreleased");

// A duplicate name or code, or a missing level, stops every program at startup.
struct Tables {
  std::deque<DataCommand> commands;
  std::vector<const DataCommand*> by_name;
  CommandIndex index;
  std::array<const OperationSpec*, 256> operations{};
  std::array<bool, 256> deny_oom{};                      // indexed by operation
  std::array<int, kSupportedLevels.newest> additions{};  // like kReleasedAdditions

  Tables() {
    for (const CommandFamily* family : kFamilies) {
      for (const Definition& definition : *family) add(definition);
    }
    std::ranges::sort(by_name, {}, [](const DataCommand* command) { return command->name; });
    KV_CHECK(std::equal(kReleasedAdditions.begin(), kReleasedAdditions.end(), additions.begin()),
             "a new operation or option must set .level to an unreleased feature level");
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
    count_additions(spec);
  }

  void count_additions(const OperationSpec& spec) {
    Request request{.operation = spec.code};
    request.args.resize(spec.args.min);
    for (const unsigned option : {0U, 1U, 2U, 4U, 8U, 16U, 32U, 64U, 128U}) {
      if ((spec.allowed_flags & option) != option) continue;
      request.flags = static_cast<std::uint8_t>(option);
      ++additions.at(spec.level == nullptr ? 0 : spec.level(request) - 1U);
    }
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
