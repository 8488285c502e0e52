#include "kv/commands/queue/blocking.hpp"

#include "base/check.hpp"
#include "kv/collection/collection.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

constexpr Operation kProbeCode{180};

std::vector<AwaitedKey> keys_awaited_by(const Request& request) {
  const OperationSpec& operation = *find_operation(request.operation);
  // A move blocks only on its source. The second key is the destination.
  const bool is_move = request.operation == Operation::kListMove;
  std::vector<AwaitedKey> keys;
  for (std::size_t i = 0; i < (is_move ? 1 : request.args.size()); ++i) {
    if (!is_key_at(operation.args.keys, i, request.args.size())) continue;
    keys.push_back({request.database, Bytes(request.args[i]),
                    operation.pop_type.value_or(RecordType::kStream)});
  }
  return keys;
}

Reply probe(const ReadContext& context, const Request& probe_request) {
  const Request request = *decode_request(probe_request.args[0]);
  const auto result = [&](std::optional<WallMillis> time) {
    return ProbeResult{context.index, time && *time <= context.now ? ProbeResult::kNow : time}
        .to_reply();
  };
  if (const auto ready_at = find_operation(request.operation)->ready_at)
    return result(ready_at(context, request));
  for (const AwaitedKey& awaited : keys_awaited_by(request)) {
    const KeyLookup lookup = context.keyspace.find(awaited.database, awaited.key, context.now);
    if (lookup.live)
      return is_other_type(lookup, awaited.type) ? wrong_type() : result(context.now);
  }
  return result(std::nullopt);
}

bool is_valid_probe(const Request& probe_request) {
  const auto operation = peek_operation(probe_request.args[0]);
  return operation && is_write(*operation) && decode_request(probe_request.args[0]);
}

Request decode_blocking_request(BytesView encoded) {
  auto request = decode_request(encoded);
  KV_CHECK(request, "cannot decode blocking request as a single command");
  return *std::move(request);
}

}  // namespace

constexpr CommandFamily kBlockingCommands = {
    // args: a blocking write
    {{.code = kProbeCode,
      .read = probe,
      .args = {1, 1, KeyPositions::kNone},
      .validate = is_valid_probe}},
};

std::vector<AwaitedKey> awaited_keys(BytesView encoded) {
  return keys_awaited_by(decode_blocking_request(encoded));
}

void encode_probe(BytesView encoded, Bytes& out) {
  encode({.operation = kProbeCode,
          .args = {encoded},
          .database = decode_blocking_request(encoded).database},
         out);
}

Reply ProbeResult::to_reply() const {
  return Reply::array(
      {Reply::integer(static_cast<std::int64_t>(index.value())),
       ready_at ? Reply::integer(static_cast<std::int64_t>(*ready_at)) : Reply::nil()});
}

std::optional<ProbeResult> ProbeResult::from_reply(const Reply& reply) {
  const auto* const fields = std::get_if<Array>(&reply.value);
  if (fields == nullptr) return std::nullopt;
  ProbeResult result{
      Index(static_cast<std::uint64_t>(std::get<std::int64_t>(fields->items.at(0).value)))};
  if (const auto* const time = std::get_if<std::int64_t>(&fields->items.at(1).value))
    result.ready_at = static_cast<WallMillis>(*time);
  return result;
}

}  // namespace kvcluster::kv
