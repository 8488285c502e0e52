// Functions: named scripts that are loaded in libraries, and run like any other script.
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kv/command_table.hpp"
#include "kv/function_options.hpp"
#include "kv/glob.hpp"
#include "kv/rdb/value.hpp"
#include "kv/script/run.hpp"
#include "kv/scripts.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// --- FCALL ---

// `writing`: nullptr for FCALL_RO.
Reply call_function(const Reading& reading, const Writing* writing, const Request& request) {
  ScriptRequest asked(request);
  // The node that took the request may not have heard of the upgrade yet.
  asked.asker.level = std::max(asked.asker.level, kFunctionsLevel);
  const Program* const program = reading.scripts.functions().find(asked.script);
  if (program == nullptr) return Reply::error("ERR Function not found");
  const bool writes = program->library->functions[program->function].writes();
  if (writes && writing == nullptr) {
    return Reply::error("ERR Can not execute a script with write flag using *_ro command.");
  }
  if (!has_user(reading, asked)) return user_was_deleted();
  return run_program(reading, writes ? writing : nullptr, asked, *program);
}

Reply call_writing(const Writing& writing, const Request& request) {
  return call_function(writing.reading(), &writing, request);
}

Reply call_reading(const Reading& reading, const Request& request) {
  return call_function(reading, nullptr, request);
}

// --- changes ---

// `taken`: libraries whose names it must not have.
Result<Library> load_library(const Writing& writing, const Request& request, BytesView text,
                             const Functions::Libraries& taken) {
  const auto name = library_name(text);
  if (!name) return std::unexpected(name.error());
  if (taken.contains(*name)) {
    return invalid_argument(fmt::format("ERR Library '{}' already exists", *name));
  }
  Library library{.name = Bytes(*name), .text = Bytes(text)};
  const auto counting = counting_at(writing.keyspace.level(), request.has(flag::kSurcharged));
  const Status loaded = writing.scripts.interpreter(kFunctionsLevel)
                            .load(library, steps_left(writing.budget), counting);
  spend_steps(writing.budget, library.steps);
  if (!loaded) return std::unexpected(loaded.error());
  if (library.functions.empty()) return invalid_argument("ERR No functions registered");
  return library;
}

// FUNCTION LOAD and FUNCTION RESTORE
Reply load_libraries(const Writing& writing, const Request& request) {
  Functions& functions = writing.scripts.functions();
  const auto policy = static_cast<LoadPolicy>(request.numbers[0]);
  const bool must_be_new = request.has(flag::kAlone) && policy == LoadPolicy::kAppend;
  Functions::Libraries added;
  Bytes name;
  for (const BytesView text : request.args) {
    auto library =
        load_library(writing, request, text, must_be_new ? functions.libraries() : added);
    if (!library) return Reply::error(library.error().context);
    name = library->name;
    added.emplace(name, *std::move(library));
  }
  const Status kept = functions.add(std::move(added), policy);
  if (!kept) return Reply::error(kept.error().context);
  return request.has(flag::kAlone) ? Reply::bulk(name) : Reply::ok();
}

bool libraries_fit(const Request& request) {
  const auto is_short = [](BytesView text) { return check_script(text).has_value(); };
  return request.numbers[0] >= 0 &&
         request.numbers[0] <= static_cast<std::int64_t>(LoadPolicy::kFlush) &&
         (!request.has(flag::kAlone) || request.args.size() == 1) &&
         std::ranges::all_of(request.args, is_short);
}

Reply delete_library(const Writing& writing, const Request& request) {
  const bool found = writing.scripts.functions().remove(request.args[0]);
  return found ? Reply::ok() : Reply::error("ERR Library not found");
}

Reply flush_libraries(const Writing& writing, const Request& /*request*/) {
  writing.scripts.functions().flush();
  return Reply::ok();
}

// --- reads ---

Reply describe_function(const LibraryFunction& function) {
  std::vector<Reply> flags;
  for (std::size_t i = 0; i < kScriptFlags.size(); ++i) {
    if ((function.flags & (1U << i)) != 0) flags.push_back(Reply::simple(Bytes(kScriptFlags[i])));
  }
  const auto& description = function.description;
  return Reply::map(
      {{Reply::bulk("name"), Reply::bulk(function.name)},
       {Reply::bulk("description"), description ? Reply::bulk(*description) : Reply::nil()},
       {Reply::bulk("flags"), Reply::set(std::move(flags))}});
}

Reply describe_library(const Library& library, bool with_code) {
  std::vector<Reply> functions(library.functions.size());
  std::ranges::transform(library.functions, functions.begin(), describe_function);
  std::vector<std::pair<Reply, Reply>> fields;
  fields.emplace_back(Reply::bulk("library_name"), Reply::bulk(library.name));
  fields.emplace_back(Reply::bulk("engine"), Reply::bulk("LUA"));
  fields.emplace_back(Reply::bulk("functions"), Reply::array(std::move(functions)));
  if (with_code) fields.emplace_back(Reply::bulk("library_code"), Reply::bulk(library.text));
  return Reply::map(std::move(fields));
}

Reply list_libraries(const Reading& reading, const Request& request) {
  const Bytes pattern = lower_case(request.args[0]);
  std::vector<Reply> listed;
  for (const auto& [name, library] : reading.scripts.functions().libraries()) {
    if (!reading.budget.look()) return too_many_items();
    std::size_t steps = 0;
    const bool matches = glob_matches(pattern, lower_case(name), steps);
    reading.budget.spend(steps / ReplyBudget::kStepsOfARecord);
    if (!matches) continue;
    listed.push_back(describe_library(library, request.has(flag::kWithValues)));
    const std::size_t bytes = memory_of(listed.back());
    reading.budget.spend(library.functions.size() + bytes / ReplyBudget::kBytesOfARecord);
    if (!reading.budget.take(bytes)) return reply_too_large();
  }
  return Reply::array(std::move(listed));
}

bool library_pattern_fits(const Request& request) {
  return request.args[0].size() <= kMaxPatternBytes;
}

Reply dump_libraries(const Reading& reading, const Request& /*request*/) {
  Bytes payload;
  for (const auto& [name, library] : reading.scripts.functions().libraries()) {
    const std::size_t records = 1 + library.text.size() / rdb::kBytesOfARecord;
    if (!reading.budget.look(records)) return too_many_items();
    Encoder(payload).u8(kLibraryOpcode);
    rdb::append_string(library.text, payload);
  }
  rdb::seal(payload);
  return reading.budget.take(payload.size()) ? Reply::bulk(payload) : reply_too_large();
}

Reply function_stats(const Reading& reading, const Request& /*request*/) {
  const Functions& functions = reading.scripts.functions();
  const auto count = static_cast<std::int64_t>(functions.count());
  const Reply counts = Reply::map(
      {{Reply::bulk("libraries_count"), Reply::integer(std::ssize(functions.libraries()))},
       {Reply::bulk("functions_count"), Reply::integer(count)}});
  return Reply::map({{Reply::bulk("running_script"), Reply::nil()},
                     {Reply::bulk("engines"), Reply::map({{Reply::bulk("LUA"), counts}})}});
}

Reply function_help(const Reading& /*reading*/, const Request& /*request*/) {
  constexpr const char* kLines[] = {
      "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
      "LOAD [REPLACE] <code>",
      "    Load a library. Its first line is: #!lua name=<library>",
      "DELETE <library>",
      "    Delete a library and its functions.",
      "FLUSH [ASYNC|SYNC]",
      "    Delete all libraries.",
      "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
      "    Describe libraries and their functions.",
      "STATS",
      "    Count libraries and functions.",
      "KILL",
      "    Never needed: a function that takes too long is ended.",
      "DUMP",
      "    Serialize all libraries.",
      "RESTORE <payload> [APPEND|REPLACE|FLUSH]",
      "    Load all libraries of a payload of DUMP, or none of them.",
      "HELP",
      "    Print this help.",
  };
  std::vector<Reply> lines(std::size(kLines));
  std::ranges::transform(kLines, lines.begin(), Reply::simple);
  return Reply::array(std::move(lines));
}

constexpr RequestArgs kLibraryArg = {1, 1, KeyPositions::kNone};

constexpr OperationSpec kFunctionOperations[] = {
    {.number = Operation::kReadFunction,
     .read = call_reading,
     .args = kScriptArgs,
     .numbers = 1,
     .fits = script_fits,
     .values = one_value},
    {.number = Operation::kListLibraries,
     .read = list_libraries,
     .args = kLibraryArg,
     .flags = flag::kWithValues,
     .fits = library_pattern_fits,
     .values = whole_reply},
    {.number = Operation::kDumpLibraries,
     .read = dump_libraries,
     .args = kNoArgs,
     .values = whole_reply},
    {.number = Operation::kFunctionStats, .read = function_stats, .args = kNoArgs},
    {.number = Operation::kFunctionHelp, .read = function_help, .args = kNoArgs},
    {.number = Operation::kRunFunction,
     .write = call_writing,
     .args = kScriptArgs,
     .numbers = 1,
     .fits = script_fits,
     .values = one_value},
    {.number = Operation::kLoadLibraries,
     .write = load_libraries,
     .args = {0, kAnyCount, KeyPositions::kNone},
     .numbers = 1,
     .flags = flag::kAlone | flag::kSurcharged,
     .fits = libraries_fit},
    {.number = Operation::kDeleteLibrary, .write = delete_library, .args = kLibraryArg},
    {.number = Operation::kFlushLibraries, .write = flush_libraries, .args = kNoArgs},
};

constexpr DataCommand with_write_subcommands(BytesView names, DataCommand command) {
  command.write_subcommands = names;
  return command;
}

constexpr DataCommand kFunctionRows[] = {
    {"fcall", "function numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kDenyOom,
     "scripting", "Calls a function of a library as one command.", Operation::kRunFunction,
     parse_script},
    {"fcall_ro", "function numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
     "scripting", "Calls a function that only reads.", Operation::kReadFunction, parse_script},
    with_write_subcommands(
        "delete|flush|load|restore",
        {"function", "DELETE|DUMP|FLUSH|HELP|KILL|LIST|LOAD|RESTORE|STATS [value [value ...]]",
         kDenyOom, "scripting", "The libraries of Lua functions that the cluster knows.",
         Operation::kLoadLibraries, parse_function_command}),
};

}  // namespace

constinit const CommandFamily kFunctionCommands = {kFunctionRows, kFunctionOperations};

}  // namespace kvcluster::kv
