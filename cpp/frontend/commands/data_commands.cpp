#include "frontend/commands/data_commands.hpp"

#include <utility>

#include "base/codec.hpp"
#include "frontend/acl/authorization.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/routing.hpp"
#include "frontend/watch/tracking.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

// Saving a request for resubmit_data_command() doubles its memory, so larger ones are not saved.
constexpr std::size_t kMaxSavedRequestBytes = std::size_t{64} << 10U;

Mode mode_of(const ClientState& client, const kv::RequestInfo& info) {
  if (info.is_write) return Mode::kWrite;
  // Reads after WATCH must be linearizable. EXEC only checks that the key has not changed since
  // WATCH, so it would not notice that the client had read an older value.
  const bool allows_stale = client.readonly && client.transaction.watched().empty();
  return info.is_node_local || allows_stale ? Mode::kLocalRead : Mode::kRead;
}

// The filter captures the permissions, because AUTH may switch the user before the reply arrives.
void filter_key_listing(const CommandCall& call, std::uint64_t id) {
  if (call.client.permissions == nullptr) return;
  if (!equals_ignoring_case(call.args[0], "keys") && !equals_ignoring_case(call.args[0], "scan"))
    return;
  call.replies.transform(
      id, [&view = call.view, permissions = call.client.permissions](kv::Reply reply) {
        return filter_keys(view, *permissions, std::move(reply));
      });
}

}  // namespace

void submit_data_command(const CommandCall& call, Blocker& blocker, Listeners& listeners) {
  const Args args = call.args;
  if (!accepts_commands(call.view.phase()) && kv::is_data_command(args[0])) {
    return call.replies.send_error(*not_serving_error(call.view));
  }
  // After LOADING, reads fail too, so that the pipeline ends even if the client keeps sending.
  if (const auto& error = call.replies.loading_error(); error && kv::is_data_command(args[0]))
    return call.replies.send_error(*error);
  Bytes& buffer = call.replies.begin_request();
  const std::size_t begin = buffer.size();
  const auto info = kv::encode_blocking_request(args, call.options.limits, buffer,
                                                caller_of(call.view, listeners, call.client));
  if (!info) {
    call.replies.batch().abandon();
    call.client.closing = looks_like_http(args[0]);
    if (info.error().code == ErrorCode::kInvalidArgument) call.replies.recorder().mark_executed();
    return call.replies.send_error(info.error().context);
  }
  const Mode mode = mode_of(call.client, *info);
  const std::uint16_t slot = redirect_slot(call.view, info->key);
  if (const auto error = mode == Mode::kLocalRead ? std::nullopt : leader_error(call.view, slot)) {
    call.replies.batch().abandon();
    return call.replies.send_error(*error);
  }
  if (call.client.tracking_enabled) track_reads(call, *info, listeners);
  if (info->block_ms) {
    Bytes request = buffer.substr(begin);
    call.replies.batch().abandon();
    return blocker.start(args, std::move(request), *info, mode);
  }
  std::size_t saved_bytes = 0;
  for (const BytesView arg : args) saved_bytes += 1 + arg.size();
  if (saved_bytes > kMaxSavedRequestBytes) saved_bytes = 0;
  const std::uint64_t id = call.replies.submit(
      mode, {.kind = info->publishes ? ReplyKind::kPublish : ReplyKind::kPlain,
             .hash_slot = slot,
             .database = call.client.database,
             .has_short_reply = info->has_short_reply,
             .is_script = info->is_scripting,
             .receivers = info->publishes ? count_receivers(call, args.last(3), listeners) : 0,
             .request_bytes = saved_bytes});
  filter_key_listing(call, id);
  if (saved_bytes == 0) return;
  append_at_most(call.replies.queue().saved_command(id, kReplyNumberMask),
                 saved_bytes + args.size() * kMaxVarintBytes, [args](auto encoder) {
                   for (const BytesView arg : args) encoder.bytes(arg);
                 });
}

std::vector<BytesView> decode_saved_command(BytesView saved) {
  std::vector<BytesView> args;
  for (Decoder in(saved); in.remaining() > 0;) args.push_back(in.bytes());
  return args;
}

std::optional<std::string> resubmit_data_command(const CommandCall& call, std::uint64_t id,
                                                 AccessLog& access_log, Listeners& listeners) {
  const kv::Command& command = *kv::find_data_command(call.args[0]);
  if (auto error = permission_error(call, command, /*in_transaction=*/false, access_log))
    return error;
  const ReplyQueue::PendingReply& waiting = *call.replies.queue().find(id, kReplyNumberMask);
  kv::Caller caller = caller_of(call.view, listeners, call.client);
  caller.database = waiting.database;
  caller.tracks_reads = call.client.tracking_enabled;  // CLIENT CACHING has expired by now
  replica::RequestBatch& batch = call.replies.batch();
  const auto info = kv::encode_blocking_request(call.args, call.options.limits,
                                                call.replies.begin_request(), caller);
  if (!info) {
    batch.abandon();
    return info.error().context;
  }
  if (waiting.is_linearizable) {
    batch.commit(id, call.client.id, info->is_write ? Mode::kWrite : Mode::kRead);
  } else {
    batch.commit(id, call.client.id, Mode::kLocalRead, call.client.min_index);
  }
  filter_key_listing(call, id);
  return std::nullopt;
}

void submit_log_request(const CommandCall& call, const LogRequest& request) {
  if (const auto& error = call.replies.loading_error()) return call.replies.send_error(*error);
  if (const auto error = leader_error(call.view)) return call.replies.send_error(*error);
  const auto info = kv::inspect_request(request.encoded);
  if (!info) return call.replies.send_error("ERR " + info.error().context);
  replica::RequestBatch& batch = call.replies.batch();
  call.replies.begin_request().append(request.encoded);
  if (call.view.is_leader()) {
    call.replies.submit(Mode::kWrite, {.pauses_input = true});
    return;
  }
  // The leader may reply before this node has applied the write. A read after the write completes
  // only once it has, so the read's silent queue entry holds back the write's reply.
  const std::uint64_t read_id = call.replies.reserve({.is_silent = true, .pauses_input = true});
  call.replies.submit(Mode::kWrite, {});
  kv::encode_applied_index(batch.begin());
  batch.commit(read_id, call.client.id, Mode::kRead);
}

}  // namespace kvcluster::frontend
