#include "kv/script/run.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/command_table.hpp"
#include "kv/script/work.hpp"
#include "kv/scripts.hpp"
#include "kv/user_rights.hpp"
#include "kv/users.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint64_t kStepsOfARecord = ScriptWork::kMostSteps / ReplyBudget::kRecords;
constexpr std::uint64_t kStepsOfAWord = 25;  // each may be a key
constexpr std::uint64_t kBytesOfAStep = 8;   // written or answered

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

// Sorted. At that level all others are unknown, whatever their arguments.
// clang-format off
constexpr BytesView kCommandsOfLevelThree[] = {
    "append", "bitcount", "copy", "dbsize", "decr", "decrby", "del", "eval", "eval_ro", "evalsha",
    "evalsha_ro", "exists", "expire", "expireat", "expiretime", "flushall", "flushdb", "get",
    "getbit", "getdel", "getex", "getrange", "getset", "incr", "incrby", "incrbyfloat", "keys",
    "kv.cad", "kv.cas", "kv.get", "kv.hash", "kv.once", "kv.range", "memory", "mget", "mset",
    "msetnx", "object", "persist", "pexpire", "pexpireat", "pexpiretime", "psetex", "pttl",
    "randomkey", "rename", "renamenx", "scan", "script", "set", "setbit", "setex", "setnx",
    "setrange", "strlen", "touch", "ttl", "type", "unlink", "xadd", "xinfo", "xlen", "xrange",
    "xread", "xrevrange", "xtrim"};
// clang-format on

Reply unknown_in_script() { return Reply::error("ERR Unknown Redis command called from script"); }

Reply not_allowed_in_script() {
  return Reply::error("ERR This Redis command is not allowed from script");
}

Reply wrong_arity_in_script() {
  return Reply::error("ERR Wrong number of args calling Redis command from script");
}

std::uint64_t steps_to_read(std::span<const BytesView> words) {
  std::uint64_t steps = 0;
  for (const BytesView word : words) steps += word.size() / ScriptWork::kBytesOfAStep;
  return steps;
}

// What a script does to the keys: each command as if its user had sent it.
class ScriptRun final : public ScriptHost {
 public:
  // `writing`: nullptr where nothing can be written.
  ScriptRun(const Reading& reading, const Writing* writing, const ScriptRequest& asked,
            const UserRights* rights)
      : reading_(reading), writing_(writing), asked_(asked), rights_(rights) {}

  // An exception of C++ would pass for an error of the script, on this node only.
  Reply call(std::span<const BytesView> words, std::uint64_t& steps) noexcept override {
    const std::uint64_t changed = changed_bytes();
    const std::size_t looked_at = reading_.budget.looked_at();
    Reply reply = run(words);
    steps = kStepsOfAWord * words.size() +
            (changed_bytes() - changed + memory_of(reply)) / kBytesOfAStep +
            kStepsOfARecord * (reading_.budget.looked_at() - looked_at);
    if (asker_.level >= kFunctionsLevel) steps += steps_to_read(words);
    return reply;
  }

  Reply may_call(std::span<const BytesView> words, std::uint64_t& steps) override {
    const Command* command = data_command(words[0]);
    if (command == nullptr) command = connection_command(words[0]);
    if (command == nullptr || !command->takes(words.size())) {
      return Reply::error("ERR Invalid command passed to redis.acl_check_cmd()");
    }
    const std::size_t looked_at = reading_.budget.looked_at();
    const bool may = !refuse(*command, words);
    steps = kStepsOfARecord * (reading_.budget.looked_at() - looked_at);
    if (asker_.level >= kFunctionsLevel) steps += kStepsOfAWord * words.size();
    if (asker_.level >= kSearchesLevel) steps += steps_to_read(words);
    return Reply::integer(may ? 1 : 0);
  }

 private:
  [[nodiscard]] std::uint64_t changed_bytes() const {
    const Keyspace& keyspace = reading_.keyspace;
    return keyspace.changed_bytes() + (asker_.level >= kSearchesLevel ? keyspace.freed_bytes() : 0);
  }

  // nullptr: there is none at the cluster's level.
  [[nodiscard]] const DataCommand* data_command(BytesView name) const {
    const DataCommand* const command = find_data_command(name);
    if (command == nullptr || asker_.level >= kFunctionsLevel) return command;
    return std::ranges::binary_search(kCommandsOfLevelThree, command->name) ? command : nullptr;
  }
  [[nodiscard]] const Command* connection_command(BytesView name) const {
    if (asker_.level < kFunctionsLevel) return nullptr;
    for (const Command& command : kConnectionCommands) {
      if (equals_ignoring_case(name, command.name)) return &command;
    }
    return nullptr;
  }

  Reply run(std::span<const BytesView> words) {
    if (const auto* const command = data_command(words[0])) return run_data(*command, words);
    if (const auto* const command = connection_command(words[0])) return run_own(*command, words);
    const auto is_called = [&](BytesView name) { return equals_ignoring_case(words[0], name); };
    if (asker_.level < kFunctionsLevel) {
      return is_called("time") && words.size() == 1 ? time() : unknown_in_script();
    }
    return std::ranges::any_of(kNotInScripts, is_called) ? not_allowed_in_script()
                                                         : unknown_in_script();
  }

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
    Call parsing{.name = command.name, .args = words, .limits = asked_.limits, .asker = asker_};
    Request request;
    const Status parsed = parse_request(command, parsing, request);
    reading_.budget.spend(parsing.records);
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
    const bool flushes =
        request.operation == Operation::kFlush || request.operation == Operation::kFlushAll;
    if (flushes && asker_.level >= kSearchesLevel) {  // to find that out, each is looked at
      reading_.budget.spend(
          std::min<std::uint64_t>(reading_.keyspace.key_count(), Keyspace::kFewRecords));
    }
    if (flushes && !reading_.keyspace.flushes_one_by_one()) {
      return Reply::error("ERR a script cannot flush so many keys: send FLUSHALL by itself");
    }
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
    std::size_t steps = 0;
    const auto refusal = rights_->judge(command, words, steps);
    if (asker_.level >= kFunctionsLevel)
      reading_.budget.spend(steps / ReplyBudget::kStepsOfARecord);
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
  const ScriptRequest& asked_;
  const UserRights* rights_;
  Asker asker_{.user = asked_.asker.user,
               .level = asked_.asker.level,
               .database = asked_.asker.database,
               .is_script = true};
};

}  // namespace

std::vector<const Command*> commands_of_scripts() {
  std::vector<const Command*> commands(data_commands().begin(), data_commands().end());
  for (const Command& command : kConnectionCommands) commands.push_back(&command);
  return commands;
}

std::uint64_t steps_left(const ReplyBudget& budget) {
  const std::uint64_t used = kStepsOfARecord * budget.looked_at();
  return ScriptWork::kMostSteps - std::min(used, ScriptWork::kMostSteps);
}

void spend_steps(ReplyBudget& budget, std::uint64_t steps) {
  budget.spend(steps / kStepsOfARecord);
}

bool has_user(const Reading& reading, const ScriptRequest& asked) {
  return asked.asker.user.empty() || reading.users.all()->contains(asked.asker.user);
}

Reply user_was_deleted() { return Reply::error("NOPERM this user was deleted"); }

Reply run_program(const Reading& reading, const Writing* writing, const ScriptRequest& asked,
                  const Program& program) {
  const BytesView user = asked.asker.user;
  const auto rights = user.empty() ? nullptr : reading.scripts.rights_of(reading.users.all(), user);
  ScriptRun host(reading, writing, asked, rights.get());
  const ScriptCall call{.program = program,
                        .keys = asked.keys,
                        .arguments = asked.arguments,
                        .seed = reading.index.value(),
                        .most_steps = steps_left(reading.budget),
                        .level = asked.asker.level};
  ScriptResult result = reading.scripts.interpreter(asked.asker.level).run(call, host);
  spend_steps(reading.budget, result.steps);
  const bool fits = reading.budget.take(memory_of(result.reply));
  if (!fits) return reply_too_large();
  return std::move(result.reply);
}

}  // namespace kvcluster::kv
