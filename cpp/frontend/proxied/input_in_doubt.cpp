#include "frontend/proxied/input_in_doubt.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "kv/state/old_versions.hpp"
#include "replica/apply/delayed_reply.hpp"

namespace kvcluster::frontend {
namespace {

constexpr const char* kOvertakenWriteError =
    "ERR the command was not applied, because its node failed and a later command of this "
    "connection was applied. Retry it if that order is acceptable.";
constexpr const char* kOvertakenWaitError =
    "ERR the reply to this read was lost when its node failed, and the meaning of $ is no longer "
    "known. Repeat the read.";
constexpr const char* kFatalCommandError =
    "ERR the command was not applied. Two nodes failed while they were running it, so it was not "
    "given to a third.";

}  // namespace

std::vector<Index> InputInDoubt::load() {
  const kv::StateMachine& state = *view_.state();
  is_decidable_ = state.saved_replies().is_complete(hello_.proxy, hello_.place.since);
  if (mutated(Mutant::kMissingRepliesTrusted)) is_decidable_ = true;
  std::vector<kv::SavedReply> found =
      state.saved_replies().find(hello_.proxy, hello_.stream, hello_.place.answered);
  const auto is_pending_pop = [&](const kv::SavedReply& saved) {
    return saved.is_blocking && state.keyspace().pending_pops().owner_of(saved.index) != kNoNode;
  };
  // An APPLIED error would lose the element, which returns to its key if the stream closes.
  is_decidable_ &= std::ranges::none_of(found, [&](const kv::SavedReply& saved) {
    return saved.was_too_large && saved.position > hello_.place.answered && is_pending_pop(saved);
  });
  std::vector<Index> pops;
  saved_.clear();
  memory_bytes_ = 0;
  for (kv::SavedReply& saved : found) {
    const bool is_answered = saved.position <= hello_.place.answered;
    // A pop that this stream may not deliver must stay pending.
    if (is_pending_pop(saved) && (is_answered || is_decidable_)) pops.push_back(saved.index);
    if (mutated(Mutant::kSavedReplyIgnored)) continue;
    if (is_answered || !is_decidable_) continue;
    memory_bytes_ += sizeof(saved) + memory_of(saved.reply);
    saved_.push_back(std::move(saved));
  }
  return pops;
}

std::uint64_t InputInDoubt::undecided_until() const {
  if (!is_decidable_) return hello_.sent;
  return saved_.empty() ? 0 : saved_.back().position;
}

auto InputInDoubt::fate(std::uint64_t position, bool is_write) const -> Fate {
  if (position > hello_.sent) return Fate::kRuns;
  // A read that is not the last command may precede a write.
  if (!is_decidable_ && (is_write || position < hello_.sent)) return Fate::kUndecided;
  if (is_fatal(position) || has_reply(position)) return Fate::kReplaced;
  if (mutated(Mutant::kOvertakenWriteRuns)) return Fate::kRuns;
  return is_write && !saved_.empty() ? Fate::kReplaced : Fate::kRuns;
}

bool InputInDoubt::may_take_reply(std::uint64_t position) const {
  const kv::SavedReply& saved = saved_.front();
  return saved.position == position &&
         (saved.user.empty() ? kv::kDefaultUser : BytesView(saved.user)) == client_.user;
}

kv::SavedReply InputInDoubt::take_reply() {
  kv::SavedReply saved = std::move(saved_.front());
  saved_.pop_front();
  memory_bytes_ -= sizeof(saved) + memory_of(saved.reply);
  return saved;
}

void InputInDoubt::replace(std::uint64_t id, std::uint64_t position) {
  if (has_reply(position)) return void(replacements_.emplace(id, take_reply()));
  replacements_.emplace(
      id, kv::Reply::error(is_fatal(position) ? kFatalCommandError : kOvertakenWriteError));
}

void InputInDoubt::on_read(std::uint64_t id, const kv::Command& command, Args args,
                           replica::RequestBatch& batch) {
  if (saved_.empty()) return;
  if (mutated(Mutant::kOvertakenReadRuns)) return;
  RepeatedRead read{saved_.front().index};
  // The wait has ended before the write. With $, any of the entries may have ended it.
  if (command.has(kv::Command::kBlocking)) {
    read.if_empty = std::ranges::count(args, "$") > 0 ? kv::Reply::error(kOvertakenWaitError)
                                                      : kv::Reply::nil();
  }
  Bytes tag;
  kv::encode(kv::PastTag{read.write}, tag);
  batch.prepend(tag);
  replacements_.emplace(id, std::move(read));
}

bool InputInDoubt::on_completion(replica::Completion& completion) {
  using enum replica::Completion::Outcome;
  auto replacement = replacements_.extract(completion.id);
  if (replacement.empty()) return false;
  if (const auto* const read = std::get_if<RepeatedRead>(&replacement.mapped()))
    return completion.outcome == kReplied && finish(*read, completion.reply);
  completion.outcome = kReplied;
  auto* const saved = std::get_if<kv::SavedReply>(&replacement.mapped());
  if (saved == nullptr) {
    completion.reply = std::get<kv::Reply>(std::move(replacement.mapped()));
    return true;
  }
  const WallMillis now = view_.state() == nullptr ? kv::kMaxTimeMs / 2 : view_.estimated_time();
  auto late = replica::delayed_reply_error(
      saved->deadlines, std::chrono::milliseconds(now - std::min(now, saved->deadlines.set_at)),
      saved->in_session, replica::long_absence(view_.options().election_timeout.max));
  if (mutated(Mutant::kLateSavedReply)) late.reset();
  completion.index = saved->index;
  completion.reply = late ? *late : std::move(saved->reply);
  return late.has_value();
}

// Returns true if the move has turned the reply into an error.
bool InputInDoubt::finish(const RepeatedRead& read, kv::Reply& reply) const {
  // An array holds the positions at which XREAD would wait.
  if (read.if_empty && std::holds_alternative<kv::Array>(reply.value)) {
    reply = *read.if_empty;
    return reply.is_error();
  }
  const kv::StateMachine* const state = view_.state();
  return reply.is_error() && (state == nullptr || !state->old_versions().covers(read.write));
}

}  // namespace kvcluster::frontend
