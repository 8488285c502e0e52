#include "kv/state/operation.hpp"

#include "base/check.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

Random seeded_random(std::initializer_list<std::uint64_t> parts) {
  Random random(0);
  for (const std::uint64_t part : parts) random = Random(random.next() ^ part);
  return random;
}

}  // namespace

Reply call_handler(ReadContext context, const Request& request) {
  context.database = request.database;
  const OperationSpec& operation = *find_operation(request.operation);
  context.uses_keys = operation.uses_keys;
  KV_CHECK(operation.read != nullptr, "a write must go through the log");
  KV_CHECK(!operation.runs_lua || context.scripts != nullptr, "a script requires a script engine");
  Meter& meter = context.meter();
  meter.tick(1 + request.args.size());
  const std::size_t charged = meter.charged();
  const Pages::CacheScope cache(context.keyspace.pages());
  Reply reply = operation.read(context, request);
  meter.end_command(charged, reply);
  return reply;
}

Reply call_handler(WriteContext&& context, const Request& request) {
  const OperationSpec& operation = *find_operation(request.operation);
  if (operation.write == nullptr) return call_handler(context.read_context(), request);
  context.database = request.database;
  // Do not record nested writes. Replaying the outer write repeats them.
  ScriptEffects* const effects =
      operation.runs_lua ? nullptr : std::exchange(context.effects, nullptr);
  Meter& meter = context.meter();
  meter.tick(1 + request.args.size());
  const std::size_t charged = meter.charged();
  const std::uint64_t writes_before = context.keyspace.writes();
  const std::uint64_t draws_before = context.draws.writes;
  const Pages::CacheScope cache(context.keyspace.pages());
  Reply reply = operation.write(context, request);
  context.keyspace.events().notify(&request);
  meter.end_command(charged, reply);
  const bool wrote = context.keyspace.writes() != writes_before;
  if (request.owner != kNoNode && !reply.is_error())
    context.keyspace.events().pop_attempted(request, wrote);
  ImportState& import_state = context.keyspace.import_state();
  if (import_state.record() != nullptr && wrote && !context.is_import() &&
      operation.writes_user_data && !operation.runs_lua)
    import_state.record_other_write();
  if (effects == nullptr) return reply;
  if (!reply.is_error() || wrote || context.draws.writes != draws_before) {
    effects->add(request, meter);
  }
  // The script cache does not count as data.
  if (request.operation == Operation::kPublish ||
      (wrote && request.operation != Operation::kStoreScript)) {
    effects->mark_visible();
  }
  return reply;
}

Reply wrong_type() {
  return Reply::error("WRONGTYPE Operation against a key holding the wrong kind of value");
}

Random make_random(const ReadContext& context) {
  if (context.draws.is_fixed) return seeded_random({context.draws.seed, ~context.draws.reads++});
  return seeded_random(
      {context.index.value(), context.ttl_now, context.draws.seed, ~context.draws.reads++});
}

Random make_random(const WriteContext& context) {
  if (context.draws.is_fixed) return make_random(context.read_context());
  return seeded_random(
      {context.index.value(), context.now, context.draws.seed, context.draws.writes++});
}

}  // namespace kvcluster::kv
