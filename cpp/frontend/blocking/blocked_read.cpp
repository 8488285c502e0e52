#include "frontend/blocking/blocked_read.hpp"

#include <span>
#include <utility>

#include "frontend/request/routing.hpp"

namespace kvcluster::frontend {

BlockedRead::BlockedRead(const Context& context, Args args, Bytes request,
                         const kv::RequestInfo& info, Mode mode)
    : BlockedCommand(context, mode, *info.block_ms, args, std::move(request)) {
  start(kv::awaited_keys(request_), mode, request_, redirect_slot(context.view, info.key));
}

auto BlockedRead::on_reply(State /*from*/, kv::Reply reply, Index /*index*/) -> Action {
  const auto* const array = std::get_if<kv::Array>(&reply.value);
  if (array == nullptr) return Finish{std::move(reply)};  // a map of entries, or an error
  std::vector<std::uint64_t> numbers;
  for (const kv::Reply& item : array->items) {
    if (const auto* const number = std::get_if<std::int64_t>(&item.value))
      numbers.push_back(static_cast<std::uint64_t>(*number));
  }
  if (numbers.empty() ||
      !kv::encode_resumed_read(request_, std::span(numbers).subspan(1), resumed_read_))
    return Finish{kv::Reply::error("ERR malformed internal reply")};
  empty_at_ = Index(numbers.front());
  return Park{};
}

auto BlockedRead::on_event(Event event) -> Action {
  switch (event) {
    case Event::kParked:
      if (const auto error = not_serving_error(context_.view))
        return Finish{kv::Reply::error(*error)};
      return read_locally();  // entries may have arrived since the read
    case Event::kWoken:
      return read_locally();
    case Event::kTimeout:
      break;
  }
  if (context_.client.is_closing()) return Cancel{};
  return Finish{kv::Reply::nil()};
}

auto BlockedRead::read_locally() const -> Action {
  const NodeView& view = context_.view;
  const kv::StateMachine* const state = view.state();
  if (state == nullptr || state->applied() < empty_at_) return Park{};
  const kv::ReadTime time{.expired_by = mode() == Mode::kLocalRead ? view.estimated_time() : 0};
  kv::Reply entries = state->try_read(resumed_read_, time, view.options().limits).value();
  if (is_nil(entries)) return Park{};
  return Finish{std::move(entries)};
}

}  // namespace kvcluster::frontend
