// KV.BACKUP: streams an online backup of this node's state.
//
//   BEGIN [index]        returns the id, log position, approximate size and settings of a backup
//                        that includes entry `index` and everything that this node has applied
//   READ backup offset   returns the next chunk, which is empty at the end
//   END backup           releases the backup
//   LOG index            returns the next index and committed entries
//   (replica/apply/log_frames.hpp) STORED               records on all nodes that a backup has
//   reached its storage ARCHIVED [GAP]       records that the archiver is current, and with GAP
//   that it missed entries
#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string>
#include <vector>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/admin/eviction_arguments.hpp"
#include "frontend/reply/client_errors.hpp"
#include "frontend/reports/setting_checks.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/error_line.hpp"
#include "kv/state/cluster_settings.hpp"
#include "replica/apply/log_frames.hpp"

namespace kvcluster::frontend {
namespace {

using BackupAction = node::BackupRequest::Kind;

// Soft limit on the size of a LOG reply. A reply can exceed it by one log entry.
constexpr std::size_t kLogChunkBytes = std::size_t{1} << 20U;

std::optional<std::uint64_t> parse_non_negative(BytesView arg) {
  const auto number = parse_integer(arg);
  return number && *number >= 0 ? std::optional(static_cast<std::uint64_t>(*number)) : std::nullopt;
}

std::optional<node::BackupRequest> parse_backup_request(std::span<const BytesView> args) {
  node::BackupRequest request;
  const auto number = args.size() > 2 ? parse_non_negative(args[2]) : 0;
  if (!number) return std::nullopt;
  if (equals_ignoring_case(args[1], "begin") && args.size() <= 3) {
    request.min_index = Index(*number);
    return request;
  }
  request.backup = *number;
  if (equals_ignoring_case(args[1], "end") && args.size() == 3) {
    request.kind = BackupAction::kEnd;
    return request;
  }
  if (!equals_ignoring_case(args[1], "read") || args.size() != 4) return std::nullopt;
  const auto offset = parse_non_negative(args[3]);
  if (!offset) return std::nullopt;
  request.kind = BackupAction::kRead;
  request.offset = *offset;
  return request;
}

// Replies with the entries starting at `from` that are applied and durable on this node. The
// history checksum is known only at the applied index. If the reply cannot reach that index, the
// connection keeps the checksum for a later reply.
void send_log(const CommandCall& call, Index from) {
  const NodeView& view = call.view;
  const kv::StateMachine& state = *view.state();
  const Index last = std::min(state.applied(), view.status().core.durable_index);
  auto& [proof_index, proof] = call.client.log_proof;
  if (proof_index < from || last == state.applied()) {
    proof_index = state.applied();
    proof = state.digests().history;
  }
  Bytes frames;
  Index next = from;
  for (; next <= last && frames.size() < kLogChunkBytes; next = next.next()) {
    const auto entry = view.committed_entry(next);
    if (!entry) break;
    replica::encode_frame(*entry, frames);
    if (next == proof_index) replica::encode_proof(proof_index, proof, frames);
  }
  if (next == from && from <= last) {
    return call.send_error(
        kv::error_line("COMPACTED", {{"oldest", view.status().core.first_index.value()}},
                       fmt::format("entry {} has been compacted from this node's log. Take a new "
                                   "backup and resume from its index.",
                                   from.value())));
  }
  call.send(kv::Reply::array(
      {kv::Reply::integer(static_cast<std::int64_t>(next.value())), kv::Reply::bulk(frames)}));
}

// Stores the current time in the given cluster settings.
void record_time(const CommandCall& call, std::initializer_list<BytesView> names) {
  const std::string seconds = std::to_string(call.view.wall() / 1000);
  std::vector<BytesView> pairs;
  for (const BytesView name : names) pairs.insert(pairs.end(), {name, seconds});
  submit_log_request(call, {kv::encode_settings(pairs).value()});
}

constexpr kv::Subcommand kBackupSubcommands[] = {
    {"archived", "[GAP]", "Record that the archiver is current, or has missed entries."},
    {"begin", "[<index>]", "Start a backup that includes the entry <index>."},
    {"end", "<backup>", "Release a backup."},
    {"log", "<index>", "Return committed log entries, starting at <index>."},
    {"read", "<backup> <offset>", "Return a chunk of a backup."},
    {"stored", "", "Set the time of the last stored backup to now."},
};

void run_backup(const CommandCall& call, Parts& parts) {
  if (call.args.size() == 2 && equals_ignoring_case(call.args[1], "stored"))
    return record_time(call, {kv::kLastBackupSetting});
  if (equals_ignoring_case(call.args[1], "archived")) {
    if (call.args.size() == 2) return record_time(call, {kv::kLastArchiveSetting});
    if (call.args.size() == 3 && equals_ignoring_case(call.args[2], "gap"))
      return record_time(call, {kv::kLastArchiveSetting, kv::kArchiveGapSetting});
  }
  if (call.args.size() == 3 && equals_ignoring_case(call.args[1], "log")) {
    const auto from = parse_non_negative(call.args[2]);
    if (!from || *from == 0) return call.send_error("ERR LOG index must be a positive integer");
    if (const auto error = not_serving_error(call.view)) return call.send_error(*error);
    return send_log(call, Index(*from));
  }
  auto request = parse_backup_request(call.args);
  if (!request) {
    return call.send_error(
        "ERR syntax error; use KV.BACKUP BEGIN [index], READ backup offset, END backup, "
        "LOG index, STORED, or ARCHIVED [GAP]");
  }
  if (const auto error = not_serving_error(call.view)) return call.send_error(*error);
  request->reply_id = call.submitter.reserve({.version = call.client.version});
  if (request->kind == BackupAction::kBegin) {
    call.submitter.transform(request->reply_id, [&parts](kv::Reply reply) {
      const Bytes text = settings_for_backup(parts.view.options(), peer_settings(parts));
      if (auto* const fields = std::get_if<kv::Map>(&reply.value))
        fields->items.emplace_back(kv::Reply::bulk("settings"), kv::Reply::bulk(text));
      return reply;
    });
  }
  call.view.back_up(*request);
}

}  // namespace

constexpr LocalFamily kBackupCommands = {
    kv::with_subcommands<kBackupSubcommands, LocalCommand>(
        {"kv.backup", "ARCHIVED|BEGIN|END|LOG|READ|STORED [index|backup [offset]]", kAdmin,
         "kvcluster", "Streams a consistent backup in chunks, or the log entries that follow it.",
         handler<run_backup>}),
};

}  // namespace kvcluster::frontend
