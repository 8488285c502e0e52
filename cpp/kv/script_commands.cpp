// Scripts: run as a part of their entry, alike on every node.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/command_table.hpp"
#include "kv/entry_work.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/script/sha1.hpp"
#include "kv/script/work.hpp"
#include "kv/script_options.hpp"
#include "kv/scripts.hpp"
#include "kv/user_rights.hpp"
#include "kv/users.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr std::uint64_t kStepsOfARecord = ScriptWork::kMostSteps / ReplyBudget::kRecords;
constexpr std::uint64_t kStepsOfAWord = 25;  // each may be a key
constexpr std::uint64_t kBytesOfAStep = 8;   // written or answered

// What a script does to the keys: each command as if its user had sent it.
class ScriptRun final : public ScriptHost {
 public:
  // `writing`: nullptr where nothing can be written.
  ScriptRun(const Reading& reading, const Writing* writing, const ScriptRequest& asked,
            const UserRights* rights)
      : reading_(reading), writing_(writing), asked_(asked), rights_(rights) {}

  // An exception of C++ would pass for an error of the script, on this node only.
  Reply call(std::span<const BytesView> words, std::uint64_t& steps) noexcept override {
    const std::uint64_t changed = reading_.keyspace.changed_bytes();
    const std::size_t looked_at = reading_.budget.looked_at();
    Reply reply = run(words);
    steps = kStepsOfAWord * words.size() +
            (reading_.keyspace.changed_bytes() - changed + memory_of(reply)) / kBytesOfAStep +
            kStepsOfARecord * (reading_.budget.looked_at() - looked_at);
    return reply;
  }

  Reply may_call(std::span<const BytesView> words) override {
    const DataCommand* const command = find_data_command(words[0]);
    if (command == nullptr || !command->takes(words.size())) {
      return Reply::error("ERR Invalid command passed to redis.acl_check_cmd()");
    }
    return Reply::integer(refuse(*command, words) ? 0 : 1);
  }

 private:
  Reply run(std::span<const BytesView> words) {
    if (equals_ignoring_case(words[0], "time") && words.size() == 1) return time();
    if (equals_ignoring_case(words[0], "select") && words.size() == 2 &&
        asker_.level >= kDatabasesLevel) {
      return select(words[1]);
    }
    const DataCommand* const command = find_data_command(words[0]);
    if (command == nullptr) return Reply::error("ERR Unknown Redis command called from script");
    if (!command->takes(words.size())) {
      return Reply::error("ERR Wrong number of args calling Redis command from script");
    }
    if (command->carries_another() || command->has(kOfNode) || command->group == "scripting") {
      return Reply::error("ERR This Redis command is not allowed from script");
    }
    if (const auto refusal = refuse(*command, words)) return Reply::error(*refusal);
    encoded_.clear();
    const auto info = encode_request(words, asked_.limits, encoded_, asker_);
    if (!info) return Reply::error(info.error().context);
    if (info->level > asked_.asker.level) {
      return Reply::error("ERR Unknown Redis command called from script");
    }
    if (info->is_write && writing_ == nullptr) {
      return Reply::error("ERR Write commands are not allowed from read-only scripts.");
    }
    const Request request = *decode_request(encoded_);
    if (changes_too_much(reading_.keyspace, reading_.now, {&request, 1})) return too_much_changed();
    const bool flushes =
        request.operation == Operation::kFlush || request.operation == Operation::kFlushAll;
    if (flushes && !reading_.keyspace.flushes_one_by_one()) {
      return Reply::error("ERR a script cannot flush so many keys: send FLUSHALL by itself");
    }
    return info->is_write ? run_request(*writing_, request) : run_request(reading_, request);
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
    const auto refusal = rights_->judge(command, words);
    // Sent by themselves they tell a user of his own keys; what a script gets nobody can sort out.
    const bool tells_names = command.name == "keys" || command.name == "scan";
    if (!refusal && (!tells_names || rights_->may_see_all_keys())) return std::nullopt;
    if (refusal && refusal->of == AccessRefusal::Of::kCommand) {
      return "ERR The user executing the script can't run this command or subcommand";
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
  Asker asker_ = asked_.asker;
  Bytes encoded_;
};

Reply no_such_script() { return Reply::error("NOSCRIPT No matching script. Please use EVAL."); }

Bytes lower_case(BytesView sha1) {
  Bytes lower(sha1);
  for (char& digit : lower) {
    if (digit >= 'A' && digit <= 'F') digit = static_cast<char>(digit - 'A' + 'a');
  }
  return lower;
}

// `writing`: nullptr for a read.
Reply run_script(const Reading& reading, const Writing* writing, const Request& request) {
  const ScriptRequest asked(request);
  Scripts& scripts = reading.scripts;
  const bool by_name = request.has(flag::kByName);
  const Bytes sha1 = by_name ? lower_case(asked.script) : sha1_hex(asked.script);
  const auto known = by_name ? scripts.text(sha1) : std::nullopt;
  if (by_name && !known) return no_such_script();
  const BytesView text = by_name ? BytesView(*known) : asked.script;
  const auto head = script_head(text);
  if (!head) return Reply::error(head.error().context);
  const BytesView code = text.substr(head->bytes);
  std::shared_ptr<const UserRights> rights;
  if (!asked.asker.user.empty()) {
    rights = scripts.rights_of(reading.users.all(), asked.asker.user);
    if (rights == nullptr) return Reply::error("NOPERM this user was deleted");
  }
  if (!by_name && writing != nullptr && !scripts.has(sha1)) {
    if (auto error = scripts.interpreter().check(code, sha1))
      return Reply::error(*std::move(error));
    scripts.pass(sha1, text, writing->index);
  }
  ScriptRun host(reading, head->writes ? writing : nullptr, asked, rights.get());
  const std::uint64_t used = kStepsOfARecord * reading.budget.looked_at();
  if (writing != nullptr) writing->keyspace.begin_undoable();
  const ScriptResult result = scripts.interpreter().run(
      {.text = code,
       .sha1 = sha1,
       .keys = asked.keys,
       .arguments = asked.arguments,
       .seed = reading.index.value(),
       .most_steps = ScriptWork::kMostSteps - std::min(used, ScriptWork::kMostSteps)},
      host);
  reading.budget.spend(static_cast<std::size_t>(result.steps / kStepsOfARecord));
  if (writing != nullptr && result.cut_off) writing->keyspace.undo_changes();
  if (writing != nullptr && !result.cut_off) writing->keyspace.keep_changes();
  if (!reading.budget.take(memory_of(result.reply))) return reply_too_large();
  return result.reply;
}

Reply run_writing(const Writing& writing, const Request& request) {
  return run_script(writing.reading(), &writing, request);
}

Reply run_reading(const Reading& reading, const Request& request) {
  return run_script(reading, nullptr, request);
}

// --- SCRIPT ---

Reply load_script(const Writing& writing, const Request& request) {
  const BytesView text = request.args[0];
  const auto head = script_head(text);
  if (!head) return Reply::error(head.error().context);
  const Bytes sha1 = sha1_hex(text);
  if (auto error = writing.scripts.interpreter().check(text.substr(head->bytes), sha1)) {
    return Reply::error(*std::move(error));
  }
  if (writing.scripts.load(sha1, text, writing.index)) return Reply::bulk(sha1);
  return Reply::error(
      fmt::format("ERR all loaded scripts together take at most {} MiB: see SCRIPT "
                  "FLUSH",
                  Scripts::kMaxLoadedBytes >> 20U));
}

Reply flush_scripts(const Writing& writing, const Request& /*request*/) {
  writing.scripts.flush();
  return Reply::ok();
}

Reply known_scripts(const Reading& reading, const Request& request) {
  std::vector<Reply> known;
  for (const BytesView sha1 : request.args) {
    known.push_back(Reply::integer(reading.scripts.has(lower_case(sha1)) ? 1 : 0));
  }
  return Reply::array(std::move(known));
}

Status parse_script_command(Call& call, Request& request) {
  const BytesView subcommand = call.args[1];
  const Arguments given = call.args.subspan(2);
  const auto wrong_count = [&call, subcommand] {
    return no_such_command(
        fmt::format("ERR wrong number of arguments for '{}|{}' command", call.name, subcommand));
  };
  if (is_option(subcommand, "LOAD")) {
    if (given.size() != 1) return wrong_count();
    KV_TRY(check_script(given[0]));
  } else if (is_option(subcommand, "EXISTS")) {
    if (given.empty()) return wrong_count();
    request.operation = Operation::kKnownScripts;
  } else if (is_option(subcommand, "FLUSH")) {
    request.operation = Operation::kFlushScripts;
    const bool is_known =
        given.empty() ||
        (given.size() == 1 && (is_option(given[0], "SYNC") || is_option(given[0], "ASYNC")));
    return is_known ? Status()
                    : invalid_argument("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  } else if (is_option(subcommand, "KILL")) {
    // They end by themselves.
    return invalid_argument("NOTBUSY No scripts in execution right now.");
  } else {
    return no_such_command(fmt::format(
        "ERR unknown subcommand '{}'. SCRIPT has exists, flush, kill, load.", subcommand));
  }
  request.args.assign(given.begin(), given.end());
  return {};
}

bool loaded_script_fits(const Request& request) {
  return check_script(request.args[0]).has_value();
}

constexpr RequestArgs kScriptArgs = {2, kAnyCount, KeyPositions::kNone};

constexpr OperationSpec kScriptOperations[] = {
    {.number = Operation::kReadScript,
     .read = run_reading,
     .args = kScriptArgs,
     .numbers = 1,
     .flags = flag::kByName,
     .fits = script_fits,
     .values = one_value,
     .level = 3},
    {.number = Operation::kKnownScripts,
     .read = known_scripts,
     .args = {1, kAnyCount, KeyPositions::kNone},
     .level = 3},
    {.number = Operation::kRunScript,
     .write = run_writing,
     .args = kScriptArgs,
     .numbers = 1,
     .flags = flag::kByName,
     .fits = script_fits,
     .values = one_value,
     .level = 3},
    {.number = Operation::kLoadScript,
     .write = load_script,
     .args = {1, 1, KeyPositions::kNone},
     .fits = loaded_script_fits,
     .level = 3},
    {.number = Operation::kFlushScripts, .write = flush_scripts, .args = kNoArgs, .level = 3},
};

constexpr DataCommand kScriptRows[] = {
    {"eval", "script numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kDenyOom, "scripting",
     "Runs a Lua script as one command.", Operation::kRunScript, parse_script},
    {"eval_ro", "script numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
     "scripting", "Runs a Lua script that only reads.", Operation::kReadScript, parse_script},
    {"evalsha", "sha1 numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kDenyOom,
     "scripting", "Runs a script that the cluster knows, by its SHA-1.", Operation::kRunScript,
     parse_script, flag::kByName},
    {"evalsha_ro", "sha1 numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
     "scripting", "Runs a known script that only reads.", Operation::kReadScript, parse_script,
     flag::kByName},
    {"script", "EXISTS|FLUSH|KILL|LOAD [value [value ...]]", kDenyOom, "scripting",
     "The scripts that the cluster knows.", Operation::kLoadScript, parse_script_command},
};

}  // namespace

constinit const CommandFamily kScriptCommands = {kScriptRows, kScriptOperations};

}  // namespace kvcluster::kv
