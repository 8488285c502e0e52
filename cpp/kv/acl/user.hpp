// An ACL user: passwords, allowed commands and accessible keys, defined by the rules of Redis's ACL
// SETUSER. Users are stored in the text format of ACL LIST. Applying that text as rules reproduces
// the user.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"

namespace kvcluster::kv {

// Key access flags.
namespace access {
inline constexpr std::uint8_t kRead = 1;
inline constexpr std::uint8_t kWrite = 2;
inline constexpr std::uint8_t kReadWrite = kRead | kWrite;
}  // namespace access

struct KeyPattern {
  std::uint8_t access = access::kReadWrite;
  Bytes pattern;  // see glob.hpp

  friend bool operator==(const KeyPattern&, const KeyPattern&) = default;
};

// A set of permissions. A command is allowed only if a single selector allows the entire command.
struct Selector {
  // "+@all" or "-@all", followed by rules such as "+@read", "-get" and "+client|id". The last
  // matching rule wins.
  std::vector<Bytes> commands = {"-@all"};
  bool all_keys = false;
  std::vector<KeyPattern> keys;
  bool all_channels = false;
  std::vector<Bytes> channels;  // patterns
  // The position of each pattern in `keys` and `channels`.
  std::map<Bytes, std::size_t> key_positions{};
  std::map<Bytes, std::size_t> channel_positions{};

  friend bool operator==(const Selector&, const Selector&) = default;
};

struct User {
  Bytes name;
  bool enabled = false;
  bool any_password = false;     // "nopass"
  std::vector<Bytes> passwords;  // SHA-256, as 64 hexadecimal digits
  // The root selector, followed by those given in parentheses.
  std::vector<Selector> selectors = {Selector{}};
  // The log indexes of the user's creation and latest changes, or 0 for none. From feature level 2,
  // a change counts only if it may have removed a permission or a way to log in.
  Index created_at{};
  Index selectors_changed_at{};
  Index credentials_changed_at{};  // `enabled`, `any_password` or `passwords`

  [[nodiscard]] Index revision() const {
    return std::max({created_at, selectors_changed_at, credentials_changed_at});
  }
  [[nodiscard]] bool is_open() const { return enabled && any_password; }
  friend bool operator==(const User&, const User&) = default;
};

// The user of a connection that has not authenticated. It initially has all permissions.
inline constexpr BytesView kDefaultUser = "default";
[[nodiscard]] User default_user();
// Nobody can log in as this user, which holds the history of frontend/acl/users_file.hpp.
inline constexpr BytesView kHistoryUser = "kv.users-file";

// Maximum total number of passwords and command rules per user. Each selector has at least one
// rule, and each rule is expanded against all commands.
inline constexpr std::size_t kMaxUserRules = 1000;
[[nodiscard]] bool has_too_many_rules(const User& user);

// Returns true if `name` is non-empty and contains no spaces or control characters.
[[nodiscard]] bool is_user_name(BytesView name);

// Applies one ACL SETUSER rule to `user`. Returns nullopt on success, or the Redis error message.
// Accepts only SHA-256 password hashes (# and !), so plaintext passwords must already be hashed.
// Does not check that command names exist.
[[nodiscard]] std::optional<BytesView> apply_rule(BytesView rule, User& user);

// Returns true only if `after` allows every command that `before` allows. The result does not
// depend on the command table, which differs between releases, so it can be false for equivalent
// rules.
[[nodiscard]] bool keeps_permissions(const User& before, const User& after);
// Returns true only if every login that is valid for `before` is valid for `after`.
[[nodiscard]] bool keeps_logins(const User& before, const User& after);

// Joins the words of each selector, such as "(+get" and "~a:*)", into a single rule.
// Errors: kInvalidArgument, with the error reply as its message.
[[nodiscard]] Result<std::vector<Bytes>> join_selectors(std::span<const BytesView> words);

// Formats the user's rules without the name, e.g. "on #5e88... ~app:* resetchannels -@all +get".
[[nodiscard]] Bytes describe(const User& user);
[[nodiscard]] Bytes describe_commands(const Selector& selector);
[[nodiscard]] Bytes describe_keys(const Selector& selector);
[[nodiscard]] Bytes describe_channels(const Selector& selector);

}  // namespace kvcluster::kv
