#include "frontend/blocking/blocked_write.hpp"

#include <algorithm>
#include <utility>

#include "frontend/request/routing.hpp"

namespace kvcluster::frontend {

BlockedWrite::BlockedWrite(const Context& context, Args args, Bytes request,
                           const kv::RequestInfo& info)
    : BlockedCommand(context, Mode::kWrite, *info.block_ms, args, std::move(request), info.is_pop) {
  kv::encode_probe(request_, probe_);
  std::vector<kv::AwaitedKey> keys = kv::awaited_keys(request_);
  const std::uint16_t slot = redirect_slot(context.view, info.key);
  if (can_skip_probe(keys)) {
    start(std::move(keys), Mode::kWrite, request_, slot);
  } else {
    start(std::move(keys), Mode::kRead, probe_, slot);
  }
}

bool BlockedWrite::can_skip_probe(const std::vector<kv::AwaitedKey>& keys) const {
  // XREADGROUP creates its consumer and resets the idle time even if it has to wait.
  if (keys.front().type == kv::RecordType::kStream) return true;
  if (is_held() || (is_pop_ && context_.pops.is_stopping())) return false;
  // A probe waits for a cold key without blocking the event loop.
  const auto is_in_memory = [state = context_.view.state()](const kv::AwaitedKey& key) {
    return state != nullptr && state->keyspace().request(key.database, key.key);
  };
  if (!std::ranges::all_of(keys, is_in_memory)) return false;
  const auto has_spare_element = [&view = context_.view,
                                  &waits = context_.key_waits](const kv::AwaitedKey& key) {
    const std::uint64_t available = available_elements(view.state(), key);
    return available > 0 &&
           available >
               waits.queue_length(key) + waits.turns().reserve(key, view.options().id, view.now());
  };
  return std::ranges::any_of(keys, has_spare_element) && is_ready_locally();
}

// A failed probe counts as ready, so that the write reports the error.
bool BlockedWrite::is_ready_locally() const {
  const kv::StateMachine* const state = context_.view.state();
  if (state == nullptr) return false;
  const auto probe = kv::ProbeResult::from_reply(state->read(probe_));
  return !probe || probe->is_ready();
}

auto BlockedWrite::on_reply(State from, kv::Reply reply, Index index) -> Action {
  if (from != State::kWriting) {
    const auto probe = kv::ProbeResult::from_reply(reply);
    if (!probe) return Finish{std::move(reply)};
    if (!probe->is_ready()) empty_at_ = probe->index;
    return Park{};
  }
  if (is_nil(reply)) {
    empty_at_ = index;  // another client was faster
    return Park{};
  }
  if (is_pop_ && index != Index{} && std::holds_alternative<kv::Array>(reply.value))
    context_.pops.on_popped(id_, index);
  return Finish{std::move(reply)};
}

auto BlockedWrite::on_event(Event event) -> Action {
  switch (event) {
    case Event::kParked:
      // Data may have arrived since the request. KeyWaits offers it to the first client in line.
      if (is_ready_locally()) context_.key_waits.mark_ready(context_.client.id);
      return Park{};
    case Event::kWoken:
      return is_held() ? Park{} : propose_if_ready();
    case Event::kTimeout:
      break;
  }
  if (is_held() && !empty_at_) context_.client.close(CloseReason::kHangUp);
  if (context_.client.is_closing()) return Cancel{};
  // A nil reply requires that the keys were observed empty at some point during the wait.
  return empty_at_ ? Finish{kv::Reply::nil()} : propose();
}

auto BlockedWrite::propose_if_ready() -> Action {
  const NodeView& view = context_.view;
  const kv::StateMachine* const state = view.state();
  if (state == nullptr || state->applied() < empty_at_.value_or(Index{})) return Park{};
  if (is_pop_ && context_.pops.is_stopping()) {
    context_.client.close(CloseReason::kNodeStopping);
    return Cancel{};  // the client repeats the command on another node
  }
  const auto probe =
      kv::ProbeResult::from_reply(state->try_read(probe_, {}, view.options().limits).value());
  if (!probe || probe->is_ready()) return propose();
  if (!probe->ready_at) return Park{};
  // XREADGROUP with CLAIM waits for an entry to become idle, which changes no key.
  const WallMillis now = view.estimated_time();
  if (*probe->ready_at <= now) return propose();
  return Park{static_cast<std::int64_t>(*probe->ready_at - now)};
}

auto BlockedWrite::propose() -> Action {
  ++context_.stats.counters.writes;
  return Submit{request_};
}

}  // namespace kvcluster::frontend
