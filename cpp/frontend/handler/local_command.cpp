#include "frontend/handler/local_command.hpp"

#include <fmt/format.h>

#include <vector>

#include "frontend/request/routing.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {

void submit_log_request(const CommandCall& call, const LogRequest& request) {
  if (const auto& error = call.submitter.loading_error()) return call.send_error(*error);
  if (const auto error = leader_error(call.view)) return call.send_error(*error);
  const auto info = kv::inspect_request(request.encoded);
  if (!info) return call.send_error("ERR " + info.error().context);
  call.submitter.begin_request().append(request.encoded);
  if (call.view.is_leader()) {
    call.submitter.submit(Mode::kWrite, {.pauses_input = true});
    return;
  }
  // The leader may reply before this node has applied the write. A read after the write completes
  // only once it has, so the read's silent queue entry holds back the write's reply.
  const std::uint64_t read_id = call.submitter.reserve({.is_silent = true, .pauses_input = true});
  call.submitter.submit(Mode::kWrite, {});
  kv::encode_applied_index(call.batch.begin());
  call.submitter.commit(read_id, Mode::kRead);
}

HandlerResult run_subcommand(std::span<const LocalSubcommand> table, const CommandCall& call,
                             Parts& parts) {
  for (const LocalSubcommand& row : table) {
    if (!equals_ignoring_case(call.args[1], row.name)) continue;
    const auto name = [&] { return fmt::format("{}|{}", kv::lower_case(call.args[0]), row.name); };
    if (!kv::matches_arity(row.arity, call.args.size())) return wrong_arity(name());
    if ((row.flags & kNoMulti) != 0 && call.client.transaction.active())
      return forbidden_in_transaction(name());
    return std::visit([&](auto run) -> HandlerResult { return run(call, parts); }, row.handler);
  }
  return unknown_subcommand(call.args, std::vector<kv::Subcommand>(table.begin(), table.end()));
}

}  // namespace kvcluster::frontend
