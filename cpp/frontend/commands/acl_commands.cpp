// ACL: manages the cluster's users and shows this node's access log.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/digest.hpp"
#include "base/integer.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/commands/acl_rules.hpp"
#include "frontend/commands/authorization.hpp"
#include "frontend/commands/command_docs.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/local_limits.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

constexpr std::size_t kMaxQuotedBytes = 128;

Reply names_reply(const std::vector<Bytes>& names) {
  std::vector<Reply> replies;
  replies.reserve(names.size());
  for (const Bytes& name : names) replies.push_back(Reply::bulk(name));
  return Reply::array(std::move(replies));
}

// --- Listing users ---

HandlerResult acl_list(const CommandCall& /*call*/, AccessControl& access) {
  std::vector<Bytes> lines;
  for (const auto& [name, user] : *access.users()) {
    if (const kv::User* const shown = access.find(name))
      lines.push_back(fmt::format("user {} {}", name, kv::describe(*shown)));
  }
  return names_reply(lines);
}

HandlerResult acl_users(const CommandCall& /*call*/, AccessControl& access) {
  std::vector<Bytes> names;
  for (const auto& [name, user] : *access.users()) {
    if (name != kv::kHistoryUser) names.push_back(name);
  }
  return names_reply(names);
}

std::vector<std::pair<Reply, Reply>> selector_fields(const kv::Selector& selector) {
  return {{Reply::bulk("commands"), Reply::bulk(kv::describe_commands(selector))},
          {Reply::bulk("keys"), Reply::bulk(kv::describe_keys(selector))},
          {Reply::bulk("channels"), Reply::bulk(kv::describe_channels(selector))}};
}

HandlerResult acl_getuser(const CommandCall& call, AccessControl& access) {
  const kv::User* const user = access.find(call.args[2]);
  if (user == nullptr) return Reply::nil();
  std::vector<Bytes> flags = {user->enabled ? "on" : "off"};
  if (user->any_password) flags.emplace_back("nopass");
  std::vector<std::pair<Reply, Reply>> fields = {
      {Reply::bulk("flags"), names_reply(flags)},
      {Reply::bulk("passwords"), names_reply(user->passwords)}};
  std::ranges::move(selector_fields(user->selectors.front()), std::back_inserter(fields));
  std::vector<Reply> extra_selectors;
  for (std::size_t i = 1; i < user->selectors.size(); ++i) {
    extra_selectors.push_back(Reply::map(selector_fields(user->selectors[i])));
  }
  fields.emplace_back(Reply::bulk("selectors"), Reply::array(std::move(extra_selectors)));
  return Reply::map(std::move(fields));
}

HandlerResult acl_whoami(const CommandCall& call) { return Reply::bulk(call.client.user); }

// --- Modifying users ---

HandlerResult acl_setuser(const CommandCall& call, AccessControl& access) {
  const BytesView name = call.args[2];
  if (!kv::is_user_name(name)) {
    return Reply::error("ERR Usernames can't contain spaces or null characters");
  }
  std::size_t bytes = 0;
  for (const BytesView word : call.args.subspan(2)) bytes += word.size() + 1;
  if (bytes > kv::Users::kMaxBytes) return kv::Users::too_large_error();
  auto rules = kv::join_selectors(call.args.subspan(3));
  if (!rules) return Reply::error(rules.error());
  const kv::UserMap& users = *access.users();
  const auto existing = users.find(name);
  kv::User user =
      existing == users.end() ? kv::User{.name = Bytes(name), .passwords = {}} : existing->second;
  for (Bytes& rule : *rules) {
    Bytes hashed = hash_password_rule(rule);
    BytesView error = validate_command_names(hashed);
    if (name == kv::kDefaultUser && !call.options.password.empty() &&
        equals_ignoring_case(rule, "resetpass")) {
      error =
          "The password in --requirepass-file would stay valid. Change that file, remove other "
          "passwords with <password, or turn the user off";
    }
    if (error.empty()) error = kv::apply_rule(hashed, user).value_or(BytesView());
    if (!error.empty()) {
      return kv::Users::rule_error(user, rule, error);
    }
    rule = std::move(hashed);
  }
  const auto is_nopass = [](BytesView rule) { return equals_ignoring_case(rule, "nopass"); };
  if (name == kv::kDefaultUser && !call.options.password.empty() && user.any_password &&
      std::ranges::any_of(*rules, is_nopass)) {
    return Reply::error(
        "ERR Error in ACL SETUSER modifier 'nopass': This node would still require the password "
        "that it was started with. Restart it without a password");
  }
  LogRequest request;
  kv::encode_acl_setuser(name, *rules, request.encoded);
  return request;
}

HandlerResult acl_deluser(const CommandCall& call) {
  const Args names = call.args.subspan(2);
  if (std::ranges::find(names, kv::kDefaultUser) != names.end()) {
    return Reply::error("ERR The 'default' user cannot be removed");
  }
  std::vector<BytesView> valid_names;  // an invalid name cannot match a user
  std::ranges::copy_if(names, std::back_inserter(valid_names), kv::is_user_name);
  if (valid_names.empty()) return Reply::integer(0);
  LogRequest request;
  kv::encode_acl_deluser(valid_names, request.encoded);
  return request;
}

// --- Other subcommands ---

HandlerResult acl_cat(const CommandCall& call) {
  if (call.args.size() == 2) {
    return names_reply({kAllCategories.begin(), kAllCategories.end()});
  }
  if (call.args.size() > 3) return wrong_arity("acl|cat");
  if (!is_category(call.args[2])) {
    return Reply::error(
        fmt::format("ERR Unknown category '{}'", call.args[2].substr(0, kMaxQuotedBytes)));
  }
  std::vector<Bytes> members;
  const auto add = [&](const kv::Command& command, BytesView subcommand) {
    const auto categories = kv::categories(command, subcommand);
    const bool is_member = std::ranges::any_of(categories, [&call](BytesView category) {
      return equals_ignoring_case(call.args[2], category.substr(1));
    });
    if (is_member) members.push_back(kv::full_name(command, subcommand));
  };
  for (const kv::Command* command : all_commands()) {
    const std::vector<Bytes> subcommand_names = kv::subcommands(*command);
    if (subcommand_names.empty()) add(*command, {});
    for (const Bytes& name : subcommand_names) add(*command, name);
  }
  return names_reply(members);
}

HandlerResult acl_dryrun(const CommandCall& call, AccessControl& access) {
  if (access.find(call.args[2]) == nullptr) {
    return Reply::error(
        fmt::format("ERR User '{}' not found", call.args[2].substr(0, kMaxQuotedBytes)));
  }
  const Args command_args = call.args.subspan(3);
  const kv::Command* const command = find_command(command_args[0]);
  if (command == nullptr) {
    return Reply::error(
        fmt::format("ERR Command '{}' not found", command_args[0].substr(0, kMaxQuotedBytes)));
  }
  if (!command->accepts_arity(command_args.size())) return wrong_arity(command->name);
  const AccessControl::Permissions permissions = access.permissions_for(call.args[2]);
  if (permissions == nullptr) return Reply::ok();
  return limited_reply(call.view, [&](kv::Meter& meter) {
    const auto denial = check_command_access(*permissions, *command, command_args, meter);
    return denial ? Reply::bulk(dry_run_message(*denial)) : Reply::ok();
  });
}

HandlerResult acl_genpass(const CommandCall& call) {
  constexpr std::int64_t kMaxBits = 4096;
  std::int64_t bits = 256;
  if (call.args.size() > 3) return wrong_arity("acl|genpass");
  if (call.args.size() == 3) {
    const auto requested = parse_integer(call.args[2]);
    if (!requested) return Reply::error("ERR value is not an integer or out of range");
    bits = *requested;
  }
  if (bits <= 0 || bits > kMaxBits) {
    return Reply::error(fmt::format(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
        "number up to {}",
        kMaxBits));
  }
  const Bytes random = call.view.random_bytes(kMaxBits / 8);
  const Bytes digits = to_hex(std::vector<std::uint8_t>(random.begin(), random.end()));
  return Reply::bulk(digits.substr(0, static_cast<std::size_t>(bits + 3) / 4));
}

HandlerResult acl_log(const CommandCall& call, AccessLog& log) {
  if (call.args.size() > 3) return wrong_arity("acl|log");
  std::int64_t count = 10;
  if (call.args.size() == 3) {
    if (equals_ignoring_case(call.args[2], "reset")) {
      log.clear();
      return Reply::ok();
    }
    const auto requested = parse_integer(call.args[2]);
    if (!requested) return Reply::error("ERR value is not an integer or out of range");
    count = std::max<std::int64_t>(*requested, 0);
  }
  return log.newest(call.view.now(), static_cast<std::size_t>(count));
}

// Checkpoints always include the users. Without a users file, both commands fail as in Redis.
HandlerResult acl_load_or_save(const CommandCall& call) {
  if (!call.options.users_file.empty()) {
    if (equals_ignoring_case(call.args[1], "save")) return Reply::ok();
    return Reply::error("ERR a node reads its users only at its start. Restart the node");
  }
  return Reply::error(
      "ERR This Redis instance is not configured to use an ACL file. You may want to specify users "
      "via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis "
      "configuration file set) in order to store users in the Redis configuration.");
}

constexpr LocalSubcommand kAclSubcommands[] = {
    {"cat", "[<category>]", "List the command categories, or the commands in <category>.", 0, -2,
     handler<acl_cat>},
    {"deluser", "<username> [<username> ...]", "Delete users and close their connections.", kAdmin,
     -3, handler<acl_deluser>},
    {"dryrun", "<username> <command> [<arg> ...]",
     "Check whether the user may run the command, without running it.", kAdmin, -4,
     handler<acl_dryrun>},
    {"genpass", "[<bits>]", "Generate a random password (default: 256 bits).", 0, -2,
     handler<acl_genpass>},
    {"getuser", "<username>", "Return a user's password hashes and permissions.", kAdmin, 3,
     handler<acl_getuser>},
    {"list", "", "List all users with their ACL rules.", kAdmin, 2, handler<acl_list>},
    {"load", "", "Return an error, because only a start reads the users file.", kAdmin, 2,
     handler<acl_load_or_save>},
    {"log", "[<count>|RESET]",
     "Show this node's recent access denials, newest first, or clear them.", kAdmin, -2,
     handler<acl_log>},
    {"save", "", "Do nothing, because users are always durable.", kAdmin, 2,
     handler<acl_load_or_save>},
    {"setuser", "<username> <rule> [<rule> ...]", "Create or modify a user on all nodes.", kAdmin,
     -3, handler<acl_setuser>},
    {"users", "", "List all usernames.", kAdmin, 2, handler<acl_users>},
    {"whoami", "", "Return the username of this connection.", 0, 2, handler<acl_whoami>},
};

HandlerResult run_acl(const CommandCall& call, Parts& parts) {
  const auto is_named = [&](const LocalSubcommand& row) {
    return equals_ignoring_case(call.args[1], row.name);
  };
  if (std::ranges::none_of(kAclSubcommands, is_named)) {
    return Reply::error(fmt::format("ERR unknown subcommand '{}'. Try ACL HELP.",
                                    call.args[1].substr(0, kMaxQuotedBytes)));
  }
  return run_subcommand(kAclSubcommands, call, parts);
}

}  // namespace

constexpr LocalFamily kAclCommands = {
    kv::with_subcommands<kAclSubcommands, LocalCommand>(
        {"acl",
         "CAT|DELUSER|DRYRUN|GENPASS|GETUSER|LIST|LOAD|LOG|SAVE|SETUSER|USERS|WHOAMI [value [value "
         "...]]",
         0, "server", "Manages the cluster's users and their permissions.", handler<run_acl>}),
};

}  // namespace kvcluster::frontend
