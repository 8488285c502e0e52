#include "kv/acl/user.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "kv/arguments.hpp"

namespace kvcluster::kv {
namespace {

using RuleError = std::optional<BytesView>;

constexpr std::size_t kMaxQuotedRuleBytes = 1024;
constexpr std::size_t kPasswordHashDigits = 64;

constexpr BytesView kRuleSyntaxError = "Syntax error";
constexpr BytesView kTooManyRules =
    "A user can have at most 1000 passwords, command rules and selectors";
constexpr BytesView kPatternAfterAllKeys =
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have "
    "any effect. Try 'resetkeys' to start with an empty list of patterns";
constexpr BytesView kPatternAfterAllChannels =
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not "
    "have any effect. Try 'resetchannels' to start with an empty list of channels";
constexpr BytesView kNoSuchPassword =
    "The password you are trying to remove from the user does not exist";
constexpr BytesView kInvalidPasswordHash =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
    "characters";

// These bytes separate rules in the text format, so a rule cannot contain them.
bool is_blank(char byte) { return byte == '\0' || byte == ' ' || (byte >= '\t' && byte <= '\r'); }

bool has_blank(BytesView text) { return std::ranges::any_of(text, is_blank); }

// --- commands ---

// Appends `rule` and removes the rules that it overrides: those for the same command or category,
// and those for its subcommands.
void add_command_rule(Bytes rule, std::vector<Bytes>& rules) {
  const BytesView subject = BytesView(rule).substr(1);
  std::erase_if(rules, [subject](const Bytes& existing) {
    const BytesView other = BytesView(existing).substr(1);
    if (other == "@all" || !other.starts_with(subject)) return false;
    return other.size() == subject.size() || other[subject.size()] == '|';
  });
  rules.push_back(std::move(rule));
}

// --- keys and channels ---

RuleError reset_keys(bool allow_all, Selector& selector) {
  selector.all_keys = allow_all;
  selector.keys.clear();
  selector.key_positions.clear();
  return {};
}

RuleError reset_channels(bool allow_all, Selector& selector) {
  selector.all_channels = allow_all;
  selector.channels.clear();
  selector.channel_positions.clear();
  return {};
}

RuleError add_key_pattern(BytesView rule, Selector& selector) {
  if (selector.all_keys) return kPatternAfterAllKeys;
  KeyPattern added{.access = 0, .pattern = {}};
  std::size_t pos = 1;
  if (rule.front() == '~') {
    added.access = access::kReadWrite;
  } else {
    for (; pos < rule.size() && rule[pos] != '~'; ++pos) {
      const bool reads = rule[pos] == 'R' || rule[pos] == 'r';
      const bool writes = rule[pos] == 'W' || rule[pos] == 'w';
      const std::uint8_t permission = reads ? access::kRead : writes ? access::kWrite : 0;
      if (permission == 0 || (added.access & permission) != 0) return kRuleSyntaxError;
      added.access |= permission;
    }
    if (pos == rule.size() || added.access == 0) return kRuleSyntaxError;
    ++pos;
  }
  added.pattern = rule.substr(pos);
  if (has_blank(added.pattern)) return kRuleSyntaxError;
  const auto [position, is_new] =
      selector.key_positions.emplace(added.pattern, selector.keys.size());
  if (is_new) selector.keys.push_back(added);
  KeyPattern& merged = selector.keys[position->second];
  merged.access |= added.access;
  if (merged.pattern == "*" && merged.access == access::kReadWrite)
    return reset_keys(/*allow_all=*/true, selector);
  return {};
}

RuleError add_channel(BytesView pattern, Selector& selector) {
  if (selector.all_channels) return kPatternAfterAllChannels;
  if (has_blank(pattern)) return kRuleSyntaxError;
  if (selector.channel_positions.emplace(pattern, selector.channels.size()).second) {
    selector.channels.emplace_back(pattern);
  }
  return {};
}

RuleError apply_to_selector(BytesView rule, Selector& selector) {
  if (is_option(rule, "ALLKEYS") || rule == "~*") return reset_keys(/*allow_all=*/true, selector);
  if (is_option(rule, "RESETKEYS")) return reset_keys(/*allow_all=*/false, selector);
  if (is_option(rule, "ALLCHANNELS") || rule == "&*") {
    return reset_channels(/*allow_all=*/true, selector);
  }
  if (is_option(rule, "RESETCHANNELS")) {
    return reset_channels(/*allow_all=*/false, selector);
  }
  if (is_option(rule, "ALLCOMMANDS") || is_option(rule, "+@ALL")) {
    selector.commands = {"+@all"};
    return {};
  }
  if (is_option(rule, "NOCOMMANDS") || is_option(rule, "-@ALL")) {
    selector.commands = {"-@all"};
    return {};
  }
  switch (rule.front()) {
    case '~':
    case '%':
      return add_key_pattern(rule, selector);
    case '&':
      return add_channel(rule.substr(1), selector);
    case '+':
    case '-':
      if (rule.size() == 1 || has_blank(rule)) return kRuleSyntaxError;
      add_command_rule(lower_case(rule), selector.commands);
      return {};
    default:
      return kRuleSyntaxError;
  }
}

// Parses a selector rule such as "(+get ~a:*)".
RuleError add_selector(BytesView rule, User& user) {
  Selector added;
  rule = rule.substr(1, rule.size() - 2);
  while (!rule.empty()) {
    const auto end = static_cast<std::size_t>(std::ranges::find_if(rule, is_blank) - rule.begin());
    const BytesView word = rule.substr(0, end);
    rule.remove_prefix(std::min(end + 1, rule.size()));
    if (word.empty()) continue;
    if (word.ends_with(')')) return kRuleSyntaxError;  // would end the selector when parsed again
    if (auto error = apply_to_selector(word, added)) return error;
  }
  user.selectors.push_back(std::move(added));
  return {};
}

// --- passwords ---

RuleError change_passwords(BytesView rule, User& user) {
  const BytesView digits = rule.substr(1);
  const bool is_hash =
      digits.size() == kPasswordHashDigits && std::ranges::all_of(digits, [](char byte) {
        return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'f');
      });
  if (!is_hash) return kInvalidPasswordHash;
  const auto existing = std::ranges::find(user.passwords, digits);
  if (rule.front() == '!') {
    if (existing == user.passwords.end()) return kNoSuchPassword;
    user.passwords.erase(existing);
    return {};
  }
  if (existing == user.passwords.end()) user.passwords.emplace_back(digits);
  user.any_password = false;
  return {};
}

std::size_t count_rules(const User& user) {
  std::size_t count = user.passwords.size();
  for (const Selector& selector : user.selectors) {
    count += selector.commands.size();
  }
  return count;
}

RuleError apply_rule_without_limit(BytesView rule, User& user) {
  if (is_option(rule, "ON") || is_option(rule, "OFF")) {
    user.enabled = is_option(rule, "ON");
  } else if (is_option(rule, "NOPASS") || is_option(rule, "RESETPASS")) {
    user.any_password = is_option(rule, "NOPASS");
    user.passwords.clear();
  } else if (is_option(rule, "RESET")) {
    user = {.name = std::move(user.name), .passwords = {}};
  } else if (is_option(rule, "CLEARSELECTORS")) {
    user.selectors.resize(1);
  } else if (is_option(rule, "SANITIZE-PAYLOAD") || is_option(rule, "SKIP-SANITIZE-PAYLOAD")) {
    // Accepted for compatibility and ignored. RESTORE always validates its payload.
  } else if (rule.front() == '#' || rule.front() == '!') {
    return change_passwords(rule, user);
  } else if (rule.front() == '(' && rule.back() == ')') {
    return add_selector(rule, user);
  } else {
    return apply_to_selector(rule, user.selectors.front());
  }
  return {};
}

// --- comparisons ---

// Whether the command rule `wide` matches every command that `narrow` matches.
bool includes_rule(BytesView wide, BytesView narrow) {
  wide.remove_prefix(1);
  narrow.remove_prefix(1);
  return wide == "@all" || wide == narrow || wide == narrow.substr(0, narrow.find('|'));
}

bool may_overlap(BytesView a, BytesView b) {
  return a[1] == '@' || b[1] == '@' || includes_rule(a, b) || includes_rule(b, a);
}

// The last matching rule wins. Each old grant must therefore be included in a new grant that is
// followed only by denials that followed the old grant too, or that name other commands.
bool keeps_commands(const std::vector<Bytes>& before, const std::vector<Bytes>& after) {
  if (before == after) return true;
  std::vector<std::size_t> old_positions;  // 0 for a new rule, which followed no old one
  old_positions.reserve(after.size());
  for (const Bytes& rule : after) {
    const auto old = std::ranges::find(before, rule);
    old_positions.push_back(old == before.end() ? 0
                                                : static_cast<std::size_t>(old - before.begin()));
  }
  const auto is_kept = [&](std::size_t grant) {
    for (std::size_t i = after.size(); i-- > 0;) {
      if (after[i].front() == '+' && includes_rule(after[i], before[grant])) return true;
      if (after[i].front() == '-' && old_positions[i] <= grant &&
          may_overlap(after[i], before[grant]))
        return false;
    }
    return false;
  };
  for (std::size_t i = 0; i < before.size(); ++i) {
    if (before[i].front() == '+' && !is_kept(i)) return false;
  }
  return true;
}

bool keeps_keys(const Selector& before, const Selector& after) {
  if (before.all_keys || after.all_keys) return after.all_keys;
  return std::ranges::all_of(before.keys, [&](const KeyPattern& old) {
    const auto found = after.key_positions.find(old.pattern);
    return found != after.key_positions.end() &&
           (after.keys[found->second].access & old.access) == old.access;
  });
}

bool keeps_channels(const Selector& before, const Selector& after) {
  if (before.all_channels || after.all_channels) return after.all_channels;
  return std::ranges::all_of(
      before.channels, [&](const Bytes& old) { return after.channel_positions.contains(old); });
}

bool keeps_selector(const Selector& before, const Selector& after) {
  return keeps_commands(before.commands, after.commands) && keeps_keys(before, after) &&
         keeps_channels(before, after);
}

}  // namespace

bool keeps_permissions(const User& before, const User& after) {
  return std::ranges::mismatch(before.selectors, after.selectors, keeps_selector).in1 ==
         before.selectors.end();
}

bool keeps_logins(const User& before, const User& after) {
  if (!before.enabled) return true;
  if (!after.enabled || (before.any_password && !after.any_password)) return false;
  // "nopass" does not replace a password, because a node's own password can override it.
  return std::ranges::all_of(before.passwords, [&](const Bytes& old) {
    return std::ranges::find(after.passwords, old) != after.passwords.end();
  });
}

User default_user() {
  User user{.name = Bytes(kDefaultUser), .enabled = true, .any_password = true, .passwords = {}};
  user.selectors = {
      {.commands = {"+@all"}, .all_keys = true, .keys = {}, .all_channels = true, .channels = {}}};
  return user;
}

bool is_user_name(BytesView name) {
  return !name.empty() && std::ranges::none_of(name, [](char byte) {
    return static_cast<unsigned char>(byte) <= ' ' || byte == '\x7f';
  });
}

bool has_too_many_rules(const User& user) { return count_rules(user) > kMaxUserRules; }

std::optional<BytesView> apply_rule(BytesView rule, User& user) {
  if (rule.empty()) return {};
  if (auto error = apply_rule_without_limit(rule, user)) return error;
  return has_too_many_rules(user) ? RuleError(kTooManyRules) : RuleError();
}

Result<std::vector<Bytes>> join_selectors(std::span<const BytesView> words) {
  std::vector<Bytes> rules;
  BytesView selector_start;
  for (const BytesView word : words) {
    if (!selector_start.empty()) {
      rules.back().append(" ").append(word);
      if (word.ends_with(')')) selector_start = {};
      continue;
    }
    rules.emplace_back(word);
    if (word.starts_with('(') && !word.ends_with(')')) selector_start = word;
  }
  if (selector_start.empty()) return rules;
  return invalid_argument(fmt::format("ERR Unmatched parenthesis in acl selector starting at '{}'.",
                                      selector_start.substr(0, kMaxQuotedRuleBytes)));
}

Bytes describe_commands(const Selector& selector) {
  return fmt::format("{}", fmt::join(selector.commands, " "));
}

Bytes describe_keys(const Selector& selector) {
  if (selector.all_keys) return "~*";
  Bytes text;
  for (const auto& [access, pattern] : selector.keys) {
    if (!text.empty()) text += ' ';
    text += access == access::kReadWrite ? "~" : access == access::kRead ? "%R~" : "%W~";
    text += pattern;
  }
  return text;
}

Bytes describe_channels(const Selector& selector) {
  if (selector.all_channels) return "&*";
  Bytes text;
  for (const Bytes& pattern : selector.channels) {
    text.append(text.empty() ? "&" : " &").append(pattern);
  }
  return text;
}

Bytes describe(const User& user) {
  std::vector<Bytes> words = {user.enabled ? "on" : "off"};
  if (user.any_password) words.emplace_back("nopass");
  for (const Bytes& password : user.passwords) words.push_back("#" + password);
  for (const Selector& selector : user.selectors) {
    std::vector<Bytes> permissions;
    const auto add = [&permissions](Bytes text) {
      if (!text.empty()) permissions.push_back(std::move(text));
    };
    add(describe_keys(selector));
    if (!selector.all_channels) permissions.emplace_back("resetchannels");
    add(describe_channels(selector));
    add(describe_commands(selector));
    const bool is_root = &selector == &user.selectors.front();
    words.push_back(
        fmt::format(fmt::runtime(is_root ? "{}" : "({})"), fmt::join(permissions, " ")));
  }
  return fmt::format("{}", fmt::join(words, " "));
}

}  // namespace kvcluster::kv
