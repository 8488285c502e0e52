// Commands that block. The client waits on this node, leader or not, and nothing of the wait is in
// the log.
//
// A wait begins with a linearizable read that finds nothing. Once this node has applied the index
// of that read, whatever its own state has is newer. XREAD is then answered from this state. A pop
// is proposed, and may still get nothing, since other nodes have waiters too: it then keeps its
// place.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "session/client_errors.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

using Mode = replica::RequestBatch::Mode;
using Step = BlockedCommand::Step;

// Beyond, a time to wait is as good as none.
constexpr std::int64_t kLongestWaitMs = std::int64_t{10} * 365 * 24 * 3'600'000;

// Empty unless it is an array.
std::vector<std::uint64_t> integers_of(const kv::Reply& reply) {
  std::vector<std::uint64_t> integers;
  const auto* const array = std::get_if<kv::Array>(&reply.value);
  if (array == nullptr) return integers;
  for (const kv::Reply& item : array->items) {
    const auto* integer = std::get_if<std::int64_t>(&item.value);
    integers.push_back(integer == nullptr ? 0 : static_cast<std::uint64_t>(*integer));
  }
  return integers;
}

bool is_nil(const kv::Reply& reply) { return std::holds_alternative<kv::Nil>(reply.value); }

// With an error, such as that another of its keys has the wrong type, the write has an answer too.
bool is_worth_writing(const kv::Reply& probed) {
  const std::vector<std::uint64_t> found = integers_of(probed);
  return found.empty() || found.back() != 0;
}

// Takes in what the read found. False: a peer made it up.
bool take_positions(std::span<const std::uint64_t> found, BlockedCommand& command) {
  if (found.size() < 2) return false;
  if (!command.is_write || found.back() == 0) command.empty_at = Index(found.front());
  return command.is_write ||
         kv::encode_resumed_read(command.request, found.subspan(1), command.local_read);
}

}  // namespace

void Session::block(Args args, Bytes request, const kv::RequestInfo& info, Mode mode) {
  std::vector<kv::AwaitedKey> keys = kv::awaited_keys(request);
  BlockedCommand command{.words = {args.begin(), args.end()},
                         .request = std::move(request),
                         .is_write = info.is_write,
                         .is_local = mode == Mode::kLocalRead,
                         .asked_at = client_.last_used};
  if (info.is_write) {
    kv::encode_probe(command.request, command.local_read);
    const kv::StateMachine* const state = context_.view.state();
    const bool has_spare = std::ranges::any_of(keys, [&](const kv::AwaitedKey& key) {
      const bool is_stream = key.type == kv::RecordType::kStream;
      return supply_of(state, key) > (is_stream ? 0 : context_.key_waits.line_length(key));
    });
    if (has_spare && is_worth_writing(state->read(command.local_read)))
      command.step = Step::kWriting;
  }
  const bool bounded = *info.block_ms > 0 && *info.block_ms < kLongestWaitMs;
  command.deadline =
      bounded ? context_.view.now() + std::chrono::milliseconds(*info.block_ms) : Instant::max();
  context_.key_waits.add(client_.id, std::move(keys), command.deadline);
  const bool probes = info.is_write && command.step == Step::kReading;
  context_.batch.begin().append(probes ? command.local_read : command.request);
  command.id = commit(probes ? Mode::kRead : mode, {.kind = ReplyKind::kBlocking,
                                                    .hash_slot = slot_of(info.key),
                                                    .returns_pop = info.returns_pop,
                                                    .values = info.values});
  blocked_ = std::move(command);
}

void Session::complete_blocked(const kv::Reply& answer, Index index) {
  BlockedCommand& command = *blocked_;
  command.took += context_.replies_at - command.asked_at;
  // Its claim to an element has ended, one way or another.
  if (std::exchange(command.has_claim, false) || command.step == Step::kWriting)
    context_.key_waits.review(client_.id, index);
  if (std::exchange(command.step, Step::kParked) == Step::kWriting) {
    if (!is_nil(answer)) return answer_blocked(answer);
    command.empty_at = index;
  } else if (!std::holds_alternative<kv::Array>(answer.value)) {
    return answer_blocked(answer);  // messages, or an error
  } else if (!take_positions(integers_of(answer), command)) {
    return answer_blocked(kv::Reply::error("ERR a reply was malformed"));
  }
  if (command.ending) return unblock(kv::Reply(*command.ending));
  if (command.deadline <= context_.view.now()) return unblock(kv::Reply::nil());
  // Something may have come between the read and now.
  const kv::StateMachine* const state = context_.view.state();
  if (!command.is_write) {
    retry_blocked(false);
  } else if (state != nullptr && is_worth_writing(state->read(command.local_read))) {
    context_.key_waits.review(client_.id);
  }
}

bool Session::retry_blocked(bool may_take) {
  if (!blocked_) return false;
  if (blocked_->step != Step::kParked) {
    if (may_take) blocked_->has_claim = blocked_->is_write;
    return blocked_->has_claim;
  }
  if (const auto error = not_serving_error(context_.view)) {
    answer_blocked(kv::Reply::error(*error));
    return false;
  }
  const kv::StateMachine* const state = context_.view.state();
  if (state == nullptr || state->applied() < blocked_->empty_at.value_or(Index{})) return false;
  if (blocked_->is_write && !may_take) return false;
  const kv::Reply found = state->read(blocked_->local_read, context_.view.wall());
  if (!blocked_->is_write) {
    if (!is_nil(found)) answer_blocked(found);
    return false;
  }
  if (is_worth_writing(found)) propose_blocked();
  return blocked_->step == Step::kWriting;
}

void Session::propose_blocked() {
  blocked_->step = Step::kWriting;
  blocked_->asked_at = context_.view.now();
  ++context_.counters.writes;
  context_.batch.begin().append(blocked_->request);
  context_.batch.commit(blocked_->id, client_.id, Mode::kWrite, Index{});
}

void Session::unblock(const kv::Reply& answer) {
  if (!blocked_) return;
  if (!blocked_->ending || !blocked_->ending->is_error()) blocked_->ending = answer;
  if (blocked_->step != Step::kParked) return;
  // Nil says that there was nothing at some moment of the wait, and none such is known yet.
  if (is_nil(answer) && !blocked_->empty_at && !client_.closing) return propose_blocked();
  answer_blocked(answer);
}

void Session::answer_blocked(const kv::Reply& answer) {
  context_.key_waits.remove(client_.id);
  const std::uint64_t id = blocked_->id;
  ReplyQueue::Waiting waiting = *replies_.find(id, kNumberMask);
  waiting.since = context_.replies_at - blocked_->took;
  blocked_.reset();
  if (is_nil(answer)) return this->answer(id, waiting, kv::Reply::nil_array());
  if (answer.is_error()) return this->answer(id, waiting, told_of(answer, waiting));
  this->answer(id, waiting, answer);
}

void Session::stop() {
  client_.closing = true;
  unblock(kv::Reply::nil());
}

void Session::hang_up() {
  has_hung_up_ = true;
  stop();
}

// --- --return-pops ---

void Session::note_pop(const replica::Completion& completion) {
  if (is_nil(completion.reply) || completion.reply.is_error()) return;
  const bool is_probe =
      blocked_ && blocked_->id == completion.id && blocked_->step == Step::kReading;
  if (is_probe || has_hung_up_) return;  // the client may have gone before its reply
  unconfirmed_pops_.push_back({.reply = replies_.full_number(completion.id, kNumberMask),
                               .entry = completion.index,
                               .applied_at = context_.view.now()});
  context_.with_unconfirmed_pops.insert(client_.id);
}

void Session::take_sent_pops(Instant old, std::vector<Index>& pops) {
  std::erase_if(unconfirmed_pops_, [&](const UnconfirmedPop& pop) {
    const std::uint64_t end =
        pop.applied_at < old ? replies_.first_waiting() : answered_when_asked_;
    if (pop.reply >= end) return false;
    pops.push_back(pop.entry);
    return true;
  });
  if (unconfirmed_pops_.empty()) context_.with_unconfirmed_pops.erase(client_.id);
}

}  // namespace kvcluster::session
