// FCALL and FUNCTION. Functions are named scripts that are loaded as part of a library.
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/scripting/function_options.hpp"
#include "kv/commands/scripting/script_engine.hpp"
#include "kv/commands/scripting/stored_libraries.hpp"
#include "kv/glob.hpp"
#include "kv/rdb/payload.hpp"
#include "kv/rdb/reader.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kLoadLibrariesCode{97};
constexpr Operation kDeleteLibraryCode{98};
constexpr Operation kFlushLibrariesCode{99};
constexpr Operation kStoreLibrariesCode{102};
constexpr Operation kListLibrariesCode{159};
constexpr Operation kDumpLibrariesCode{160};
constexpr Operation kFunctionStatsCode{161};

// Precedes the source of each library in a FUNCTION DUMP payload.
constexpr std::uint8_t kLibraryOpcode = std::to_underlying(rdb::Opcode::kFunction);

// --- FCALL ---

// `write_context` is nullptr for FCALL_RO.
Reply call_function(const ReadContext& context, const WriteContext* write_context,
                    const Request& request) {
  const ScriptRequest call(request);
  const auto function = find_function(context.keyspace, call.script);
  if (!function) return Reply::error("ERR Function not found");
  if (function->flags.writes() && write_context == nullptr) {
    return Reply::error("ERR Can not execute a script with write flag using *_ro command.");
  }
  if (!script_user_exists(context, call)) return user_deleted_error();
  std::optional<Library> library;
  const auto source = [&]() -> Result<BytesView> {
    library = find_library(context.keyspace, function->library);
    KV_CHECK(library, "the library of a stored function must exist");
    return library->source;
  };
  const Program program{.kind = Program::Kind::kFunction,
                        .id = function->library_id,
                        .name = function->name,
                        .source = source};
  auto reply =
      context.scripts->run(program, call, context, apply_flags(function->flags, write_context));
  return reply ? *std::move(reply) : Reply::error(reply.error());
}

Reply fcall(const WriteContext& context, const Request& request) {
  return call_function(context.read_context(), &context, request);
}

Reply fcall_ro(const ReadContext& context, const Request& request) {
  return call_function(context, nullptr, request);
}

// --- writes ---

using EncodedLibraries = std::map<Bytes, Bytes, std::less<>>;  // by name

// Runs a library to find its functions, and adds it to `out`.
Status compile_library(const WriteContext& context, BytesView source, bool must_be_new,
                       EncodedLibraries& out) {
  const auto name = parse_library_name(source);
  KV_TRY(name);
  if (out.contains(*name) || (must_be_new && find_library(context.keyspace, *name))) {
    return invalid_argument(fmt::format("ERR Library '{}' already exists", *name));
  }
  auto functions = context.scripts->check_library(source, context.meter());
  if (!functions) return std::unexpected(functions.error());
  if (functions->empty()) return invalid_argument("ERR No functions registered");
  context.scripts->evict(library_id(source));  // reloading resets a library's variables
  context.meter().charge(source.size());
  out.emplace(*name, encode_library({Bytes(*name), Bytes(source), *std::move(functions)}));
  return {};
}

Status compile_payload(const WriteContext& context, BytesView payload, EncodedLibraries& out) {
  const auto verified = rdb::verify_payload(payload, context.meter());
  KV_TRY(verified);
  for (rdb::Reader in(verified->body, context.meter()); in.remaining() > 0;) {
    if (in.u8() != kLibraryOpcode) return invalid_argument("ERR given type is not a function");
    const BytesView source = in.string();
    if (!in.ok()) return invalid_argument("ERR failed loading the given functions payload");
    KV_TRY(compile_library(context, source, /*must_be_new=*/false, out));
  }
  return {};
}

LoadPolicy load_policy(const Request& request) {
  return static_cast<LoadPolicy>(request.numbers[0]);
}

bool is_valid_load_policy(const Request& request) {
  return request.numbers[0] >= 0 && request.numbers[0] <= std::to_underlying(LoadPolicy::kFlush);
}

// Handles FUNCTION LOAD and FUNCTION RESTORE.
Reply function_load(const WriteContext& context, const Request& request) {
  const bool is_source = request.has(flag::kSingleItem);
  const bool appends = load_policy(request) == LoadPolicy::kAppend;
  EncodedLibraries libraries;
  const Status compiled = is_source ? compile_library(context, request.args[0], appends, libraries)
                                    : compile_payload(context, request.args[0], libraries);
  if (!compiled) return Reply::error(compiled.error());
  Request store{.operation = kStoreLibrariesCode, .numbers = request.numbers};
  for (const auto& [name, encoded] : libraries) store.args.push_back(encoded);
  Reply reply = call_handler(WriteContext(context), store);
  if (!is_source || reply.is_error()) return reply;
  return Reply::bulk(libraries.begin()->first);
}

Reply apply_store_libraries(const WriteContext& context, const Request& request) {
  Libraries libraries;
  for (const BytesView encoded : request.args) {
    context.meter().charge(2 * encoded.size());  // the library and its record
    const auto library = decode_library(encoded);
    if (!library) return Reply::error("ERR malformed library");
    libraries.emplace(library->name, *library);
  }
  const Status stored = store_libraries(context.keyspace, libraries, load_policy(request));
  return stored ? Reply::ok() : Reply::error(stored.error());
}

Reply function_delete(const WriteContext& context, const Request& request) {
  const bool found = erase_library(context.keyspace, request.args[0]);
  return found ? Reply::ok() : Reply::error("ERR Library not found");
}

Reply function_flush(const WriteContext& context, const Request& /*request*/) {
  erase_libraries(context.keyspace);
  return Reply::ok();
}

// --- reads ---

Reply describe_function(const LibraryFunction& function) {
  std::vector<Reply> flags;
  for (std::size_t i = 0; i < kScriptFlags.size(); ++i) {
    if ((function.flags.bits & (1U << i)) != 0)
      flags.push_back(Reply::simple(Bytes(kScriptFlags[i])));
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
  if (with_code) fields.emplace_back(Reply::bulk("library_code"), Reply::bulk(library.source));
  return Reply::map(std::move(fields));
}

Reply function_list(const ReadContext& context, const Request& request) {
  const Bytes pattern = lower_case(request.args[0]);
  std::vector<Reply> replies;
  visit_libraries(context.keyspace, [&](const Library& library) {
    if (!glob_matches(pattern, lower_case(library.name), context.meter())) return;
    replies.push_back(describe_library(library, request.has(flag::kWithValues)));
    context.meter().charge(memory_of(replies.back()));
  });
  return Reply::array(std::move(replies));
}

Reply function_dump(const ReadContext& context, const Request& /*request*/) {
  Bytes payload;
  visit_libraries(context.keyspace, [&](const Library& library) {
    context.meter().charge(library.source.size());
    Encoder(payload).u8(kLibraryOpcode);
    rdb::append_string(library.source, payload);
  });
  rdb::append_footer(payload, context.meter());
  return context.meter().bulk(payload);
}

Reply function_stats(const ReadContext& context, const Request& /*request*/) {
  std::int64_t libraries = 0;
  std::int64_t functions = 0;
  visit_libraries(context.keyspace, [&](const Library& library) {
    ++libraries;
    functions += std::ssize(library.functions);
  });
  const Reply counts = Reply::map({{Reply::bulk("libraries_count"), Reply::integer(libraries)},
                                   {Reply::bulk("functions_count"), Reply::integer(functions)}});
  return Reply::map({{Reply::bulk("running_script"), Reply::nil()},
                     {Reply::bulk("engines"), Reply::map({{Reply::bulk("LUA"), counts}})}});
}

constexpr RequestArgs kLibraryArg = {1, 1, KeyPositions::kNone};

Status parse_function_load(Call& call, Request& request) {
  for (const BytesView option : call.args.subspan(2, call.args.size() - 3)) {
    if (!is_option(option, "REPLACE")) {
      return invalid_argument(fmt::format("ERR Unknown option given: {}", option));
    }
    request.numbers[0] = static_cast<std::int64_t>(LoadPolicy::kReplace);
  }
  request.flags = flag::kSingleItem;
  request.args = {call.args.back()};
  return {};
}

Status parse_function_restore(Call& call, Request& request) {
  if (call.args.size() > 4) return subcommand_syntax_error("FUNCTION", call.args[1]);
  if (call.args.size() == 4) {
    const auto policy = parse_choice<LoadPolicy>(call.args[3], {"APPEND", "REPLACE", "FLUSH"});
    if (!policy) {
      return invalid_argument(
          "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    }
    request.numbers[0] = static_cast<std::int64_t>(*policy);
  }
  request.args = {call.args[2]};
  return {};
}

Status parse_function_flush(Call& call, Request& request) {
  request.args.clear();
  if (call.args.size() > 3) return subcommand_syntax_error("FUNCTION", call.args[1]);
  const BytesView mode = call.args.back();
  if (call.args.size() == 2 || is_option(mode, "SYNC") || is_option(mode, "ASYNC")) return {};
  return invalid_argument("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
}

Status parse_function_list(Call& call, Request& request) {
  std::optional<BytesView> pattern;
  for (std::size_t i = 2; i < call.args.size(); ++i) {
    if (is_option(call.args[i], "WITHCODE") && !request.has(flag::kWithValues)) {
      request.flags = flag::kWithValues;
    } else if (!is_option(call.args[i], "LIBRARYNAME") || pattern) {
      return invalid_argument(fmt::format("ERR Unknown argument {}", call.args[i]));
    } else if (i + 1 == call.args.size()) {
      return invalid_argument("ERR library name argument was not given");
    } else {
      pattern = call.args[++i];
    }
  }
  request.args = {pattern.value_or("*")};
  return {};
}

// There is never a function to kill, because a node reads no commands while one is running.
Status parse_function_kill(Call& /*call*/, Request& /*request*/) {
  return invalid_argument("NOTBUSY No scripts in execution right now.");
}

constexpr DataSubcommand kFunctionSubcommands[] = {
    {"delete", "<library>", "Delete a library and its functions.", kWrite, 3, kDeleteLibraryCode},
    {"dump", "", "Serialize all libraries.", 0, 2, kDumpLibrariesCode},
    {"flush", "[ASYNC|SYNC]", "Delete all libraries.", kWrite, -2, kFlushLibrariesCode,
     parse_function_flush},
    {"kill", "", "Do nothing. Long-running functions are aborted automatically.", 0, 2,
     kFunctionStatsCode, parse_function_kill},
    {"list", "[LIBRARYNAME <pattern>] [WITHCODE]", "Describe libraries and their functions.", 0, -2,
     kListLibrariesCode, parse_function_list},
    {"load", "[REPLACE] <code>", "Load a library. The code must start with: #!lua name=<library>",
     kWrite, -3, kLoadLibrariesCode, parse_function_load},
    {"restore", "<payload> [APPEND|REPLACE|FLUSH]",
     "Atomically restore the libraries in a FUNCTION DUMP payload.", kWrite, -3, kLoadLibrariesCode,
     parse_function_restore},
    {"stats", "", "Count libraries and functions.", 0, 2, kFunctionStatsCode},
};

Status parse_function_command(Call& call, Request& request) {
  return parse_subcommand(call, "FUNCTION", kFunctionSubcommands, request);
}

}  // namespace

constexpr CommandFamily kFunctionCommands = {
    {{.code = Operation::kReadFunction,
      .read = fcall_ro,
      .runs_lua = true,
      .args = kScriptArgs,
      .number_count = 1,
      .allowed_flags = flag::kTraceFlags,
      .validate = is_valid_script},
     {{"fcall_ro", "function numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
       "scripting", "Calls a read-only library function.", parse_script}}},
    // args: pattern
    {{.code = kListLibrariesCode,
      .read = function_list,
      .args = kLibraryArg,
      .allowed_flags = flag::kWithValues}},
    {{.code = kDumpLibrariesCode, .read = function_dump, .args = kNoArgs}},
    {{.code = kFunctionStatsCode, .read = function_stats, .args = kNoArgs}},
    {{.code = Operation::kRunFunction,
      .write = fcall,
      .runs_lua = true,
      .args = kScriptArgs,
      .number_count = 1,
      .allowed_flags = flag::kTraceFlags,
      .validate = is_valid_script},
     {{"fcall", "function numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys, "scripting",
       "Calls a library function atomically.", parse_script}}},
    // number: LoadPolicy; args: dump payload, or source if kSingleItem is set
    {{.code = kLoadLibrariesCode,
      .write = function_load,
      .runs_lua = true,
      .args = kLibraryArg,
      .number_count = 1,
      .allowed_flags = flag::kSingleItem,
      .validate = is_valid_load_policy},
     {with_subcommands<kFunctionSubcommands, DataCommand>(
         {"function", "DELETE|DUMP|FLUSH|KILL|LIST|LOAD|RESTORE|STATS [value [value ...]]",
          kDenyOom, "scripting", "Manages the cluster's Lua function libraries.",
          parse_function_command})}},
    // The leader logs this in place of FUNCTION LOAD and RESTORE.
    // number: LoadPolicy; args: one encode_library() per library
    {{.code = kStoreLibrariesCode,
      .write = apply_store_libraries,
      .args = {0, kAnyCount, KeyPositions::kNone},
      .number_count = 1,
      .validate = is_valid_load_policy}},
    {{.code = kDeleteLibraryCode, .write = function_delete, .args = kLibraryArg}},
    {{.code = kFlushLibrariesCode, .write = function_flush, .write_path = exempt, .args = kNoArgs}},
};

}  // namespace kvcluster::kv
