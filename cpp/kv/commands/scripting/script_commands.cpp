// EVAL and SCRIPT. Lua runs on one node; the log receives only the writes that it made.
#include <fmt/format.h>

#include <utility>
#include <vector>

#include "kv/codec/script_trace.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/scripting/script_engine.hpp"
#include "kv/commands/scripting/script_options.hpp"
#include "kv/commands/scripting/sha1.hpp"
#include "kv/commands/scripting/stored_scripts.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kScriptExistsCode{28};
constexpr Operation kFlushScriptsCode{56};

// Bits of Request::flags.
constexpr std::uint8_t kPinned = 0x01;  // stored by SCRIPT LOAD

// Stores the script through call_handler(), so that the write is recorded as an effect.
Reply replicate_script(const WriteContext& context, BytesView source, std::uint8_t flags) {
  const Request store{.operation = Operation::kStoreScript, .flags = flags, .args = {source}};
  return call_handler(WriteContext(context), store);
}

// `write_context` is nullptr for a read-only call.
Reply run_script(const ReadContext& context, const WriteContext* write_context,
                 const Request& request) {
  const ScriptRequest call(request);
  if (!script_user_exists(context, call)) return user_deleted_error();
  const bool by_sha = request.has(flag::kBySha);
  context.meter().tick_bytes(call.script.size());
  const Bytes sha1 = by_sha ? lower_case(call.script) : sha1_hex(call.script);
  const auto stored = find_script(context.keyspace, sha1);
  if (!stored && by_sha) return Reply::error(Bytes(kNoScript));
  const auto shebang = stored ? stored->flags : parse_shebang(call.script);
  if (!shebang) return Reply::error(shebang.error());

  const auto source = [&]() -> Result<BytesView> {
    return stored ? script_source(context.keyspace, sha1) : call.script;
  };
  const Program program{.kind = Program::Kind::kScript, .id = sha1, .name = sha1, .source = source};
  auto reply = context.scripts->run(program, call, context, apply_flags(*shebang, write_context));
  if (!reply) return Reply::error(reply.error());
  // EVAL succeeds even if the script does not fit into the cache.
  if (!stored && write_context != nullptr) replicate_script(*write_context, call.script, 0);
  return *std::move(reply);
}

Reply eval(const WriteContext& context, const Request& request) {
  return run_script(context.read_context(), &context, request);
}

Reply eval_ro(const ReadContext& context, const Request& request) {
  return run_script(context, nullptr, request);
}

// --- SCRIPT ---

Reply script_load(const WriteContext& context, const Request& request) {
  const BytesView text = request.args[0];
  const auto shebang = parse_shebang(text);
  if (!shebang) return Reply::error(shebang.error());
  const Bytes sha1 = sha1_hex(text);
  const auto stored = find_script(context.keyspace, sha1);
  if (!stored) {
    const Status compiled = context.scripts->check_script(text, context.meter());
    if (!compiled) return Reply::error(compiled.error());
  }
  if (stored && stored->is_pinned) return Reply::bulk(sha1);
  const Reply reply = replicate_script(context, text, kPinned);
  return reply.is_error() ? reply : Reply::bulk(sha1);
}

Reply apply_store_script(const WriteContext& context, const Request& request) {
  const BytesView source = request.args[0];
  const Status stored =
      store_script(context.keyspace, source,
                   {.is_pinned = request.has(kPinned), .flags = *parse_shebang(source)});
  return stored ? Reply::ok() : Reply::error(stored.error());
}

bool is_valid_stored_script(const Request& request) {
  return parse_shebang(request.args[0]).has_value();
}

Reply script_flush(const WriteContext& context, const Request& /*request*/) {
  erase_scripts(context.keyspace);
  return Reply::ok();
}

Reply script_exists(const ReadContext& context, const Request& request) {
  std::vector<Reply> replies;
  for (const BytesView sha1 : request.args) {
    replies.push_back(Reply::integer(find_script(context.keyspace, lower_case(sha1)) ? 1 : 0));
  }
  return Reply::array(std::move(replies));
}

Status parse_script_command(Call& call, Request& request) {
  const BytesView subcommand = call.args[1];
  const Arguments operands = call.args.subspan(2);
  const auto arity_error = [&call, subcommand] {
    return no_such_command(
        fmt::format("ERR wrong number of arguments for '{}|{}' command", call.name, subcommand));
  };
  if (is_option(subcommand, "LOAD")) {
    if (operands.size() != 1) return arity_error();
  } else if (is_option(subcommand, "EXISTS")) {
    if (operands.empty()) return arity_error();
    request.operation = kScriptExistsCode;
  } else if (is_option(subcommand, "FLUSH")) {
    request.operation = kFlushScriptsCode;
    const bool is_valid_mode =
        operands.empty() || (operands.size() == 1 &&
                             (is_option(operands[0], "SYNC") || is_option(operands[0], "ASYNC")));
    return is_valid_mode ? Status()
                         : invalid_argument("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  } else if (is_option(subcommand, "KILL")) {
    // A node reads no commands while it runs a script.
    return invalid_argument("NOTBUSY No scripts in execution right now.");
  } else {
    return no_such_command(fmt::format(
        "ERR unknown subcommand '{}'. Supported SCRIPT subcommands: exists, flush, kill, load.",
        subcommand));
  }
  request.args.assign(operands.begin(), operands.end());
  return {};
}

constexpr Subcommand kScriptSubcommands[] = {
    {"exists", "<sha1> [<sha1> ...]", "Check whether scripts are stored."},
    {"flush", "[ASYNC|SYNC]", "Delete all scripts."},
    {"kill", "", "Do nothing. Long-running scripts are aborted automatically."},
    {"load", "<script>", "Store a script on all nodes, and return its SHA-1 digest."},
};

}  // namespace

constexpr CommandFamily kScriptCommands = {
    {{.code = Operation::kReadScript,
      .read = eval_ro,
      .runs_lua = true,
      .args = kScriptArgs,
      .number_count = 1,
      .allowed_flags = flag::kBySha | flag::kTraceFlags,
      .validate = is_valid_script},
     {{"eval_ro", "script numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
       "scripting", "Runs a read-only Lua script.", parse_script},
      {"evalsha_ro", "sha1 numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys | kReadonly,
       "scripting", "Runs a stored read-only script by its SHA-1 digest.", parse_script,
       flag::kBySha}}},
    {{.code = kScriptExistsCode,
      .read = script_exists,
      .args = {1, kAnyCount, KeyPositions::kNone}}},
    {{.code = Operation::kRunScript,
      .write = eval,
      .runs_lua = true,
      .args = kScriptArgs,
      .number_count = 1,
      .allowed_flags = flag::kBySha | flag::kTraceFlags,
      .validate = is_valid_script},
     {{"eval", "script numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys, "scripting",
       "Runs a Lua script atomically.", parse_script},
      {"evalsha", "sha1 numkeys [key [key ...]] [arg [arg ...]]", kMovableKeys, "scripting",
       "Runs a stored script by its SHA-1 digest.", parse_script, flag::kBySha}}},
    {{.code = Operation{55},
      .write = script_load,
      .runs_lua = true,
      .args = {1, 1, KeyPositions::kNone}},
     {with_subcommands<kScriptSubcommands, DataCommand>(
         {"script", "EXISTS|FLUSH|KILL|LOAD [value [value ...]]", 0, "scripting",
          "Manages the cluster's stored Lua scripts.", parse_script_command})}},
    // The leader logs this in place of the commands that compile Lua. args: source
    {{.code = Operation::kStoreScript,
      .write = apply_store_script,
      .args = {1, 1, KeyPositions::kNone},
      .allowed_flags = kPinned,
      .validate = is_valid_stored_script,
      .writes_user_data = false}},
    {{.code = kFlushScriptsCode,
      .write = script_flush,
      .write_path = exempt,
      .args = kNoArgs,
      .writes_user_data = false}},
};

}  // namespace kvcluster::kv
