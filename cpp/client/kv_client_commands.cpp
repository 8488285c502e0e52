#include "client/kv_client_commands.hpp"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "base/check.hpp"
#include "base/integer.hpp"
#include "kv/commands/command.hpp"

namespace kvcluster::client {
namespace {

// Storage for parsed arguments. All subcommands share it, because only one is parsed.
struct Arguments {
  std::string key;
  std::string value;
  std::string revision;
  std::string end;
  std::vector<std::string> list;
  std::string number;
  std::string increment = "1";
  std::string limit;
  bool with_revision = false;
  bool all = false;
};

using ArgumentsPtr = std::shared_ptr<Arguments>;

CLI::Validator at_least(std::int64_t min) {
  const auto validate = [min](const std::string& text) {
    const auto number = parse_integer(text);
    if (number && *number >= min) return std::string();
    return fmt::format("expected an integer of at least {}, got '{}'", min, text);
  };
  return {validate, ""};
}

ParsedCommand read(std::vector<std::string> args, Shape shape = Shape::kPlain) {
  return {.args = std::move(args), .kind = CommandKind::kRead, .shape = shape};
}

ParsedCommand write(std::vector<std::string> args) {
  return {.args = std::move(args), .kind = CommandKind::kWrite};
}

CommandKind kind_of_raw(BytesView name) {
  constexpr auto kScriptCommands = std::to_array<BytesView>({"eval", "evalsha", "fcall"});
  const auto matches = [name](BytesView command) {
    return kv::equals_ignoring_case(name, command);
  };
  return std::ranges::any_of(kScriptCommands, matches) ? CommandKind::kScript : CommandKind::kWrite;
}

// Appends `name` and `value` to the command, unless `value` is empty.
void append_option(const char* name, const std::string& value, ParsedCommand& request) {
  if (!value.empty()) request.args.insert(request.args.end(), {name, value});
}

std::vector<std::string> make_command(std::string name, const std::vector<std::string>& rest) {
  std::vector<std::string> args{std::move(name)};
  args.insert(args.end(), rest.begin(), rest.end());
  return args;
}

void add_writes(CLI::App& app, const ArgumentsPtr& parsed, ParsedCommand& request) {
  auto* put = app.add_subcommand("put", "Set KEY to VALUE");
  put->add_option("key", parsed->key, "Name of the key")->required();
  put->add_option("value", parsed->value, "Value to store")->required();
  put->add_option("--ttl-ms", parsed->number, "Time to live in milliseconds")
      ->type_name("MS")
      ->check(at_least(1));
  put->callback([parsed, &request] {
    request = write({"SET", parsed->key, parsed->value});
    append_option("PX", parsed->number, request);
  });

  auto* del = app.add_subcommand("del", "Delete keys and print the number deleted");
  del->add_option("keys", parsed->list, "Keys to delete")->required();
  del->callback([parsed, &request] {
    request = write(make_command("DEL", parsed->list));
    request.zero_is_not_found = true;
  });

  auto* incr = app.add_subcommand("incr", "Increment the integer at KEY and print the new value");
  incr->add_option("key", parsed->key, "Name of the key")->required();
  incr->add_option("by", parsed->increment, "Amount to add")->capture_default_str();
  incr->callback(
      [parsed, &request] { request = write({"INCRBY", parsed->key, parsed->increment}); });

  auto* cas = app.add_subcommand(
      "cas", "Set KEY to VALUE only if its revision is REVISION (0 if the key must not exist)");
  cas->add_option("key", parsed->key, "Name of the key")->required();
  cas->add_option("revision", parsed->revision, "Expected revision, as printed by `get --revision`")
      ->required();
  cas->add_option("value", parsed->value, "Value to store")->required();
  cas->callback([parsed, &request] {
    request = write({"KV.CAS", parsed->key, parsed->revision, parsed->value});
  });

  auto* expire = app.add_subcommand("expire", "Set the time to live of KEY in milliseconds");
  expire->add_option("key", parsed->key, "Name of the key")->required();
  expire->add_option("ms", parsed->number, "Time to live in milliseconds")->required();
  expire->callback([parsed, &request] {
    request = write({"PEXPIRE", parsed->key, parsed->number});
    request.zero_is_not_found = true;
  });
}

void add_reads(CLI::App& app, const ArgumentsPtr& parsed, ParsedCommand& request) {
  auto* get = app.add_subcommand("get", "Print the value of KEY");
  get->add_option("key", parsed->key, "Name of the key")->required();
  get->add_flag("--revision", parsed->with_revision,
                "Also print the key's revision, a version number that increases with each write, "
                "on a second line");
  get->callback([parsed, &request] {
    request = read({parsed->with_revision ? "KV.GET" : "GET", parsed->key});
  });

  auto* exists = app.add_subcommand("exists", "Print how many of the given keys exist");
  exists->add_option("keys", parsed->list, "Keys to check")->required();
  exists->callback([parsed, &request] {
    request = read(make_command("EXISTS", parsed->list));
    request.zero_is_not_found = true;
  });

  auto* ttl = app.add_subcommand(
      "ttl", "Print the time to live of KEY in milliseconds (-1: no expiry, -2: no such key)");
  ttl->add_option("key", parsed->key, "Name of the key")->required();
  ttl->callback([parsed, &request] { request = read({"PTTL", parsed->key}); });

  auto* range = app.add_subcommand(
      "range", "Print `key value revision` for each key from START up to END, in key order");
  range->add_option("start", parsed->key, "Start key, inclusive")->required();
  range->add_option("end", parsed->end, "End key, exclusive [default: no upper bound]");
  range->add_option("--limit", parsed->limit, "Maximum number of keys")
      ->type_name("N")
      ->check(at_least(1));
  range->callback([parsed, &request] {
    request = read({"KV.RANGE", parsed->key, parsed->end});
    append_option("LIMIT", parsed->limit, request);
  });
}

void add_node_commands(CLI::App& app, const ArgumentsPtr& parsed, ParsedCommand& request) {
  const auto add = [&](const char* name, const char* help, const char* command) {
    app.add_subcommand(name, help)->callback([command, &request] { request = read({command}); });
  };
  add("ping", "Check that the node responds", "PING");
  auto* status = app.add_subcommand(
      "status", "Print the leader, log indexes and member states, as seen by the node");
  status->add_flag("--all", parsed->all, "Print all fields instead of a summary, as --json does");
  status->callback([parsed, &request] {
    request = read({"KV.STATUS"}, parsed->all ? Shape::kPairs : Shape::kStatus);
  });
  auto* hash = app.add_subcommand(
      "hash",
      "Print the node's state hash (BLAKE2b of all data), for comparing nodes at the same log "
      "index. Blocks the node while it reads the data");
  hash->callback([&request] { request = read({"KV.HASH", "FULL"}, Shape::kHash); });
  add("why", "Explain why there is no leader or why writes are stalled", "KV.WHY");

  auto* raw = app.add_subcommand("raw", "Send an arbitrary command, which is applied at most once");
  raw->add_option("words", parsed->list, "Command name and arguments")->required();
  raw->callback([parsed, &request] {
    request = {.args = parsed->list, .kind = kind_of_raw(parsed->list.front())};
  });
}

}  // namespace

void add_commands(CLI::App& app, ParsedCommand& request) {
  auto parsed = std::make_shared<Arguments>();
  add_writes(app, parsed, request);
  add_reads(app, parsed, request);
  add_node_commands(app, parsed, request);
}

ParsedCommand in_session(const Session& session, ParsedCommand request) {
  KV_CHECK(request.is_write(), "a request with a session must be a write");
  request.args.insert(request.args.begin(),
                      {"KV.ONCE", session.client_id, std::to_string(session.sequence)});
  request.kind = CommandKind::kWriteOnce;
  return request;
}

bool is_not_found(const ParsedCommand& request, const kv::Reply& reply) {
  if (std::holds_alternative<kv::Nil>(reply.value)) return true;
  const auto* number = std::get_if<std::int64_t>(&reply.value);
  return request.zero_is_not_found && number != nullptr && *number == 0;
}

}  // namespace kvcluster::client
