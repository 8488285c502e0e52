#include "frontend/client_pause.hpp"

#include <algorithm>
#include <chrono>

#include "frontend/routing.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

// An invalid command is not a write, so it is rejected without delay.
bool counts_as_write(const CommandCall& call, Listeners& listeners) {
  if (equals_ignoring_case(call.args[0], "exec") || is_exec_in_session(call.args)) {
    return std::ranges::any_of(call.client.transaction.encoded_commands(), [](BytesView queued) {
      const auto info = kv::inspect_request(queued);
      return !info || info->is_write;
    });
  }
  const kv::Command* const command = kv::find_data_command(call.args[0]);
  if (command == nullptr || !command->accepts_arity(call.args.size())) return false;
  // Redis also pauses PFCOUNT.
  if (command->has(kv::Command::kWrite) || command->name == "pfcount") return true;
  // The script cache does not count as data.
  if (command->has(kv::Command::kReadonly) || command->name == "script") return false;
  Bytes encoded;
  const auto info = kv::encode_request(call.args, call.options.limits, encoded,
                                       caller_of(call.view, listeners, call.client));
  return info && info->is_write;
}

}  // namespace

bool delay_if_paused(const CommandCall& call, ClientRegistry& registry, Listeners& listeners) {
  constexpr auto kPollInterval = std::chrono::milliseconds(20);  // for CLIENT UNPAUSE
  const ClientPause pause = *registry.pause();
  const Instant now = call.view.now();
  if (now >= pause.until) {
    registry.end_pause();
    return false;
  }
  if (!pause.all && !counts_as_write(call, listeners)) return false;
  call.client.paused_until = std::min(pause.until, now + kPollInterval);
  return true;
}

}  // namespace kvcluster::frontend
