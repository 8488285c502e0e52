#include "frontend/request/pop_ledger.hpp"

#include <algorithm>
#include <ranges>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

// The leader's reply to a forwarded pop can arrive after a snapshot that contains the pop.
bool PopLedger::add(Index index, bool is_stream) {
  if (mutated(Mutant::kPopInFlightReturned)) adopted_to_ = {};
  if (index <= adopted_to_ && is_enabled()) return false;
  pops_.try_emplace(index, Pop{.is_stream = is_stream});
  return true;
}

// A pop from before redelivery was turned off can still return.
bool PopLedger::is_pending(Index index) const {
  if (!pops_.contains(index) || view_.state() == nullptr) return false;
  return is_enabled() ||
         view_.state()->keyspace().pending_pops().counts().contains(view_.options().id);
}

void PopLedger::settle(kv::SettledPop pop, Duration delay) {
  const auto found = pops_.find(pop.index);
  if (found == pops_.end()) return;
  const Instant due = view_.now() + delay;
  if (found->second.is_returned && (!pop.is_returned || found->second.due <= due)) return;
  found->second.is_returned = pop.is_returned;
  found->second.due = due;
  next_poll_ = std::min(next_poll_, due);
}

bool PopLedger::return_pops(Duration move_wait) {
  bool has_returned = false;
  for (const auto& [index, pop] : pops_) {
    has_returned |= !pop.is_returned;
    settle({index, /*is_returned=*/true}, pop.is_stream ? move_wait : Duration{});
  }
  return has_returned;
}

void PopLedger::confirm_before_last_request(Index index) {
  KV_CHECK(pops_.contains(index) && !batch_.empty(), "a confirmation needs a pop and a request");
  if (std::exchange(pops_.at(index).is_confirming, true)) return;
  const std::uint64_t connection = batch_.items().back().connection;
  const kv::SettledPop pop{index};
  kv::encode_settlement(view_.options().id, {&pop, 1}, batch_.begin());
  confirmations_[commit_request(connection, replica::RequestBatch::Mode::kWrite)] = index;
  batch_.swap_last_two();
}

void PopLedger::poll(Instant now) {
  if (now < next_poll_) return;
  next_poll_ = now + kConfirmDelay;
  const kv::StateMachine* const state = view_.state();
  if (request_ || state == nullptr || view_.changes() == nullptr) return;
  if (!state->keyspace().pending_pops().counts().contains(view_.options().id))
    pops_.erase(pops_.begin(), pops_.upper_bound(state->applied()));
  // The requests of a closed connection may never complete.
  absl::erase_if(confirmations_, [this](const auto& sent) { return !pops_.contains(sent.second); });
  adopt_orphans(*state);
  if (!request_) submit_settlement(now);
}

void PopLedger::adopt_orphans(const kv::StateMachine& state) {
  if (mutated(Mutant::kPopInFlightReturned)) completed_to_ = state.applied();
  // The node delivers the completions of the applied entries before the next poll.
  const Index end = std::min(std::exchange(completed_to_, state.applied()), state.applied());
  if (mutated(Mutant::kOrphanedPopKept)) return;
  KV_CHECK(settled_.empty() || *settled_.begin() > adopted_to_, "settled_ must hold only new pops");
  if (end <= adopted_to_) return;
  std::vector<Index> orphans;
  const auto visit = [&](Index index, BytesView /*push*/) {
    if (index <= end && !pops_.contains(index) && !settled_.contains(index))
      orphans.push_back(index);
    return index < end;
  };
  state.keyspace().pending_pops().scan(view_.options().id, adopted_to_.next(), visit);
  // To restore their order, the pops from before a restart must be returned together.
  if (!orphans.empty() && !is_caught_up_) return submit_read();
  for (const Index index : orphans) pops_[index] = {.due = {}, .is_returned = true};
  adopted_to_ = end;
  settled_.erase(settled_.begin(), settled_.upper_bound(end));
}

void PopLedger::on_settled(Index index) {
  pops_.erase(index);
  if (index > adopted_to_) settled_.insert(index);
}

void PopLedger::submit_read() {
  KV_CHECK(!request_, "only one request may be in flight");
  settling_.clear();
  read_sent_at_ = view_.now();
  kv::encode_applied_index(batch_.begin());
  request_ = commit_request(0, replica::RequestBatch::Mode::kRead);
}

void PopLedger::submit_settlement(Instant now) {
  // A read under a lease does not contact the majority, but the next heartbeat does.
  Instant majority_heard_at = std::min(last_read_at_, view_.service().contact_until());
  if (mutated(Mutant::kConfirmationWithoutMajority)) majority_heard_at = now;
  bool needs_read = false;
  settling_.clear();
  for (auto pop = pops_.rbegin(); pop != pops_.rend(); ++pop) {
    if (pop->second.due > now) {
      next_poll_ = std::min(next_poll_, pop->second.due);
    } else if (!pop->second.is_returned && pop->second.due > majority_heard_at) {
      needs_read |= pop->second.due > last_read_at_;
    } else if (settling_.size() < kv::kMaxSettledPops) {
      settling_.push_back({pop->first, pop->second.is_returned});
    }
  }
  if (settling_.empty()) return needs_read ? submit_read() : void();
  kv::encode_settlement(view_.options().id, settling_, batch_.begin());
  request_ = commit_request(0, replica::RequestBatch::Mode::kWrite);
}

std::uint64_t PopLedger::commit_request(std::uint64_t connection,
                                        replica::RequestBatch::Mode mode) {
  const std::uint64_t id = ++request_count_ % kUnawaitedRequestId;
  batch_.commit(id, connection, mode, Index{}, /*has_short_reply=*/true);
  return id;
}

void PopLedger::complete(const replica::Completion& completion) {
  const auto* const result = std::get_if<std::int64_t>(&completion.reply.value);
  if (const auto sent = confirmations_.extract(completion.id)) {
    if (result != nullptr) on_settled(sent.mapped());
    if (pops_.contains(sent.mapped())) pops_.at(sent.mapped()).is_confirming = false;
  }
  if (completion.id != request_) return;
  request_.reset();
  if (result == nullptr) {
    last_read_at_ = Instant::min();
    return;
  }
  if (settling_.empty()) {
    last_read_at_ = read_sent_at_;
    is_caught_up_ = true;
    completed_to_ = Index(static_cast<std::uint64_t>(*result));
  }
  for (const kv::SettledPop& pop : settling_ | std::views::take(*result)) on_settled(pop.index);
  next_poll_ = {};
}

}  // namespace kvcluster::frontend
