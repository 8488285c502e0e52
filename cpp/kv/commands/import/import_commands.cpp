// KV.IMPORT applies batches of writes from another server exactly once and in order. Each batch
// moves the position in the import record (state/import_state.hpp) with a compare-and-set.
#include <absl/functional/function_ref.h>
#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "kv/commands/command_table.hpp"
#include "kv/commands/import/import_batch.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kImportStatusCode{181};

constexpr std::size_t kMaxImportPositionBytes = 1024;

Status check_import_position(BytesView position) {
  if (!position.empty() && position.size() <= kMaxImportPositionBytes) return {};
  return invalid_argument(
      fmt::format("ERR KV.IMPORT position must be 1 to {} bytes long", kMaxImportPositionBytes));
}

Reply import_conflict(const ImportRecord* record) {
  if (record == nullptr) return Reply::error("IMPORTCONFLICT no import is in progress");
  return Reply::error(
      fmt::format("IMPORTCONFLICT the import is at position '{}'. Another importer may be running.",
                  printable_excerpt(record->position)));
}

// --- STATUS, FINISH ---

Reply import_status(const ReadContext& context, const Request& /*request*/) {
  const ImportRecord* const record = context.keyspace.import_state().record();
  if (record == nullptr) return Reply::nil();
  return Reply::map({
      {Reply::bulk("position"), Reply::bulk(record->position)},
      {Reply::bulk("state"), Reply::bulk(record->state_name(context.ttl_now))},
      {Reply::bulk("error"), Reply::bulk(record->error)},
      {Reply::bulk("merged"), Reply::integer(record->merged ? 1 : 0)},
      {Reply::bulk("other_writes"), Reply::integer(record->has_other_writes ? 1 : 0)},
      {Reply::bulk("deleted_keys"),
       Reply::integer(static_cast<std::int64_t>(record->deleted_keys))},
  });
}

Reply import_finish(const WriteContext& context, const Request& request) {
  ImportState& state = context.keyspace.import_state();
  const ImportRecord* const record = state.record();
  if (record == nullptr) return Reply::integer(0);
  if (!request.args.empty() && request.args[0] != record->position) return import_conflict(record);
  state.erase();
  return Reply::integer(1);
}

Status parse_import_finish(Call& /*call*/, Request& request) {
  return request.args.size() <= 1 ? Status() : wrong_arity("kv.import|finish");
}

// --- BEGIN ---

// How a new import treats existing keys. The values are persisted.
enum class ImportMode : std::uint8_t { kEmpty, kMerge, kReplace, kReload };

Reply import_begin(const WriteContext& context, const Request& request) {
  ImportState& state = context.keyspace.import_state();
  const ImportRecord* const record = state.record();
  const BytesView current = record != nullptr ? BytesView(record->position) : BytesView();
  if (current == request.args[1]) return Reply::ok();  // a retry
  if (current != request.args[0]) return import_conflict(record);

  const auto mode = static_cast<ImportMode>(request.numbers[0]);
  if (const std::uint64_t keys = context.keyspace.key_count(); keys > 0) {
    if (mode == ImportMode::kEmpty)
      return Reply::error(fmt::format("IMPORTNOTEMPTY the cluster already has {} keys", keys));
    const bool owns_all_keys = record != nullptr && !record->merged && !record->has_other_writes;
    if (mode == ImportMode::kReload && !owns_all_keys)
      return Reply::error("IMPORTNOTEMPTY the cluster has data that this import did not write");
    if (mode != ImportMode::kMerge)
      static_cast<void>(call_handler(WriteContext(context), {.operation = Operation::kFlushAll}));
  }
  state.store({.position = Bytes(request.args[1]),
               .active_until_ms = context.now + kImportTimeoutMs,
               .merged = context.keyspace.key_count() > 0});
  return Reply::ok();
}

std::unexpected<Error> unchanged_import_position() {
  return invalid_argument("ERR KV.IMPORT position must differ from the expected position");
}

Status parse_import_begin(Call& /*call*/, Request& request) {
  const auto mode =
      parse_choice<ImportMode>(request.args.back(), {"EMPTY", "MERGE", "REPLACE", "RELOAD"});
  if (!mode) return syntax_error();
  request.args.pop_back();
  request.numbers[0] = std::to_underlying(*mode);
  KV_TRY(check_import_position(request.args[1]));
  return request.args[0] != request.args[1] ? Status() : unchanged_import_position();
}

bool is_valid_import_begin(const Request& request) {
  return check_import_position(request.args[1]) && non_negative_number(request) &&
         request.numbers[0] <= std::to_underlying(ImportMode::kReload);
}

// --- APPLY ---

using ImportWriteRunner = absl::FunctionRef<Reply(WriteContext, const Request&, BytesView encoded)>;

// Stops at the first write that fails, and describes the failure. Returns "" on success.
Bytes run_import_writes(WriteContext context, Arguments writes, ImportWriteRunner run_write,
                        ImportRecord& record) {
  context.import_time = std::exchange(context.now, 0);
  for (const BytesView encoded : writes) {
    const auto write = decode_request(encoded);
    const Reply reply = run_write(context, *write, encoded);
    if (record.merged && write->operation == Operation::kDelete)
      record.deleted_keys += static_cast<std::uint64_t>(std::get<std::int64_t>(reply.value));
    const auto* const error = std::get_if<ErrorReply>(&reply.value);
    if (error == nullptr) continue;
    const BytesView key = info_of(*write).key;
    if (key.empty()) return "a write failed: " + printable_excerpt(error->text);
    return fmt::format("a write to '{}' in database {} failed: {}", printable_excerpt(key),
                       write->database, printable_excerpt(error->text));
  }
  return {};
}

Reply import_outcome(const ImportRecord& record) {
  return record.error.empty() ? Reply::ok() : Reply::error("IMPORTFAILED " + record.error);
}

Reply run_import_batch(const WriteContext& context, const Request& batch,
                       ImportWriteRunner run_write) {
  ImportState& state = context.keyspace.import_state();
  if (state.record() == nullptr) return import_conflict(nullptr);
  ImportRecord record = *state.record();
  if (!record.error.empty()) return import_outcome(record);
  if (context.now >= record.active_until_ms) {
    return Reply::error(
        fmt::format("IMPORTLAPSED the import received no batch for {} s, so keys may have expired "
                    "too early. Start a new import.",
                    kImportTimeoutMs / 1000));
  }
  if (record.position != batch.args[1]) {  // otherwise a retry or a keepalive
    if (record.position != batch.args[0]) return import_conflict(&record);
    record.error = run_import_writes(context, import_writes(batch), run_write, record);
    if (record.error.empty()) record.position = batch.args[1];
  }
  record.active_until_ms = record.error.empty() ? context.now + kImportTimeoutMs : 0;
  state.store(record);
  return import_outcome(record);
}

Reply import_apply(const WriteContext& context, const Request& batch) {
  return run_import_batch(context, batch,
                          [](const WriteContext& importing, const Request& write, BytesView) {
                            return call_handler(WriteContext(importing), write);
                          });
}

Status parse_import_apply(Call& call, Request& request) {
  request.args.pop_back();
  KV_TRY(check_import_position(request.args[1]));
  KV_TRY(parse_import_batch(call.args.back(), call, request));
  // Writes that do not move the position would be mistaken for a retry.
  const bool moves = request.args[0] != request.args[1];
  return moves || import_writes(request).empty() ? Status() : unchanged_import_position();
}

bool is_valid_import_apply(const Request& batch) {
  return check_import_position(batch.args[1]) &&
         std::ranges::all_of(import_writes(batch), [](BytesView encoded) {
           const auto operation = peek_operation(encoded);
           return operation && is_write(*operation) && !is_import_write(*operation) &&
                  decode_request(encoded);
         });
}

FeatureLevel import_level(const Request& batch) {
  FeatureLevel level = kFirstLevel;
  for (const BytesView write : import_writes(batch)) {
    if (const auto info = inspect_request(write)) level = std::max(level, info->level);
  }
  return level;
}

constexpr DataSubcommand kImportSubcommands[] = {
    {"apply", "<expected> <position> <commands>",
     "Apply a batch of RESP commands and move the import to <position>.", 0, 5,
     Operation::kImportApply, parse_import_apply},
    {"begin", "<expected> <position> (EMPTY|MERGE|REPLACE|RELOAD)",
     "Start an import and stop freeing expired keys.", 0, 5, Operation::kImportBegin,
     parse_import_begin},
    {"finish", "[<expected>]", "End the import and resume freeing expired keys.", 0, -2,
     Operation::kImportFinish, parse_import_finish},
    {"status", "", "Return the position and state of the import.", 0, 2, kImportStatusCode},
};

Status parse_import(Call& call, Request& request) {
  return parse_subcommand(call, "KV.IMPORT", kImportSubcommands, request);
}

}  // namespace

constexpr CommandFamily kImportCommands = {
    {{.code = kImportStatusCode, .read = import_status, .args = kNoArgs}},
    // number: ImportMode; args: expected position, new position
    {{.code = Operation::kImportBegin,
      .write = import_begin,
      .write_path = direct_outside_multi,
      .args = {2, 2, KeyPositions::kNone},
      .number_count = 1,
      .validate = is_valid_import_begin,
      .writes_user_data = false}},
    // Outside MULTI, needs_dry_run() chooses the path from the writes of the batch.
    // args: expected position, new position, encoded plain writes...
    {{.code = Operation::kImportApply,
      .write = import_apply,
      .args = {2, kAnyCount, KeyPositions::kNone},
      .validate = is_valid_import_apply,
      .writes_user_data = false,
      .level = import_level},
     {with_subcommands<kImportSubcommands, DataCommand>(
         {"kv.import", "APPLY|BEGIN|FINISH|STATUS [expected] [position] [commands|mode]",
          kWrite | kReadWrite | kDenyOom | kAdmin, "kvcluster",
          "Applies the writes of another server exactly once and in order.", parse_import})}},
    // args: the expected position, if any
    {{.code = Operation::kImportFinish,
      .write = import_finish,
      .write_path = direct,
      .args = {0, 1, KeyPositions::kNone},
      .writes_user_data = false}},
};

Reply evaluate_import_batch(const WriteContext& context, const Request& batch, Bytes& logged) {
  Request evaluated_batch = batch;
  evaluated_batch.args = {batch.args[0], batch.args[1]};
  std::deque<Bytes> encoded_effects;  // backs views in evaluated_batch
  Reply outcome = run_import_batch(
      context, batch, [&](WriteContext importing, const Request& write, BytesView encoded) {
        ScriptEffects effects;
        const bool runs_lua = find_operation(write.operation)->runs_lua;
        if (runs_lua) importing.effects = &effects;
        Reply reply = call_handler(WriteContext(importing), write);
        if (runs_lua) effects.encode(reply, {}, encoded_effects.emplace_back());
        evaluated_batch.args.push_back(runs_lua ? BytesView(encoded_effects.back()) : encoded);
        return reply;
      });
  encode(evaluated_batch, logged);
  return outcome;
}

}  // namespace kvcluster::kv
