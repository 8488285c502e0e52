// KV.BACKUP: a client takes a backup of this node's state while it runs, part by part.
//
//   KV.BACKUP BEGIN [index]         a map: the backup's number, where it stands in the log, and
//   about
//                                   how long it is. It has entry `index` and all that this node
//                                   has.
//   KV.BACKUP READ backup offset    the bytes from there on, up to a part; none: it was the end
//   KV.BACKUP END backup            it is not needed any more
//   KV.BACKUP LOG index             committed entries from there on, for an archive: the index that
//                                   comes next, and bytes (replica/log_frames.hpp)
#include <fmt/format.h>

#include <optional>

#include "kv/error_line.hpp"
#include "replica/log_frames.hpp"
#include "session/client_errors.hpp"
#include "session/session.hpp"
#include "wire/decimal.hpp"

namespace kvcluster::session {
namespace {

using What = node::BackupRequest::What;

// Of the log at a time; a longer entry comes alone.
constexpr std::size_t kLogPart = std::size_t{1} << 20U;

std::optional<std::uint64_t> number_in(BytesView word) {
  const auto number = wire::parse_decimal(word);
  return number && *number >= 0 ? std::optional(static_cast<std::uint64_t>(*number)) : std::nullopt;
}

std::optional<node::BackupRequest> backup_request(std::span<const BytesView> args) {
  node::BackupRequest request;
  const auto number = args.size() > 2 ? number_in(args[2]) : 0;
  if (!number) return std::nullopt;
  if (equals_ignoring_case(args[1], "begin") && args.size() <= 3) {
    request.at_least = Index(*number);
    return request;
  }
  request.backup = *number;
  if (equals_ignoring_case(args[1], "end") && args.size() == 3) {
    request.what = What::kEnd;
    return request;
  }
  if (!equals_ignoring_case(args[1], "read") || args.size() != 4) return std::nullopt;
  const auto offset = number_in(args[3]);
  if (!offset) return std::nullopt;
  request.what = What::kRead;
  request.offset = *offset;
  return request;
}

}  // namespace

// With the history digest, where they reach up to what this node has applied.
void Session::tell_log(Index from) {
  const NodeView& view = context_.view;
  const kv::StateMachine& state = *view.state();
  Bytes frames;
  Index next = from;
  while (next <= state.applied() && frames.size() < kLogPart) {
    const auto entry = view.committed_entry(next);
    if (!entry) break;
    replica::encode_frame(*entry, frames);
    next = next.next();
  }
  if (next == from && from <= state.applied()) {
    return reply_error(kv::error_line("COMPACTED",
                                      {{"oldest", view.status().core.first_index.value()}},
                                      fmt::format("entry {} is not in this node's log any more: "
                                                  "take a backup, and go on from there",
                                                  from.value())));
  }
  if (next != from && next == state.applied().next()) {
    replica::encode_proof(state.applied(), state.history(), frames);
  }
  reply(kv::Reply::array(
      {kv::Reply::integer(static_cast<std::int64_t>(next.value())), kv::Reply::bulk(frames)}));
}

void Session::run_backup(Args args) {
  if (args.size() == 3 && equals_ignoring_case(args[1], "log")) {
    const auto from = number_in(args[2]);
    if (!from || *from == 0) return reply_error("ERR LOG takes an index, from 1 upwards");
    if (const auto error = not_serving_error(context_.view)) return reply_error(*error);
    return tell_log(Index(*from));
  }
  auto request = backup_request(args);
  if (!request) {
    return reply_error(
        "ERR syntax error; use KV.BACKUP BEGIN [index], READ backup offset, END backup, or "
        "LOG index");
  }
  if (const auto error = not_serving_error(context_.view)) return reply_error(*error);
  const std::uint64_t number = replies_.add_waiting({.version = client_.version});
  request->reply = (client_.id << kNumberBits) | (number & kNumberMask);
  context_.view.back_up(*request);
}

}  // namespace kvcluster::session
