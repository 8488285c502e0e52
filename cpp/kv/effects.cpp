#include "kv/effects.hpp"

#include <algorithm>
#include <span>

#include "kv/command_table.hpp"

namespace kvcluster::kv {
namespace {

Reply apply_effects(const Writing& writing, const Request& request) {
  for (const BytesView write : std::span(request.args).subspan(1)) {
    static_cast<void>(run_request(Writing(writing), decode_request(write).value()));
  }
  return decode_reply(request.args[0]).value();
}

bool is_effect(BytesView encoded) {
  if (peek_operation(encoded) == Operation::kEffects) return false;
  const auto request = decode_request(encoded);
  return request && is_write(request->operation) && !find_operation(request->operation)->runs_lua;
}

bool effects_fit(const Request& request) {
  return decode_reply(request.args[0]).has_value() &&
         std::ranges::all_of(std::span(request.args).subspan(1), is_effect);
}

constexpr OperationSpec kEffectsOperations[] = {
    {.number = Operation::kEffects,
     .write = apply_effects,
     .args = {1, kAnyCount, KeyPositions::kNone},
     .fits = effects_fit},
};

}  // namespace

constinit const CommandFamily kEffectsCommands = {{}, kEffectsOperations};

void Effects::add(const Request& write, Meter& meter) {
  // Checked first: a script can pass one long string as thousands of arguments.
  std::size_t bytes = 0;
  for (const BytesView argument : write.args) bytes += 1 + argument.size();
  meter.check_logged_size(writes_.size() + bytes);
  meter.retain(sizeof(std::size_t) + bytes);
  kv::encode(write, writes_);
  ends_.push_back(writes_.size());
}

void Effects::encode(const Reply& reply, BytesView user, Bytes& out) const {
  Bytes encoded_reply;
  kv::encode(reply, encoded_reply);
  Request request{.operation = Operation::kEffects, .args = {encoded_reply}, .user = user};
  for (std::size_t begin = 0; const std::size_t end : ends_) {
    request.args.push_back(BytesView(writes_).substr(begin, end - begin));
    begin = end;
  }
  kv::encode(request, out);
}

}  // namespace kvcluster::kv
