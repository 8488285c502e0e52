#include "frontend/commands/acl_rules.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <ranges>
#include <sstream>

#include "base/secret_text.hpp"
#include "frontend/commands/command_docs.hpp"

namespace kvcluster::frontend {
namespace {

// The names that only Redis 8.8 and its bundled modules have. A rule about one has no effect.
constexpr BytesView kRedisOnlyNames =
    "@array,@bloom,@cms,@cuckoo,@json,@search,@tdigest,@timeseries,@topk,arcount,ardel,ardelrange,"
    "arget,argetrange,argrep,arinfo,arinsert,arlastitems,arlen,armget,armset,arnext,arop,arring,"
    "arscan,arseek,arset,bgrewriteaof,cluster|addslots,cluster|addslotsrange,cluster|bumpepoch,"
    "cluster|count-failure-reports,cluster|countkeysinslot,cluster|delslots,cluster|delslotsrange,"
    "cluster|failover,cluster|flushslots,cluster|forget,cluster|getkeysinslot,cluster|links,"
    "cluster|meet,cluster|migration,cluster|myshardid,cluster|replicas,cluster|replicate,"
    "cluster|reset,cluster|saveconfig,cluster|set-config-epoch,cluster|setslot,cluster|slaves,"
    "cluster|slot-stats,cluster|syncslots,config|rewrite,debug,digest,failover,hotkeys,hotkeys|get,"
    "hotkeys|help,hotkeys|reset,hotkeys|start,hotkeys|stop,latency|graph,lolwut,memory|doctor,"
    "memory|malloc-stats,memory|purge,migrate,module|load,module|loadex,module|unload,"
    "object|idletime,pfdebug,pfselftest,replicaof,restore-asking,script|debug,slaveof,trimslots,"
    "vadd,vcard,vdim,vemb,vgetattr,vinfo,vismember,vlinks,vrandmember,vrange,vrem,vsetattr,vsim,"
    "xcfgset,xidmprecord,xnack";
constexpr BytesView kModulePrefixes = "bf.,cf.,cms.,ft.,json.,tdigest.,topk.,ts.";

bool is_redis_only(BytesView name) {
  return kv::is_listed(name, kRedisOnlyNames) ||
         kv::is_listed(name.substr(0, name.find('.') + 1), kModulePrefixes);
}

// Validates a rule such as "+get" or "-client|id". Returns the error, or an empty string.
BytesView validate_command_rule(BytesView rule) {
  constexpr BytesView kUnknown = "Unknown command or category name in ACL";
  if (rule.size() < 2 || (rule.front() != '+' && rule.front() != '-')) return {};
  const Bytes subject = kv::lower_case(rule.substr(1));
  if (is_redis_only(subject) || subject == "@all") return {};
  if (subject.starts_with('@')) return is_category(subject.substr(1)) ? BytesView() : kUnknown;
  const std::size_t bar = subject.find('|');
  const Bytes name = subject.substr(0, bar);
  const kv::Command* const command = find_command(name);
  if (command == nullptr && !is_redis_only(name)) return kUnknown;
  if (bar == BytesView::npos) return {};
  const Bytes word = subject.substr(bar + 1);
  if (word.empty()) return rule.front() == '+' ? "Syntax error" : kUnknown;
  if (word.contains('|')) return "Allowing first-arg of a subcommand is not supported";
  if (command != nullptr && !command->subcommands.empty()) {
    const bool exists = std::ranges::count(command->subcommands, word, &kv::Subcommand::name) > 0;
    return exists || word == "help" ? BytesView() : kUnknown;
  }
  // A rule such as "+select|0" restricts the first argument.
  return rule.front() == '+' && !is_redis_only(name + "|help") ? BytesView() : kUnknown;
}

Result<kv::User> parse_user(const Bytes& name, const std::vector<BytesView>& words) {
  const auto rules = kv::join_selectors(words);
  if (!rules) return kv::invalid_argument(fmt::format("user {:?}: a selector is not closed", name));
  kv::User user{.name = name, .passwords = {}};
  for (std::size_t number = 1; const Bytes& rule : *rules) {
    BytesView error = validate_command_names(rule);
    const Bytes shown = error.empty() ? std::to_string(number++) : fmt::format("{:?}", rule);
    if (error.empty()) error = kv::apply_rule(hash_password_rule(rule), user).value_or("");
    if (!error.empty())
      return kv::invalid_argument(fmt::format("user {:?}, rule {}: {}", name, shown, error));
  }
  return user;
}

}  // namespace

bool is_category(BytesView name) {
  return std::ranges::any_of(kAllCategories,
                             [name](BytesView known) { return equals_ignoring_case(name, known); });
}

BytesView validate_command_names(BytesView rule) {
  if (!rule.starts_with('(')) return validate_command_rule(rule);
  for (const auto word : std::views::split(rule.substr(1, rule.size() - 2), ' ')) {
    const BytesView error = validate_command_rule({word.begin(), word.end()});
    if (!error.empty()) return error;
  }
  return {};
}

Bytes hash_password_rule(const Bytes& rule) {
  if (rule.starts_with('>')) return "#" + password_hash(BytesView(rule).substr(1));
  if (rule.starts_with('<')) return "!" + password_hash(BytesView(rule).substr(1));
  return rule;
}

Result<UsersFile::Users> parse_users_file(const std::string& text) {
  UsersFile::Users users;
  std::istringstream lines{Bytes(without_bom(text))};
  std::size_t number = 0;
  for (Bytes line; ++number, std::getline(lines, line);) {
    std::istringstream stream(line);
    const std::vector<Bytes> words(std::istream_iterator<Bytes>(stream), {});
    if (words.empty() || words[0].starts_with('#')) continue;
    if (words.size() < 2 || words[0] != "user" || !kv::is_user_name(words[1]))
      return kv::invalid_argument(fmt::format("line {} must start with `user NAME`", number));
    if (users.contains(words[1]))
      return kv::invalid_argument(fmt::format("user {:?} is defined twice", words[1]));
    KV_TRY(kv::parse_into(users[words[1]], parse_user(words[1], {words.begin() + 2, words.end()})));
  }
  return users;
}

Status check_disabled_commands(BytesView list) {
  for (const auto item : std::views::split(list, ',')) {
    const Bytes name(item.begin(), item.end());
    if (name == kv::lower_case(name) && name.find_first_of("@|") == Bytes::npos &&
        (find_command(name) != nullptr || is_redis_only(name)))
      continue;
    return kv::invalid_argument(
        fmt::format("cannot disable {:?}, which is not the lower-case name of a command", name));
  }
  return {};
}

}  // namespace kvcluster::frontend
