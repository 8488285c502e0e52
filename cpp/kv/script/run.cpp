#include "kv/script/run.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/command_table.hpp"
#include "kv/scripts.hpp"
#include "kv/user_rights.hpp"
#include "kv/users.hpp"

namespace kvcluster::kv {
namespace {

// The session has the documented rows; these serve to check arguments and rights.
constexpr Command kConnectionCommands[] = {
    {"echo", "message", Command::kFast, "connection", {}},
    {"ping", "[message]", Command::kFast, "connection", {}},
    {"select", "index", Command::kFast, "connection", {}},
    {"time", "", Command::kFast, "server", {}},
};

// Commands of Redis that wait, or that concern one connection or node.
constexpr BytesView kNotInScripts[] = {
    "acl",    "auth",    "blmove",  "blpop",  "brpop",   "brpoplpush", "bzpopmax", "bzpopmin",
    "client", "cluster", "command", "config", "discard", "exec",       "hello",    "info",
    "multi",  "quit",    "reset",   "role",   "unwatch", "wait",       "watch"};

Reply unknown_in_script() { return Reply::error("ERR Unknown Redis command called from script"); }

Reply not_allowed_in_script() {
  return Reply::error("ERR This Redis command is not allowed from script");
}

Reply wrong_arity_in_script() {
  return Reply::error("ERR Wrong number of args calling Redis command from script");
}

const Command* find_connection_command(BytesView name) {
  for (const Command& command : kConnectionCommands) {
    if (equals_ignoring_case(name, command.name)) return &command;
  }
  return nullptr;
}

// Runs each command of a script as if its user had sent it.
class ScriptRun final : public ScriptHost {
 public:
  // `writing` is nullptr for a read-only script, and `rights` for an unrestricted user.
  ScriptRun(const Reading& reading, const Writing* writing, const UserRights* rights)
      : reading_(reading), writing_(writing), rights_(rights) {}

  Reply call(std::span<const BytesView> words) override {
    const BytesView name = words[0];
    if (const auto* const command = find_data_command(name)) return run_data(*command, words);
    if (const auto* const command = find_connection_command(name)) return run_own(*command, words);
    const auto is_called = [name](BytesView other) { return equals_ignoring_case(name, other); };
    return std::ranges::any_of(kNotInScripts, is_called) ? not_allowed_in_script()
                                                         : unknown_in_script();
  }

  Reply may_call(std::span<const BytesView> words) override {
    const Command* command = find_data_command(words[0]);
    if (command == nullptr) command = find_connection_command(words[0]);
    if (command == nullptr || !command->takes(words.size())) {
      return Reply::error("ERR Invalid command passed to redis.acl_check_cmd()");
    }
    return Reply::integer(refuse(*command, words) ? 0 : 1);
  }

 private:
  Reply run_own(const Command& command, std::span<const BytesView> words) {
    if (!command.takes(words.size())) return wrong_arity_in_script();
    if (const auto refusal = refuse(command, words)) return Reply::error(*refusal);
    if (command.name == "select") return select(words[1]);
    if (command.name == "time") return time();
    if (words.size() > 2) return Reply::error(wrong_arity(command.name).error().context);
    return words.size() == 1 ? Reply::simple("PONG") : Reply::bulk(words[1]);
  }

  Reply run_data(const DataCommand& command, std::span<const BytesView> words) {
    if (!command.takes(words.size())) return wrong_arity_in_script();
    if (command.carries_another() || command.has(Command::kOfNode) ||
        command.group == "scripting") {
      return not_allowed_in_script();
    }
    if (command.has(Command::kBlocking) && std::ranges::count(kNotInScripts, command.name) > 0) {
      return not_allowed_in_script();
    }
    if (const auto refusal = refuse(command, words)) return Reply::error(*refusal);
    Call parsing{.name = command.name, .args = words, .asker = asker_};
    Request request;
    const Status parsed = parse_request(command, parsing, request);
    if (!parsed) return Reply::error(parsed.error().context);
    return run_parsed(request);
  }

  Reply run_parsed(Request& request) {
    const OperationSpec& operation = *find_operation(request.operation);
    if (operation.write != nullptr && writing_ == nullptr) {
      return Reply::error("ERR Write commands are not allowed from read-only scripts.");
    }
    // As if it had come through the log.
    std::ranges::fill(std::span(request.numbers).subspan(operation.numbers), 0);
    return operation.write != nullptr ? run_request(Writing(*writing_), request)
                                      : run_request(reading_, request);
  }

  // For the rest of the script.
  Reply select(BytesView index) {
    const auto database = parse_database(index);
    if (!database) return Reply::error(database.error().context);
    asker_.database = *database;
    return Reply::ok();
  }

  std::optional<Bytes> refuse(const Command& command, std::span<const BytesView> words) const {
    if (rights_ == nullptr) return std::nullopt;
    const auto refusal = rights_->judge(command, words, reading_.meter());
    // Sent by themselves they tell a user of his own keys; what a script gets nobody can sort out.
    const bool tells_names = command.name == "keys" || command.name == "scan";
    if (!refusal && (!tells_names || rights_->may_see_all_keys())) return std::nullopt;
    if (refusal && refusal->of == AccessRefusal::Of::kCommand) {
      return "ERR The user executing the script can't run this command or subcommand";
    }
    if (refusal && refusal->of == AccessRefusal::Of::kChannel) {
      return "ERR The user executing the script can't publish to the channel mentioned in the "
             "command";
    }
    return "ERR The user executing the script can't access at least one of the keys mentioned in "
           "the command arguments";
  }

  // The wall clock as the cluster has it, which is the same for every node.
  [[nodiscard]] Reply time() const {
    constexpr std::uint64_t kSecond = 1000;
    const WallMillis now = reading_.shown_now + static_cast<WallMillis>(reading_.wall_ahead);
    return Reply::array({Reply::bulk(std::to_string(now / kSecond)),
                         Reply::bulk(std::to_string(now % kSecond * kSecond))});
  }

  const Reading& reading_;
  const Writing* writing_;
  const UserRights* rights_;
  Asker asker_{.database = reading_.database, .is_script = true};
};

}  // namespace

std::vector<const Command*> commands_of_scripts() {
  std::vector<const Command*> commands(data_commands().begin(), data_commands().end());
  for (const Command& command : kConnectionCommands) commands.push_back(&command);
  return commands;
}

bool has_user(const Reading& reading, const ScriptRequest& request) {
  return request.user.empty() || reading.users.all()->contains(request.user);
}

Reply user_was_deleted() { return Reply::error("NOPERM this user was deleted"); }

Reply run_program(const Reading& reading, const Writing* writing, const ScriptRequest& request,
                  const Program& program) {
  const BytesView user = request.user;
  const auto rights = user.empty() ? nullptr : reading.scripts.rights_of(reading.users.all(), user);
  ScriptRun host(reading, writing, rights.get());
  const ScriptCall call{.name = program.name,
                        .keys = request.keys,
                        .arguments = request.arguments,
                        .seed = random_of(reading).next()};
  return reading.scripts.run(user, program.id, program.load, [&](Interpreter& interpreter) {
    return interpreter.run(call, host, reading.meter());
  });
}

}  // namespace kvcluster::kv
