// CLIENT PAUSE: a command that must wait stays in the input, and is parsed again now and then.
#include <algorithm>
#include <chrono>

#include "kv/command_table.hpp"
#include "session/session.hpp"

namespace kvcluster::session {

bool Session::waits_for_pause(Args args) {
  constexpr auto kLookAgain = std::chrono::milliseconds(20);  // for CLIENT UNPAUSE
  const ClientPause pause = *context_.pause;
  const Instant now = context_.view.now();
  if (now >= pause.until) {
    context_.pause.reset();
    return false;
  }
  if (!pause.all && !counts_as_write(args)) return false;
  client_.held_until = std::min(pause.until, now + kLookAgain);
  return true;
}

// What would be refused anyway is refused at once.
bool Session::counts_as_write(Args args) const {
  const bool in_session = args.size() == 4 && equals_ignoring_case(args[0], "kv.once");
  if (equals_ignoring_case(args[in_session ? 3 : 0], "exec")) {
    return std::ranges::any_of(transaction_.encoded_commands(), [](BytesView queued) {
      const auto info = kv::inspect_request(queued);
      return !info || info->is_write;
    });
  }
  const kv::Command* const command = kv::find_data_command(args[0]);
  if (command == nullptr || !command->takes(args.size())) return false;
  // Redis's documentation names it among those that wait.
  if (command->has(kv::Command::kWrite) || command->name == "pfcount") return true;
  // The scripts that are known are no data.
  if (command->has(kv::Command::kReadonly) || command->name == "script") return false;
  Bytes encoded;
  const auto info = kv::encode_request(args, context_.options.limits, encoded, asker());
  return info && info->is_write;
}

}  // namespace kvcluster::session
