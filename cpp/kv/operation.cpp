#include "kv/operation.hpp"

#include "base/check.hpp"
#include "kv/effects.hpp"
#include "kv/string_value.hpp"

namespace kvcluster::kv {
namespace {

Random seeded(std::initializer_list<std::uint64_t> parts) {
  Random random(0);
  for (const std::uint64_t part : parts) random = Random(random.next() ^ part);
  return random;
}

}  // namespace

void Writing::put(const Slot& slot, BytesView value, WallMillis expire_at_ms) const {
  Record record{.type = RecordType::kString,
                .revision = index.value(),
                .expire_at_ms = expire_at_ms,
                .value = value};
  if (record.due(now)) {
    keyspace.erase(slot);
  } else if (value.size() <= kMaxInlineStringBytes) [[likely]] {
    keyspace.write(slot, record);
  } else {
    const Bytes chunks = split_into_chunks(keyspace, value);  // invalidates the slot's views
    record.type = RecordType::kChunkedString;
    record.value = chunks;
    keyspace.write(find(slot.key), record, true);
  }
}

Reply run_request(Reading reading, const Request& request) {
  reading.database = request.database;
  KV_CHECK(!is_write(request.operation), "a write goes through the log");
  Meter& meter = reading.meter();
  meter.tick(1 + request.args.size());
  const std::size_t charged = meter.charged();
  Reply reply = find_operation(request.operation)->read(reading, request);
  meter.end_command(charged, reply);
  return reply;
}

Reply run_request(Writing&& writing, const Request& request) {
  const OperationSpec& operation = *find_operation(request.operation);
  if (operation.write == nullptr) return run_request(writing.reading(), request);
  writing.database = request.database;
  // The writes that a recorded write makes in turn are repeated with it.
  Effects* const effects = operation.runs_lua ? nullptr : std::exchange(writing.effects, nullptr);
  Meter& meter = writing.meter();
  meter.tick(1 + request.args.size());
  const std::size_t charged = meter.charged();
  const auto changes = [&] { return writing.keyspace.writes() + writing.draws.writes; };
  const std::uint64_t changes_before = changes();
  Reply reply = operation.write(writing, request);
  writing.keyspace.notify(&request);
  meter.end_command(charged, reply);
  if (effects != nullptr && (!reply.is_error() || changes() != changes_before)) {
    effects->add(request, meter);
  }
  return reply;
}

Reply wrong_type() {
  return Reply::error("WRONGTYPE Operation against a key holding the wrong kind of value");
}

Random random_of(const Reading& reading) {
  return seeded(
      {reading.index.value(), reading.shown_now, reading.draws.seed, ~reading.draws.reads++});
}

Random random_of(const Writing& writing) {
  return seeded({writing.index.value(), writing.now, writing.draws.seed, writing.draws.writes++});
}

}  // namespace kvcluster::kv
