// Scripts: run as a part of their entry, alike on every node.
#include <fmt/format.h>

#include <utility>
#include <vector>

#include "kv/command_table.hpp"
#include "kv/script/run.hpp"
#include "kv/script/sha1.hpp"
#include "kv/script_options.hpp"
#include "kv/scripts.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply no_such_script() { return Reply::error("NOSCRIPT No matching script. Please use EVAL."); }

// Compiling counts from kFunctionsLevel on.
Status compile(const Reading& reading, FeatureLevel level, const Program& script) {
  if (level >= kFunctionsLevel && steps_left(reading.budget) == 0) {
    return invalid_argument("ERR this transaction has taken too long to compile another script");
  }
  std::uint64_t steps = 0;
  Status compiled = reading.scripts.interpreter(level).check(script, steps);
  spend_steps(reading.budget, steps);
  return compiled;
}

// `writing`: nullptr for a read.
Reply run_script(const Reading& reading, const Writing* writing, const Request& request) {
  const ScriptRequest asked(request);
  Scripts& scripts = reading.scripts;
  const bool by_name = request.has(flag::kByName);
  auto known = by_name ? scripts.by_sha1(asked.script) : scripts.by_text(asked.script);
  Bytes computed;  // unless the script is known, and the client sent it or its name in lower case
  if (!known) {
    computed = by_name ? lower_case(asked.script) : sha1_hex(asked.script);
    known = scripts.by_sha1(computed);  // of two with one SHA-1 the known one runs, as in Redis
  }
  if (!known && by_name) return no_such_script();
  const BytesView sha1 = known ? known->sha1 : computed;
  const BytesView text = known ? known->text : asked.script;
  const Result<ScriptHead> head = known ? known->head : script_head(text);
  if (!head) return Reply::error(head.error().context);
  const Program script{.name = sha1, .code = text.substr(head->bytes)};
  if (!has_user(reading, asked)) return user_was_deleted();
  if (!known && writing != nullptr) {
    const Status compiled = compile(reading, asked.asker.level, script);
    if (!compiled) return Reply::error(compiled.error().context);
    scripts.pass(sha1, text, writing->index);
  }
  return run_program(reading, head->writes ? writing : nullptr, asked, script);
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
  const FeatureLevel level = request.has(flag::kCounted) ? kFunctionsLevel : kFunctionsLevel - 1;
  const Status compiled =
      compile(writing.reading(), level, {.name = sha1, .code = text.substr(head->bytes)});
  if (!compiled) return Reply::error(compiled.error().context);
  if (writing.scripts.load(sha1, text, writing.index)) return Reply::bulk(sha1);
  // A session keeps the reply, so an older program must come to the same words.
  const std::string many = writing.keyspace.level() >= kLongValuesLevel
                               ? fmt::format(", and are at most {}", Scripts::kMaxLoaded)
                               : "";
  return Reply::error(
      fmt::format("ERR all loaded scripts together take at most {} MiB{}: see SCRIPT FLUSH",
                  Scripts::kMaxLoadedBytes >> 20U, many));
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
    KV_TRY(check_new_script(given[0]));
    if (call.asker.level >= kFunctionsLevel) request.flags = flag::kCounted;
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

constexpr OperationSpec kScriptOperations[] = {
    {.number = Operation::kReadScript,
     .read = run_reading,
     .args = kScriptArgs,
     .numbers = 1,
     .flags = flag::kByName,
     .fits = script_fits,
     .values = one_value},
    {.number = Operation::kKnownScripts,
     .read = known_scripts,
     .args = {1, kAnyCount, KeyPositions::kNone}},
    {.number = Operation::kRunScript,
     .write = run_writing,
     .args = kScriptArgs,
     .numbers = 1,
     .flags = flag::kByName,
     .fits = script_fits,
     .values = one_value},
    {.number = Operation::kLoadScript,
     .write = load_script,
     .args = {1, 1, KeyPositions::kNone},
     .flags = flag::kCounted,  // its compiling is
     .fits = loaded_script_fits},
    {.number = Operation::kFlushScripts, .write = flush_scripts, .args = kNoArgs},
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
