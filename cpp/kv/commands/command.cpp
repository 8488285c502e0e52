#include "kv/commands/command.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/integer.hpp"
#include "kv/commands/stream/read_options.hpp"

namespace kvcluster::kv {
namespace {

std::uint32_t hash_command_name(BytesView name) {
  std::uint32_t hash = 2166136261U;  // FNV-1a
  constexpr unsigned kCaseBit = 'a' - 'A';
  for (const char byte : name) {
    hash = (hash ^ (static_cast<std::uint8_t>(byte) | kCaseBit)) * 16777619U;
  }
  return hash;
}

struct FlagName {
  std::uint32_t flag;
  BytesView name;
};
constexpr FlagName kFlagNames[] = {
    {Command::kWrite, "write"},       {Command::kReadonly, "readonly"},
    {Command::kDenyOom, "denyoom"},   {Command::kAdmin, "admin"},
    {Command::kLoading, "loading"},   {Command::kNodeLocal, "stale"},
    {Command::kFast, "fast"},         {Command::kNoAuth, "no_auth"},
    {Command::kBlocking, "blocking"}, {Command::kMovableKeys, "movablekeys"},
};

// A command is in an ACL category if it has one of `flags` or belongs to `group`.
struct Category {
  BytesView name;
  std::uint32_t flags;
  BytesView group;
};
constexpr Category kCategories[] = {
    {"@keyspace", Command::kKeyspace, "generic"},
    {"@read", Command::kReadonly, {}},
    {"@write", Command::kWrite, {}},
    {"@string", Command::kString, "string"},
    {"@bitmap", 0, "bitmap"},
    {"@hyperloglog", 0, "hyperloglog"},
    {"@geo", 0, "geo"},
    {"@stream", 0, "stream"},
    {"@hash", 0, "hash"},
    {"@list", 0, "list"},
    {"@set", Command::kSorts, "set"},
    {"@sortedset", Command::kSorts, "sorted-set"},
    {"@pubsub", 0, "pubsub"},
    {"@admin", Command::kAdmin, {}},
    {"@blocking", Command::kBlocking, {}},
    {"@dangerous", Command::kAdmin | Command::kDangerous, {}},
    {"@connection", Command::kConnection, "connection"},
    {"@transaction", 0, "transactions"},
    {"@scripting", 0, "scripting"},
};

}  // namespace

std::uint32_t Command::flags_of(BytesView subcommand) const {
  for (const Subcommand& known : subcommands) {
    if (equals_ignoring_case(subcommand, known.name)) return known.flags;
  }
  return 0;
}

std::vector<BytesView> flag_names(const Command& command) {
  std::vector<BytesView> names;
  for (const auto& [flag, name] : kFlagNames) {
    if (command.has(flag)) names.push_back(name);
  }
  return names;
}

std::vector<BytesView> categories(const Command& command, BytesView subcommand) {
  std::vector<BytesView> result;
  for (const auto& [name, flags, group] : kCategories) {
    // As in Redis, @read does not grant permission to run read-only scripts.
    if (name == "@read" && command.group == "scripting") continue;
    // @write does not grant permission to run KV.IMPORT.
    if (name == "@write" && command.has(Command::kAdmin)) continue;
    if (command.has(flags) || command.group == group) result.push_back(name);
  }
  result.emplace_back(command.has(Command::kFast) ? "@fast" : "@slow");
  const std::uint32_t added = command.flags_of(subcommand);
  if ((added & Command::kWrite) != 0) result.emplace_back("@write");
  if ((added & Command::kAdmin) != 0) result.insert(result.end(), {"@admin", "@dangerous"});
  return result;
}

std::vector<Bytes> subcommands(const Command& command) {
  std::vector<Bytes> result;
  if (command.layout.arity != -2 || command.syntax.empty() || command.syntax[0] < 'A' ||
      command.syntax[0] > 'Z') {
    return result;
  }
  result.emplace_back();
  for (const char byte : lower_case(command.syntax.substr(0, command.syntax.find(' ')))) {
    if (byte == '|') {
      result.emplace_back();
    } else {
      result.back() += byte;
    }
  }
  result.emplace_back("help");
  return result;
}

Bytes full_name(const Command& command, BytesView subcommand) {
  for (const Bytes& known : subcommands(command)) {
    if (equals_ignoring_case(subcommand, known)) return Bytes(command.name) + "|" + known;
  }
  return Bytes(command.name);
}

namespace {

// Returns the groups of `step` arguments that args[0] counts, or none if the count is invalid.
Arguments counted_arguments(Arguments args, int step) {
  const auto count = parse_integer(args[0]);
  if (!count || *count < 0 || *count > (std::ssize(args) - 1) / step) return {};
  return args.subspan(1, static_cast<std::size_t>(*count * step));
}

}  // namespace

std::vector<BytesView> extract_keys(const Command& command, std::span<const BytesView> args) {
  std::vector<BytesView> keys;
  if (command.find_keys != nullptr) {
    for (const KeyAccess& use : command.find_keys(args)) keys.push_back(use.key);
    return keys;
  }
  const ArgumentLayout& layout = command.layout;
  if (command.has(Command::kMovableKeys)) {
    if (layout.has_destination) keys.push_back(args[1]);
    const KeyArgRange stream_keys = layout.numkeys > 0 ? KeyArgRange() : stream_read_keys(args);
    const auto key_args =
        layout.numkeys > 0
            ? counted_arguments(args.subspan(static_cast<std::size_t>(layout.numkeys)),
                                layout.numkeys_step)
            : args.subspan(stream_keys.first, stream_keys.count);
    const auto step = static_cast<std::size_t>(layout.numkeys_step);
    for (std::size_t i = 0; i < key_args.size(); i += step) keys.push_back(key_args[i]);
    return keys;
  }
  if (layout.first_key == 0) return keys;
  // Clamp the range, because a subcommand such as OBJECT HELP may have no key.
  const int size = static_cast<int>(args.size());
  const int last =
      layout.last_key < 0 ? size + layout.last_key : std::min(layout.last_key, size - 1);
  for (int i = layout.first_key; i <= last; i += layout.key_step) {
    keys.push_back(args[static_cast<std::size_t>(i)]);
  }
  return keys;
}

void CommandIndex::add(const Command& command) {
  KV_CHECK(command.name.size() < 64 && find(command.name) == nullptr,
           "command name is too long or already registered");
  std::size_t i = hash_command_name(command.name) % buckets_.size();
  while (buckets_[i] != nullptr) i = (i + 1) % buckets_.size();
  buckets_[i] = &command;
  lengths_ |= std::uint64_t{1} << command.name.size();
}

const Command* CommandIndex::find(BytesView name) const {
  if (name.size() >= 64 || ((lengths_ >> name.size()) & 1U) == 0) return nullptr;
  for (std::size_t i = hash_command_name(name) % buckets_.size(); buckets_[i] != nullptr;
       i = (i + 1) % buckets_.size()) {
    if (equals_ignoring_case(name, buckets_[i]->name)) return buckets_[i];
  }
  return nullptr;
}

}  // namespace kvcluster::kv
