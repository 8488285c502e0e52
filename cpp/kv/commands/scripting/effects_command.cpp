// Replays the writes that a script made on the leader (kv/state/script_effects.hpp).
#include <algorithm>
#include <span>

#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

Reply replay_effects(const WriteContext& context, const Request& request) {
  WriteContext replay = context;
  replay.needs_reply = false;
  for (const BytesView write : std::span(request.args).subspan(1)) {
    static_cast<void>(call_handler(WriteContext(replay), decode_request(write).value()));
  }
  return decode_reply(request.args[0]).value();
}

bool is_effect(BytesView encoded) {
  const auto operation = peek_operation(encoded);
  if (!operation || *operation == Operation::kEffects || is_import_write(*operation)) return false;
  const auto request = decode_request(encoded);
  return request && is_write(request->operation) && !find_operation(request->operation)->runs_lua;
}

bool is_valid_effects(const Request& request) {
  return decode_reply(request.args[0]).has_value() &&
         std::ranges::all_of(std::span(request.args).subspan(1), is_effect);
}

}  // namespace

constexpr CommandFamily kEffectsCommands = {
    {{.code = Operation::kEffects,
      .write = replay_effects,
      .args = {1, kAnyCount, KeyPositions::kNone},
      .validate = is_valid_effects,
      .writes_user_data = false}},
};

}  // namespace kvcluster::kv
