// Static metadata for a command. This is the single source for COMMAND and COMMAND DOCS, arity
// checks, key positions, ACL categories, client help and the command table in the documentation.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "kv/arguments.hpp"

namespace kvcluster::kv {

// Returns true if `name`, a word of a syntax string, stands for a key.
[[nodiscard]] constexpr bool is_key_argument(BytesView name) {
  return name == "key" || name == "source" || name == "destination" || name == "destkey" ||
         name == "newkey";
}

// A command's arity and key positions, derived from its syntax string. Argument 0 is the command
// name. The values match Redis, because cluster clients use them to route requests.
struct ArgumentLayout {
  int arity = 1;  // -N means at least N arguments
  // Indexes of the first and last key, and the step between keys. All are 0 if there are no keys. A
  // last_key of -1 means the last argument.
  int first_key = 0, last_key = 0, key_step = 0;
  bool has_new_key = false;      // the last key receives data from the first
  bool has_destination = false;  // the first key stores a result computed from the others
  int numkeys = 0;               // index of the numkeys argument, or 0 if there is none
  int numkeys_step = 1;          // the step between the keys that numkeys counts

  constexpr explicit ArgumentLayout(BytesView syntax);
};

// A key argument and the ACL permissions it requires (access:: flags in user.hpp).
struct KeyAccess {
  BytesView key;
  std::uint8_t access;
};
// Extracts a command's keys. Requires: `args` starts with the command name and has a valid arity.
using KeyFinder = std::vector<KeyAccess> (*)(std::span<const BytesView> args);

[[nodiscard]] constexpr bool matches_arity(int arity, std::size_t arg_count) {
  return arity < 0 ? std::cmp_greater_equal(arg_count, -arity) : std::cmp_equal(arg_count, arity);
}

struct Subcommand {
  BytesView name;   // lower case
  BytesView usage;  // the arguments, as HELP shows them
  BytesView summary;
  std::uint32_t flags = 0;  // in addition to those of the command
};

struct Command {
  enum Flag : std::uint32_t {
    kWrite = 1U << 0U,
    kReadonly = 1U << 1U,
    kFast = 1U << 2U,         // run time does not depend on the data size
    kDenyOom = 1U << 3U,      // may increase memory usage
    kBlocking = 1U << 4U,     // may block the client
    kMovableKeys = 1U << 5U,  // key positions depend on the arguments
    kNodeLocal = 1U << 6U,    // handled by the receiving node and never logged
    kNoAuth = 1U << 7U,       // allowed before AUTH
    kVariadic = 1U << 8U,     // accepts more arguments than its syntax lists
    // ACL categories that cannot be derived from the group or the other flags.
    kAdmin = 1U << 9U,  // implies @dangerous
    kDangerous = 1U << 10U,
    kConnection = 1U << 11U,
    kKeyspace = 1U << 12U,
    kString = 1U << 13U,
    // Refinements of kWrite and kReadonly for ACL key permissions.
    kReadWrite = 1U << 14U,     // a write that also returns or moves existing data
    kMetadataOnly = 1U << 15U,  // a read that does not reveal the value
    kSorts = 1U << 16U,         // SORT: accepts sets and sorted sets, and may read any key
    // What a write does to its keys, for COMMAND GETKEYSANDFLAGS. By default, it updates them.
    kInserts = 1U << 17U,     // only adds data
    kDeletes = 1U << 18U,     // only deletes data
    kOverwrites = 1U << 19U,  // replaces the whole value
    kRemoves = 1U << 20U,     // removes the key, whatever its value
    // A local subcommand that has side effects, and is therefore refused inside a transaction.
    kNoMulti = 1U << 21U,
    // Redis accepts the command while it loads its data. This is the default for a local command.
    kLoading = 1U << 22U,
    kNoLoading = 1U << 23U,
  };

  constexpr Command(BytesView name_in, BytesView syntax_in, std::uint32_t flags_in,
                    BytesView group_in, BytesView summary_in)
      : name(name_in),
        syntax(syntax_in),
        flags(flags_in),
        group(group_in),
        summary(summary_in),
        layout(syntax_in) {
    if (has(kMovableKeys)) {
      layout.first_key = layout.last_key = layout.key_step = layout.has_destination ? 1 : 0;
    }
    if (has(kVariadic)) layout.arity = -layout.arity;
  }

  BytesView name;    // lower case
  BytesView syntax;  // argument syntax, see command_syntax.hpp
  std::uint32_t flags;
  BytesView group;
  BytesView summary;
  ArgumentLayout layout;
  std::span<const Subcommand> subcommands{};
  KeyFinder find_keys = nullptr;  // set if keys and access cannot be derived from syntax and flags

  [[nodiscard]] constexpr bool has(std::uint32_t flag) const { return (flags & flag) != 0; }
  [[nodiscard]] bool accepts_arity(std::size_t arg_count) const {
    return matches_arity(layout.arity, arg_count);
  }
  // Returns the additional flags of a subcommand (case-insensitive), or 0 if it is unknown.
  [[nodiscard]] std::uint32_t flags_of(BytesView subcommand) const;
};

// The Subcommand part of each row of a table. The rows may also hold parsers or handlers.
template <const auto& kRows>
inline constexpr auto kSubcommandsOf = [] {
  std::array<Subcommand, std::size(kRows)> result;
  std::ranges::copy(kRows, result.begin());
  return result;
}();

template <const auto& kRows, typename AnyCommand>
[[nodiscard]] constexpr AnyCommand with_subcommands(AnyCommand command) {
  command.subcommands = kSubcommandsOf<kRows>;
  return command;
}

// Returns the flag names that COMMAND reports, such as "write" and "fast".
[[nodiscard]] std::vector<BytesView> flag_names(const Command& command);
// Returns the ACL categories, such as "@write" and "@string". A subcommand (case-insensitive) may
// belong to additional categories.
[[nodiscard]] std::vector<BytesView> categories(const Command& command, BytesView subcommand = {});
// Returns the lower-case subcommand names, or an empty list if no subcommand is required.
// The last one is "help", which the syntax omits.
[[nodiscard]] std::vector<Bytes> subcommands(const Command& command);
// Returns the command name, qualified if `subcommand` is a known one: "get" or "client|kill".
[[nodiscard]] Bytes full_name(const Command& command, BytesView subcommand);

// Returns the key arguments.
// Requires: `args` starts with the command name and has a valid arity.
[[nodiscard]] std::vector<BytesView> extract_keys(const Command& command,
                                                  std::span<const BytesView> args);

// Hash table for the case-insensitive command lookup on every request.
class CommandIndex {
 public:
  void add(const Command& command);
  // Returns nullptr if there is no such command.
  [[nodiscard]] const Command* find(BytesView name) const;

 private:
  std::array<const Command*, 1024> buckets_{};  // open addressing
  std::uint64_t lengths_ = 0;                   // bit n is set if some name is n bytes long
};

// Defined in the header because the command tables are built at compile time.

constexpr ArgumentLayout::ArgumentLayout(BytesView syntax) {
  const bool begins_with_option = syntax.starts_with("GROUP ");  // XREADGROUP
  if (!syntax.empty() && syntax.front() >= 'A' && syntax.front() <= 'Z' && !begins_with_option) {
    arity = -2;  // a subcommand and its arguments
  }
  int required_args = 0;
  int args_before_repeated_keys = 0;
  bool has_optional_args = false;
  for (std::size_t pos = 0; pos < syntax.size();) {
    std::size_t end = pos;
    std::size_t spaces = 0;
    for (int depth = 0; end < syntax.size() && (depth > 0 || syntax[end] != ' '); ++end) {
      if (syntax[end] == '[' || syntax[end] == '<') ++depth;
      if (syntax[end] == ']' || syntax[end] == '>') --depth;
      if (syntax[end] == ' ') ++spaces;
    }
    const BytesView part = syntax.substr(pos, end - pos);
    pos = end + 1;
    if (part.front() == '<') {
      required_args +=
          1 + static_cast<int>(std::ranges::count(part.substr(0, part.find('|')), ' '));
      continue;
    }
    if (part.front() != '[') {
      ++required_args;
      if (part == "numkeys") numkeys = required_args;
      if (!is_key_argument(part)) continue;
      if (part != "key" && part != "source") {  // the key receives data
        has_destination = first_key == 0;
        has_new_key = !has_destination;
      }
      if (first_key == 0) first_key = required_args;
      last_key = required_args;
      continue;
    }
    has_optional_args = true;
    if (part.starts_with("[key ")) {  // [key value ...]
      key_step = static_cast<int>(spaces);
      if (numkeys > 0 && part == "[key value ...]") numkeys_step = 2;
      args_before_repeated_keys = required_args;
    }
  }
  if (key_step > 0) last_key = args_before_repeated_keys - required_args - 1;
  if (first_key > 0 && key_step == 0) key_step = 1;
  if (arity != -2) arity = has_optional_args ? -required_args - 1 : required_args + 1;
}

}  // namespace kvcluster::kv
