#include "frontend/commands/command_docs.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "kv/commands/acl/user_permissions.hpp"
#include "kv/commands/command_syntax.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Command;
using kv::Reply;

Reply simple_strings_reply(const std::vector<BytesView>& texts) {
  std::vector<Reply> replies;
  replies.reserve(texts.size());
  for (const BytesView text : texts) replies.push_back(Reply::simple(Bytes(text)));
  return Reply::array(std::move(replies));
}

using KeySpecFields = std::vector<std::pair<BytesView, Reply>>;

Reply map_of_fields(const KeySpecFields& fields) {
  std::vector<std::pair<Reply, Reply>> items;
  for (const auto& [name, value] : fields) items.emplace_back(Reply::bulk(name), value);
  return Reply::map(std::move(items));
}

Reply key_search(BytesView type, const KeySpecFields& spec) {
  return map_of_fields({{"type", Reply::bulk(type)}, {"spec", map_of_fields(spec)}});
}

// Reports only the RO and RW flags, since the command table has no finer detail.
Reply key_spec(bool read_only, const Reply& begin, const Reply& find) {
  return map_of_fields({{"flags", simple_strings_reply({read_only ? "RO" : "RW"})},
                        {"begin_search", begin},
                        {"find_keys", find}});
}

// Describes key positions that first key, last key and step cannot express. This saves cluster
// clients a COMMAND GETKEYS before each call.
Reply key_specs(const Command& command) {
  const Reply zero = Reply::integer(0);
  const Reply one = Reply::integer(1);
  if (command.has(Command::kMovableKeys) && command.group == "stream") {
    // The keys are the first half of the arguments after STREAMS. For XREADGROUP, the search skips
    // GROUP and its two arguments.
    const Reply from = Reply::integer(command.name == "xread" ? 1 : 4);
    return Reply::array({key_spec(
        command.has(Command::kReadonly),
        key_search("keyword", {{"keyword", Reply::bulk("STREAMS")}, {"startfrom", from}}),
        key_search(
            "range",
            {{"lastkey", Reply::integer(-1)}, {"keystep", one}, {"limit", Reply::integer(2)}}))});
  }
  if (command.layout.numkeys == 0) return Reply::array({});
  const bool has_destination = command.layout.has_destination;
  std::vector<Reply> specs;
  if (has_destination) {
    specs.push_back(
        key_spec(false, key_search("index", {{"index", one}}),
                 key_search("range", {{"lastkey", zero}, {"keystep", one}, {"limit", zero}})));
  }
  specs.push_back(
      key_spec(has_destination || command.has(Command::kReadonly),
               key_search("index", {{"index", Reply::integer(command.layout.numkeys)}}),
               key_search("keynum", {{"keynumidx", zero},
                                     {"firstkey", one},
                                     {"keystep", Reply::integer(command.layout.numkeys_step)}})));
  return Reply::array(std::move(specs));
}

// The last three fields (tips, key specifications, subcommands) may be empty.
Reply info_reply(const Command& command) {
  std::vector<BytesView> flags = kv::flag_names(command);
  if (command.group == "pubsub") flags.emplace_back("pubsub");
  return Reply::array(
      {Reply::bulk(command.name), Reply::integer(command.layout.arity), simple_strings_reply(flags),
       Reply::integer(command.layout.first_key), Reply::integer(command.layout.last_key),
       Reply::integer(command.layout.key_step), simple_strings_reply(kv::categories(command)),
       Reply::array({}), key_specs(command), Reply::array({})});
}

Reply arguments_reply(const std::vector<kv::Argument>& arguments) {
  std::vector<Reply> items;
  for (const kv::Argument& argument : arguments) {
    std::vector<std::pair<Reply, Reply>> fields = {
        {Reply::bulk("name"), Reply::bulk(argument.name)},
        {Reply::bulk("type"), Reply::bulk(argument.type)}};
    if (!argument.token.empty()) {
      fields.emplace_back(Reply::bulk("token"), Reply::bulk(argument.token));
    }
    std::vector<Reply> flags;
    if (argument.optional) flags.push_back(Reply::simple("optional"));
    if (argument.multiple) flags.push_back(Reply::simple("multiple"));
    if (!flags.empty()) fields.emplace_back(Reply::bulk("flags"), Reply::array(std::move(flags)));
    if (!argument.arguments.empty()) {
      fields.emplace_back(Reply::bulk("arguments"), arguments_reply(argument.arguments));
    }
    items.push_back(Reply::map(std::move(fields)));
  }
  return Reply::array(std::move(items));
}

std::pair<Reply, Reply> docs_reply(const Command& command) {
  std::vector<std::pair<Reply, Reply>> fields = {
      {Reply::bulk("summary"), Reply::bulk(command.summary)},
      {Reply::bulk("since"), Reply::bulk("1.0.0")},
      {Reply::bulk("group"), Reply::bulk(command.group)}};
  if (!command.syntax.empty()) {
    fields.emplace_back(Reply::bulk("arguments"), arguments_reply(kv::command_arguments(command)));
  }
  return {Reply::bulk(command.name), Reply::map(std::move(fields))};
}

std::vector<BytesView> flags_of_key(const Command& command, BytesView subcommand,
                                    std::uint8_t access) {
  const std::uint32_t flags = command.flags | command.flags_of(subcommand);
  const auto has = [flags](std::uint32_t flag) { return (flags & flag) != 0; };
  if (command.group == "scripting" && !command.has(Command::kReadonly)) {
    return {"RW", "access", "update"};
  }
  if (access == 0) return {"RO"};
  if (access == kv::access::kRead) return {"RO", "access"};
  if (has(Command::kRemoves)) return {"RM", "delete"};
  BytesView change = has(Command::kInserts) ? "insert" : "update";
  const bool is_source_of_move = command.layout.has_new_key && access == kv::access::kReadWrite;
  if (is_source_of_move || has(Command::kDeletes)) change = "delete";
  if (access == kv::access::kReadWrite) return {"RW", "access", change};
  return {has(Command::kOverwrites) ? "OW" : "RW", change};
}

}  // namespace

std::vector<FlaggedKey> flagged_keys(const Command& command, Args args) {
  std::vector<FlaggedKey> keys;
  for (const auto& [key, access] : required_key_access(command, args)) {
    keys.push_back({key, flags_of_key(command, args[1], access)});
  }
  return keys;
}

std::vector<const Command*> all_commands() {
  std::vector<const Command*> all;
  for (const kv::DataCommand* command : kv::data_commands()) all.push_back(command);
  for (const LocalCommand& command : local_commands()) all.push_back(&command);
  return all;
}

const Command* find_command(BytesView name) {
  if (const LocalCommand* local = find_local_command(name)) return local;
  return kv::find_data_command(name);
}

Reply all_command_infos() {
  std::vector<Reply> infos;
  for (const Command* command : all_commands()) infos.push_back(info_reply(*command));
  return Reply::array(std::move(infos));
}

Reply command_info(BytesView name) {
  const Command* command = find_command(name);
  return command == nullptr ? Reply::nil() : info_reply(*command);
}

std::int64_t command_count() { return std::ssize(all_commands()); }

Reply command_docs(Args names) {
  std::vector<std::pair<Reply, Reply>> docs;
  if (names.empty()) {
    for (const Command* command : all_commands()) docs.push_back(docs_reply(*command));
  }
  for (const BytesView name : names) {
    if (const Command* command = find_command(name)) docs.push_back(docs_reply(*command));
  }
  return Reply::map(std::move(docs));
}

Reply command_keys(Args args, bool with_flags) {
  // For KV.ONCE client seq <command...>, return the keys of the nested command.
  if (args.size() > 3 && equals_ignoring_case(args[0], "kv.once")) args = args.subspan(3);
  const Command* command = find_command(args[0]);
  if (command == nullptr) return Reply::error("ERR Invalid command specified");
  if (!command->accepts_arity(args.size())) {
    return Reply::error("ERR Invalid number of arguments specified for command");
  }
  std::vector<Reply> keys;
  for (const auto& [key, flags] : flagged_keys(*command, args)) {
    keys.push_back(with_flags ? Reply::array({Reply::bulk(key), simple_strings_reply(flags)})
                              : Reply::bulk(key));
  }
  const bool keys_optional = command->group == "scripting" && command->layout.numkeys > 0;
  const bool lacks_counted_keys =
      command->layout.numkeys > 0 && keys.size() == (command->layout.has_destination ? 1U : 0U);
  if (lacks_counted_keys && !keys_optional) {
    return Reply::error("ERR Invalid arguments specified for command");
  }
  if (keys.empty() && !keys_optional) return Reply::error("ERR The command has no key arguments");
  return Reply::array(std::move(keys));
}

}  // namespace kvcluster::frontend
