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
  const Reply index = Reply::integer(static_cast<std::int64_t>(context.index.value()));
  const auto make_reply = [&](bool ready) {
    return Reply::array({index, Reply::integer(ready ? 1 : 0)});
  };
  if (const auto ready_at = find_operation(request.operation)->ready_at) {
    const std::optional<WallMillis> time = ready_at(context, request);
    if (!time || *time <= context.now) return make_reply(time.has_value());
    return Reply::array(
        {index, Reply::integer(static_cast<std::int64_t>(*time)), Reply::integer(0)});
  }
  for (const AwaitedKey& awaited : keys_awaited_by(request)) {
    const KeyLookup lookup = context.keyspace.find(awaited.database, awaited.key, context.now);
    if (lookup.live)
      return is_other_type(lookup, awaited.type) ? wrong_type() : make_reply(/*ready=*/true);
  }
  return make_reply(/*ready=*/false);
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

}  // namespace kvcluster::kv
