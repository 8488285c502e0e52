#include "frontend/clients/rdb_transfers.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

namespace kvcluster::frontend {
namespace {

constexpr Duration kRdbTransferTimeout = std::chrono::seconds(60);  // Redis's repl-timeout
constexpr std::size_t kRdbDelimiterBytes = 40;

Bytes random_delimiter(NodeView& view) {
  Bytes delimiter;
  for (const char byte : view.random_bytes(kRdbDelimiterBytes / 2))
    delimiter += fmt::format("{:02x}", static_cast<unsigned char>(byte));
  return delimiter;
}

}  // namespace

void RdbTransfers::poll(Instant now) {
  for (auto next = transfers_.begin(); next != transfers_.end();) {
    ConnectedClient* const client = host_.find(next->first);
    const bool has_ended = client == nullptr || advance(*client, next->second, now);
    next = has_ended ? transfers_.erase(next) : std::next(next);
  }
}

Instant RdbTransfers::next_poll() const {
  for (const auto& [connection, transfer] : transfers_) {
    const ConnectedClient* const client = host_.find(connection);
    if (client == nullptr || client->connection.queue().output_bytes() > 0) continue;
    const node::Export& source = *client->connection.client().rdb.source;
    if (!source.chunk.empty() || source.result) return Instant{};
  }
  return Instant::max();
}

bool RdbTransfers::advance(ConnectedClient& client, Transfer& transfer, Instant now) {
  const ClientState& state = client.connection.client();
  node::Export& source = *state.rdb.source;
  ReplyQueue& queue = client.connection.queue();
  const bool has_failed = source.result && !*source.result;
  if (has_failed && transfer.delimiter.empty()) {
    const Error& error = source.result->error();
    finish(client, kv::Reply::error("ERR " + error.context, error.limit));
    return true;
  }
  // The format cannot carry an error. The client detects that the delimiter is missing.
  if (has_failed && source.result->error().code == ErrorCode::kDiskFull) {
    limit_hits_.add(state.hit(LimitKind::kDiskSpace,
                              "aborted an RDB transfer, because the disk is nearly full"));
  }
  if (has_failed || state.is_closing() || queue.is_output_closed() ||
      has_timed_out(client, transfer, now)) {
    host_.close(client);
    return true;
  }
  if (queue.output_bytes() > 0 || (source.chunk.empty() && !source.result)) return false;

  Bytes& out = queue.between_replies();
  if (transfer.delimiter.empty()) {
    transfer.delimiter = random_delimiter(view_);
    out += fmt::format("$EOF:{}\r\n", transfer.delimiter);
  }
  out += std::exchange(source.chunk, {});
  if (source.result) {
    out += transfer.delimiter;
    queue.discard_from(state.rdb.reply_id, kReplyNumberMask);
    finish(client, kv::Reply::ok());
    return true;
  }
  client.socket->schedule_flush();
  host_.after_progress(client);
  return false;
}

bool RdbTransfers::has_timed_out(const ConnectedClient& client, Transfer& transfer, Instant now) {
  const ReplyQueue& queue = client.connection.queue();
  const std::uint64_t written = queue.written_bytes();
  if (std::exchange(transfer.written_bytes, written) != written || queue.output_bytes() == 0 ||
      transfer.last_progress == Instant{}) {
    transfer.last_progress = now;
  }
  const Duration idle = view_.options().client_limits.idle_timeout;
  const Duration timeout =
      idle == Duration::zero() ? kRdbTransferTimeout : std::min(idle, kRdbTransferTimeout);
  if (now - transfer.last_progress < timeout) return false;
  limit_hits_.add(client.connection.client().hit(
      LimitKind::kBackups, "closed the client, which did not read its RDB transfer"));
  return true;
}

void RdbTransfers::finish(ConnectedClient& client, kv::Reply reply) {
  client.socket->schedule_flush();
  client.connection.close(CloseReason::kRdbTransferEnded);
  client.connection.complete({.id = client.connection.client().rdb.reply_id,
                              .outcome = replica::Completion::Outcome::kReplied,
                              .index = {},
                              .reply = std::move(reply)});
  host_.after_progress(client);
}

}  // namespace kvcluster::frontend
