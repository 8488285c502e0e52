#include "kv/commands/acl/user_permissions.hpp"

#include <algorithm>
#include <span>

#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/sort_options.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/glob.hpp"

namespace kvcluster::kv {
namespace {

// --- commands ---

bool rule_matches(BytesView rule, const Command& command, BytesView first_arg,
                  std::span<const BytesView> categories) {
  BytesView subject = rule.substr(1);
  if (subject.starts_with('@')) {
    return subject == "@all" || std::ranges::find(categories, subject) != categories.end();
  }
  // `redis-cli --rdb` is another way to take a backup.
  if ((command.name == "sync" || command.name == "replconf") &&
      (subject == "kv.backup" || subject == "kv.backup|begin"))
    return true;
  // SENTINEL FAILOVER is another way to transfer the leadership. Clients get "+sentinel" for
  // discovery only.
  if (command.name == "sentinel" && first_arg == "failover")
    return subject == "kv.transfer" || subject == "sentinel|failover" || rule == "-sentinel";
  if (!subject.starts_with(command.name)) return false;
  subject.remove_prefix(command.name.size());
  return subject.empty() || (subject.front() == '|' && subject.substr(1) == first_arg);
}

// The last matching rule wins.
bool rules_allow(const std::vector<Bytes>& rules, const Command& command, BytesView first_arg) {
  const std::vector<BytesView> categories = kv::categories(command, first_arg);
  for (auto rule = rules.rbegin(); rule != rules.rend(); ++rule) {
    if (rule_matches(*rule, command, first_arg, categories)) return rule->front() == '+';
  }
  return false;
}

// An import batch may contain any write, so KV.IMPORT requires all of @write. Returns the name of a
// write that `permissions` (a UserPermissions::PermissionMap) denies.
std::optional<Bytes> forbidden_imported_write(const auto& permissions, const Command& command) {
  if (command.name != "kv.import") return std::nullopt;
  for (const Command* write : data_commands()) {
    const auto found = permissions.find(write);
    if (found == permissions.end()) continue;
    const auto is_denied_write = [write](BytesView first_arg, bool allowed) {
      return !allowed && std::ranges::count(categories(*write, first_arg), "@write") > 0;
    };
    if (is_denied_write({}, found->second.allowed_by_default)) return Bytes(write->name);
    for (const auto& [first_arg, allowed] : found->second.overrides) {
      if (is_denied_write(first_arg, allowed)) return full_name(*write, first_arg);
    }
  }
  return std::nullopt;
}

// --- keys ---

std::uint8_t default_key_access(const Command& command) {
  using enum Command::Flag;
  if (command.has(kMetadataOnly)) return 0;
  if (!command.has(kWrite)) return access::kRead;
  return command.has(kReadWrite) ? access::kReadWrite : access::kWrite;
}

bool has_access(const Selector& selector, const KeyAccess& use, Meter& meter) {
  return selector.all_keys || std::ranges::any_of(selector.keys, [&](const KeyPattern& pattern) {
           return (pattern.access & use.access) == use.access &&
                  glob_matches(pattern.pattern, use.key, meter);
         });
}

// Returns the literal prefix of a pattern of the form "prefix*", or nullopt for any other pattern.
std::optional<Bytes> literal_prefix(BytesView pattern) {
  Bytes prefix = glob_prefix(pattern);
  std::size_t pos = 0;
  for (std::size_t i = 0; i < prefix.size(); ++i) {
    pos += pattern[pos] == '\\' && pos + 1 < pattern.size() ? 2 : 1;
  }
  return pattern.substr(pos) == "*" ? std::optional(std::move(prefix)) : std::nullopt;
}

// Returns true if the selector grants `required` access to a key prefix that satisfies `covers`.
template <typename Covers>
bool allows_prefix(const Selector& selector, std::uint8_t required, const Covers& covers) {
  return selector.all_keys || std::ranges::any_of(selector.keys, [&](const KeyPattern& pattern) {
           if ((pattern.access & required) != required) return false;
           const auto prefix = literal_prefix(pattern.pattern);
           return prefix && covers(BytesView(*prefix));
         });
}

// Returns the exclusive upper bound of the keys that start with `prefix`, or "" if unbounded.
Bytes end_of_prefix(BytesView prefix) {
  Bytes end(prefix);
  while (!end.empty() && end.back() == '\xFF') end.pop_back();
  if (!end.empty()) ++end.back();
  return end;
}

bool covers_range(BytesView prefix, BytesView start, BytesView end) {
  if (!start.starts_with(prefix)) return false;
  const Bytes last = end_of_prefix(prefix);
  return last.empty() || (!end.empty() && end <= last);
}

// Checks the keys that a command accesses without listing them. Such a command requires access to
// all keys unless it is special-cased here.
bool allows_implicit_keys(const Selector& selector, const Command& command, Arguments args) {
  using enum Command::Flag;
  const bool has_key_args = command.layout.first_key > 0 || command.has(kMovableKeys);
  const bool accesses_keys = command.has(kWrite) || command.has(kReadonly) ||
                             command.name == "kv.backup" || command.name == "sync";
  if (has_key_args || !accesses_keys || command.has(kMetadataOnly)) return true;
  if (command.name == "keys" || command.name == "scan") return true;  // results are filtered
  if (command.name == "kv.range") {
    return allows_prefix(selector, access::kRead,
                         [&](BytesView prefix) { return covers_range(prefix, args[1], args[2]); });
  }
  const BytesView watched = command.name == "kv.watch" ? args[1] : BytesView();
  return allows_prefix(selector, default_key_access(command),
                       [&](BytesView prefix) { return watched.starts_with(prefix); });
}

// Returns the SORT option that the selector forbids, or "" if there is none.
BytesView forbidden_sort_option(const Selector& selector, const Command& command, Arguments args) {
  const auto is_all = [](BytesView prefix) { return prefix.empty(); };
  if (!command.has(Command::kSorts) || allows_prefix(selector, access::kRead, is_all)) return {};
  return sort_option_requiring_all_keys(args.subspan(2));
}

// --- channels ---

// As in Redis, a subscription pattern must equal one of the user's patterns exactly.
bool allows_channel(const Selector& selector, BytesView channel, bool is_pattern, Meter& meter) {
  if (selector.all_channels) return true;
  return std::ranges::any_of(selector.channels, [&](const Bytes& allowed) {
    meter.tick();
    return is_pattern ? allowed == channel : glob_matches(allowed, channel, meter);
  });
}

std::optional<BytesView> forbidden_channel(const Selector& selector, const Command& command,
                                           Arguments args, Meter& meter) {
  const bool is_pattern = command.syntax.starts_with("pattern");
  if (command.group != "pubsub" || !(is_pattern || command.syntax.starts_with("channel")))
    return std::nullopt;
  for (const BytesView channel : command.layout.arity > 0 ? args.subspan(1, 1) : args.subspan(1)) {
    if (!allows_channel(selector, channel, is_pattern, meter)) return channel;
  }
  return std::nullopt;
}

}  // namespace

std::vector<KeyAccess> required_key_access(const Command& command, Arguments args) {
  if (command.find_keys != nullptr) return command.find_keys(args);
  const std::uint8_t per_key_access = default_key_access(command);
  std::vector<KeyAccess> accesses;
  for (const BytesView key : extract_keys(command, args)) accesses.push_back({key, per_key_access});
  if (command.layout.has_destination) {
    for (KeyAccess& use : accesses) use.access = access::kRead;
    if (!accesses.empty()) accesses[0].access = access::kWrite;
  }
  if (command.layout.has_new_key && accesses.size() == 2) {
    accesses[0].access = per_key_access | access::kRead;
    if (!command.has(Command::kReadWrite)) accesses[0].access = access::kRead;
    accesses[1].access = access::kWrite;
  }
  return accesses;
}

UserPermissions::UserPermissions(std::vector<Selector> selectors,
                                 std::span<const Command* const> commands)
    : selectors_(std::move(selectors)) {
  for (const Selector& selector : selectors_) {
    permissions_.push_back(compile_rules(selector, commands));
  }
  unrestricted_ = std::ranges::any_of(selectors_, [](const Selector& selector) {
    return selector.all_keys && selector.all_channels &&
           selector.commands == std::vector<Bytes>{"+@all"};
  });
}

UserPermissions::PermissionMap UserPermissions::compile_rules(
    const Selector& selector, std::span<const Command* const> commands) {
  PermissionMap permissions;
  for (const Command* command : commands) {
    Permission& permission = permissions[command];
    std::vector<Bytes> first_args = subcommands(*command);
    // Allow unknown subcommands, so that the client gets an "unknown subcommand" error.
    permission.allowed_by_default =
        !first_args.empty() || rules_allow(selector.commands, *command, {});
    for (const Bytes& rule : selector.commands) {
      const std::size_t bar = rule.find('|');
      if (bar != Bytes::npos && BytesView(rule).substr(1, bar - 1) == command->name) {
        first_args.push_back(rule.substr(bar + 1));
      }
    }
    for (Bytes& first_arg : first_args) {
      const bool allowed = rules_allow(selector.commands, *command, first_arg);
      permission.overrides.emplace_back(std::move(first_arg), allowed);
    }
  }
  return permissions;
}

std::optional<AccessDenial> UserPermissions::check(const Command& command, Arguments args,
                                                   Meter& meter) const {
  const BytesView first_arg = args.size() > 1 ? args[1] : BytesView();
  std::optional<AccessDenial> denial;
  std::optional<std::vector<KeyAccess>> keys;
  std::ptrdiff_t max_denied_index = 0;
  for (std::size_t i = 0; i < selectors_.size(); ++i) {
    const auto found = permissions_[i].find(&command);
    if (found == permissions_[i].end()) continue;
    const auto match = std::ranges::find_if(
        found->second.overrides,
        [first_arg](const auto& entry) { return equals_ignoring_case(first_arg, entry.first); });
    const bool allowed =
        match == found->second.overrides.end() ? found->second.allowed_by_default : match->second;
    if (!allowed && !command.has(Command::kNoAuth)) continue;
    if (!keys) keys = required_key_access(command, args);
    const auto forbidden = std::ranges::find_if(
        *keys, [&](const KeyAccess& use) { return !has_access(selectors_[i], use, meter); });
    if (forbidden != keys->end()) {
      // As in Redis, report the key from the selector that accepted the most leading keys.
      if (!denial || denial->reason != AccessDenial::Reason::kKey ||
          forbidden - keys->begin() > max_denied_index) {
        max_denied_index = forbidden - keys->begin();
        denial = {.reason = AccessDenial::Reason::kKey, .object = Bytes(forbidden->key)};
      }
    } else if (const auto channel = forbidden_channel(selectors_[i], command, args, meter)) {
      denial = {.reason = AccessDenial::Reason::kChannel, .object = Bytes(*channel)};
    } else if (!allows_implicit_keys(selectors_[i], command, args)) {
      denial = {.reason = AccessDenial::Reason::kAllKeys, .object = Bytes(command.name)};
    } else if (const BytesView option = forbidden_sort_option(selectors_[i], command, args);
               !option.empty()) {
      denial = {.reason = AccessDenial::Reason::kSortPattern, .object = Bytes(option)};
    } else if (const auto write = forbidden_imported_write(permissions_[i], command)) {
      denial = {.reason = AccessDenial::Reason::kCommand, .object = *write};
    } else {
      return std::nullopt;
    }
  }
  if (!denial)
    denial = {.reason = AccessDenial::Reason::kCommand, .object = full_name(command, first_arg)};
  return denial;
}

bool UserPermissions::can_see_key(BytesView key, Meter& meter) const {
  return std::ranges::any_of(selectors_, [&](const Selector& selector) {
    return has_access(selector, {.key = key, .access = 0}, meter);
  });
}

bool UserPermissions::can_subscribe(BytesView channel, bool is_pattern, Meter& meter) const {
  return std::ranges::any_of(selectors_, [&](const Selector& selector) {
    return allows_channel(selector, channel, is_pattern, meter);
  });
}

bool UserPermissions::can_see_all_keys() const {
  return std::ranges::any_of(selectors_, [](const Selector& selector) {
    return allows_prefix(selector, 0, [](BytesView prefix) { return prefix.empty(); });
  });
}

}  // namespace kvcluster::kv
