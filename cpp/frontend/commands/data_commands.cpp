#include "frontend/commands/data_commands.hpp"

#include <fmt/format.h>

#include <utility>

#include "frontend/blocking/blocked_read.hpp"
#include "frontend/blocking/blocked_write.hpp"
#include "frontend/commands/authorization.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/commands/tracking.hpp"
#include "frontend/commands/transaction_commands.hpp"
#include "frontend/request/routing.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

Mode mode_of(const ClientState& client, const kv::RequestInfo& info) {
  if (info.is_write) return Mode::kWrite;
  // Reads after WATCH must be linearizable. EXEC only checks that the key has not changed since
  // WATCH, so it would not notice that the client had read an older value.
  const bool allows_stale = client.readonly && client.transaction.watched().empty();
  return info.is_node_local || allows_stale ? Mode::kLocalRead : Mode::kRead;
}

// Some cluster clients send READONLY to every node, because a primary ignores it. Unless a write
// tells them that their primary has become a follower, they keep reading stale values from it.
bool mistakes_follower_for_primary(const CommandCall& call, const kv::RequestInfo& info) {
  return call.client.readonly && call.options.cluster_enabled && info.is_write &&
         !info.key.empty() && !call.view.is_leader() && !call.view.leader_client_address().empty();
}

// The filter uses the permissions at the time of the reply, which include every grant that preceded
// the command. If the connection has logged in again by then, it uses those at admission.
void filter_key_listing(const CommandCall& call, std::uint64_t id) {
  if (call.client.permissions == nullptr) return;
  if (!equals_ignoring_case(call.args[0], "keys") && !equals_ignoring_case(call.args[0], "scan"))
    return;
  call.submitter.transform(
      id, [&view = call.view, &client = call.client, login = call.client.first_reply,
           admitted = call.client.permissions](kv::Reply reply) {
        const auto& permissions = client.first_reply == login ? client.permissions : admitted;
        if (permissions == nullptr) return reply;
        return filter_keys(view, *permissions, std::move(reply));
      });
}

}  // namespace

void reject_for_level(const CommandCall& call, const kv::RequestInfo& info) {
  if (call.catch_up.start()) return;
  reject(call, call.catch_up.failed() ? call.catch_up.error() : kv::level_error(info.level));
}

void submit_data_command(const CommandCall& call, Blocker& blocker, Listeners& listeners) {
  const Args args = call.args;
  if (!accepts_commands(call.view.phase()) && kv::is_data_command(args[0])) {
    return call.send_error(*not_serving_error(call.view));
  }
  // After LOADING, reads fail too, so that the pipeline ends even if the client keeps sending.
  if (const auto& error = call.submitter.loading_error(); error && kv::is_data_command(args[0]))
    return call.send_error(*error);
  Bytes& buffer = call.submitter.begin_request();
  const std::size_t begin = buffer.size();
  auto info = kv::encode_blocking_request(args, call.options.limits, buffer,
                                          caller_of(call.view, listeners, call.client));
  if (!info) {
    call.batch.cancel();
    close_if_http(call);
    if (info.error().code == ErrorCode::kInvalidArgument) call.recorder.mark_executed();
    return call.send(kv::Reply::error(info.error()));
  }
  const Mode mode = mode_of(call.client, *info);
  const std::uint16_t slot = redirect_slot(call.view, info->key);
  if (const auto error = mode == Mode::kLocalRead ? std::nullopt : leader_error(call.view)) {
    call.batch.cancel();
    return call.send_error(*error);
  }
  if (lacks_level(call.view, *info)) {
    call.batch.cancel();
    return reject_for_level(call, *info);
  }
  if (mistakes_follower_for_primary(call, *info)) {
    call.batch.cancel();
    return call.send_error(fmt::format("MOVED {} {}", slot, call.view.leader_client_address()));
  }
  if (call.client.tracking_enabled) {
    track_reads(call, *info, listeners);
    track_replay(call, BytesView(buffer).substr(begin), listeners.watches);
  }
  StreamHooks* const stream = call.submitter.stream();
  if (info->block_ms && (stream == nullptr || stream->may_block(info->is_write))) {
    if (stream != nullptr) info->block_ms = stream->remaining_ms(*info->block_ms);
    Bytes request = buffer.substr(begin);
    call.batch.cancel();
    if (info->is_write) return blocker.start<BlockedWrite>(args, std::move(request), *info);
    return blocker.start<BlockedRead>(args, std::move(request), *info, mode);
  }
  const std::uint64_t id = call.submitter.submit(
      mode, {.kind = info->publishes ? ReplyKind::kPublish : ReplyKind::kPlain,
             .hash_slot = slot,
             .has_short_reply = info->has_short_reply,
             .is_script = info->is_scripting,
             .receivers = info->publishes ? count_receivers(call, args.last(3), listeners) : 0});
  filter_key_listing(call, id);
}

}  // namespace kvcluster::frontend
