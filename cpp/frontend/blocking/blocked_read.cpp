#include "frontend/blocking/blocked_read.hpp"

#include <utility>

#include "base/codec.hpp"
#include "frontend/request/routing.hpp"

namespace kvcluster::frontend {

BlockedRead::BlockedRead(const Context& context, Args args, Bytes request,
                         const kv::RequestInfo& info, Mode mode)
    : BlockedCommand(context, mode, *info.block_ms, args, std::move(request)) {
  if (const StreamHooks* const stream = context.submitter.stream()) positions_ = stream->resolved();
  if (!resume()) positions_.clear();
  start(kv::awaited_keys(request_), mode, positions_.empty() ? request_ : resumed_read_,
        redirect_slot(context.view, info.key));
}

bool BlockedRead::resume() {
  std::vector<std::uint64_t> numbers;
  for (Decoder in(positions_); in.remaining() > 0;) numbers.push_back(in.varint());
  return !numbers.empty() && kv::encode_resumed_read(request_, numbers, resumed_read_);
}

auto BlockedRead::on_reply(State /*from*/, kv::Reply reply, Index /*index*/) -> Action {
  if (!positions_.empty() && is_nil(reply)) return Park{};
  const auto* const array = std::get_if<kv::Array>(&reply.value);
  if (array == nullptr) return Finish{std::move(reply)};  // a map of entries, or an error
  for (const kv::Reply& item : array->items) {
    const auto* const number = std::get_if<std::int64_t>(&item.value);
    if (number == nullptr) continue;
    if (&item == array->items.data()) {
      empty_at_ = Index(static_cast<std::uint64_t>(*number));
    } else {
      Encoder(positions_).varint(static_cast<std::uint64_t>(*number));
    }
  }
  if (!resume()) return Finish{kv::Reply::error("ERR malformed internal reply")};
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
