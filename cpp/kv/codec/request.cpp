#include "kv/codec/request.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/integer.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/record/stream_id.hpp"

namespace kvcluster::kv {
namespace {

Result<RequestInfo> inspect_plain(BytesView encoded) {
  const auto request = decode_request(encoded);
  if (!request) return std::unexpected(request.error());
  return info_of(*request);
}

// WATCH must see the writes in flight, such as that of a BLMOVE that was just unblocked. So a
// transaction with watched keys goes through the log even if it only reads.
RequestInfo transaction_info(std::size_t watched_keys) {
  return {.is_write = watched_keys > 0, .key = {}, .has_short_reply = true};
}

void add_command(RequestInfo& total_info, const RequestInfo& command_info) {
  total_info.is_write |= command_info.is_write;
  total_info.is_scripting |= command_info.is_scripting;
  total_info.level = std::max(total_info.level, command_info.level);
  if (total_info.key.empty()) total_info.key = command_info.key;
  total_info.has_short_reply &= command_info.has_short_reply;
}

bool has_operation(Operation operation, BytesView encoded) {
  const auto found = peek_operation(encoded);
  return found && *found == operation;
}

// A transaction and KV.ONCE may each contain the other, but only one level deep.
Result<RequestInfo> inspect_transaction(BytesView encoded, bool allow_once);

Result<RequestInfo> inspect_once(BytesView encoded, bool allow_transaction) {
  const auto once = decode_once(encoded);
  if (!once) return std::unexpected(once.error());
  if (has_operation(Operation::kHash, once->request) ||
      has_operation(Operation::kFullHash, once->request)) {
    return fail(ErrorCode::kCorruption, "KV.HASH is not allowed inside KV.ONCE");
  }
  const auto info = allow_transaction && has_operation(Operation::kTransaction, once->request)
                        ? inspect_transaction(once->request, /*allow_once=*/false)
                        : inspect_plain(once->request);
  if (!info) return info;
  return in_session(*info);
}

Result<RequestInfo> inspect_nested(BytesView encoded, bool allow_once) {
  return allow_once && has_operation(Operation::kOnce, encoded)
             ? inspect_once(encoded, /*allow_transaction=*/false)
             : inspect_plain(encoded);
}

Result<RequestInfo> inspect_transaction(BytesView encoded, bool allow_once) {
  const auto transaction = decode_transaction(encoded);
  if (!transaction) return std::unexpected(transaction.error());
  RequestInfo info = transaction_info(transaction->watched.size());
  for (const BytesView request : transaction->requests) {
    const auto nested = inspect_nested(request, allow_once);
    if (!nested) return nested;
    add_command(info, *nested);
  }
  return info;
}

}  // namespace

Result<RequestInfo> inspect_request(BytesView encoded) {
  take_acl_check(encoded);
  if (has_operation(Operation::kTransaction, encoded))
    return inspect_transaction(encoded, /*allow_once=*/true);
  return has_operation(Operation::kOnce, encoded)
             ? inspect_once(encoded, /*allow_transaction=*/true)
             : inspect_plain(encoded);
}

RequestInfo in_session(RequestInfo info) {
  info.is_write = true;
  return info;
}

Status parse_once_header(BytesView client, BytesView sequence, Bytes& out, BytesView user) {
  if (client.empty() || client.size() > kMaxClientBytes) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("ERR KV.ONCE client ID must be 1 to {} bytes long", kMaxClientBytes));
  }
  const auto number = parse_integer(sequence);
  if (!number || *number < 1) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("ERR KV.ONCE sequence must be between 1 and {}", INT64_MAX));
  }
  encode_once_header(client, static_cast<std::uint64_t>(*number), out, user);
  return {};
}

Result<RequestInfo> encode_transaction(std::span<const Watched> watched,
                                       std::span<const Bytes> encoded_commands,
                                       const Limits& limits, Bytes& out) {
  const std::size_t old_size = out.size();
  RequestInfo info = transaction_info(watched.size());
  encode_transaction_header(watched, encoded_commands.size(), out);
  for (const Bytes& command : encoded_commands) {
    const auto nested = inspect_nested(command, /*allow_once=*/true);
    KV_CHECK(nested, "a queued command must be a valid encoded request");
    add_command(info, *nested);
    Encoder(out).bytes(command);
  }
  if (out.size() - old_size <= limits.max_request_bytes) return info;
  out.resize(old_size);
  return fail(ErrorCode::kLimitExceeded, request_too_large(limits), LimitKind::kRequestSize);
}

Result<RequestInfo> encode_transaction_once(BytesView client, BytesView sequence,
                                            std::span<const Watched> watched,
                                            std::span<const Bytes> encoded_commands,
                                            const Limits& limits, Bytes& out, BytesView user) {
  for (const Bytes& command : encoded_commands) {
    if (has_operation(Operation::kOnce, command)) {
      return fail(ErrorCode::kInvalidArgument,
                  "ERR KV.ONCE is not allowed in a transaction that already uses a session");
    }
  }
  const std::size_t old_size = out.size();
  KV_TRY(parse_once_header(client, sequence, out, user));
  const auto info = encode_transaction(watched, encoded_commands, limits, out);
  if (info) return in_session(*info);
  out.resize(old_size);
  return info;
}

void encode_revisions(std::span<const BytesView> keys, Bytes& out, Database database) {
  Request request{.operation = Operation::kRevisions, .database = database};
  request.args.assign(keys.begin(), keys.end());
  encode(request, out);
}

bool decode_revisions(const Reply& reply, std::span<Watched> watched) {
  const auto* const array = std::get_if<Array>(&reply.value);
  if (array == nullptr || array->items.size() != 2 * watched.size()) return false;
  for (auto item = array->items.begin(); Watched & key : watched) {
    key.revision = static_cast<std::uint64_t>(std::get<std::int64_t>(item++->value));
    key.field_expiry_ms = static_cast<WallMillis>(std::get<std::int64_t>(item++->value));
  }
  return true;
}

bool encode_resumed_read(BytesView encoded, std::span<const std::uint64_t> positions, Bytes& out) {
  auto request = decode_request(encoded);
  KV_CHECK(request, "a resumed read must be a valid request");
  std::vector<Bytes> ids(request->args.size() / 2);  // backs the views in request->args
  if (positions.size() != 2 * ids.size()) return false;
  request->flags = flag::kResumed;
  for (std::size_t i = 0; i < ids.size(); ++i) {
    ids[i] = StreamId{.ms = positions[2 * i], .sequence = positions[2 * i + 1]}.text();
    request->args[2 * i + 1] = ids[i];
  }
  encode(*request, out);
  return true;
}

Reply level_error(FeatureLevel needed) {
  return Reply::error(fmt::format(
      "ERR this command or option needs feature level {}. Upgrade all nodes, and then run "
      "`kvcluster upgrade finish`.",
      needed));
}

Bytes request_too_large(const Limits& limits) {
  return fmt::format(
      "ERR the request exceeded max-request-bytes ({}). Nothing was changed. Split the request or "
      "raise the limit.",
      limits.max_request_bytes);
}

}  // namespace kvcluster::kv
