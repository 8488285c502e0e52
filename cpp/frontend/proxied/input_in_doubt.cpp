#include "frontend/proxied/input_in_doubt.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "replica/apply/delayed_reply.hpp"

namespace kvcluster::frontend {
namespace {

constexpr const char* kOvertakenWriteError =
    "ERR the command was not applied, because its node failed and a later command of this "
    "connection was applied. Retry it if that order is acceptable.";
constexpr const char* kOvertakenReadError =
    "ERR the reply to this read was lost when its node failed, and its keys may have changed "
    "since. Repeat the read.";
constexpr const char* kFatalCommandError =
    "ERR the command was not applied. Two nodes failed while they were running it, so it was not "
    "given to a third.";

bool names_its_keys(const kv::Command& command) {
  return command.has(kv::Command::kReadonly) && !command.has(kv::Command::kSorts) &&
         command.group != "scripting" && command.group != "stream";
}

// A collision only causes an error for a read that could have run again.
std::size_t key_hash(kv::Database database, BytesView key) {
  return std::hash<BytesView>()(key) + database;
}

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

void InputInDoubt::on_read(std::uint64_t id, const kv::Command& command, Args args) {
  if (saved_.empty()) return;
  if (mutated(Mutant::kOvertakenReadRuns)) return;
  RepeatedRead read{saved_.front().index, client_.database, {}, command.name == "watch"};
  if (read.is_watch || names_its_keys(command)) {
    for (const BytesView key : kv::extract_keys(command, args)) {
      read.keys.emplace_back(key);
      changed_at_.try_emplace(key_hash(read.database, key));
    }
  }
  first_write_ = first_write_ == Index{} ? read.write : first_write_;
  cursor_ = {first_write_};
  replacements_.emplace(id, std::move(read));
}

bool InputInDoubt::on_completion(replica::Completion& completion) {
  using enum replica::Completion::Outcome;
  auto replacement = replacements_.extract(completion.id);
  if (replacement.empty()) return false;
  if (const auto* const read = std::get_if<RepeatedRead>(&replacement.mapped()))
    return completion.outcome == kReplied && !check(*read, completion.reply);
  if (replacements_.empty()) changed_at_.clear();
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

// The state is at least as new as the one that the read has seen.
bool InputInDoubt::has_changed(const RepeatedRead& read, BytesView key) {
  const kv::StateMachine* const state = view_.state();
  const node::ChangeRing* const ring = view_.changes();
  if (state == nullptr || ring == nullptr) return true;
  const kv::KeyLookup lookup = state->keyspace().find(read.database, key, state->cluster_time());
  if (state->keyspace().last_revision(lookup) >= read.write.value()) return true;
  if (lookup.stored) {
    return !read.is_watch && (kv::is_stream(lookup.record.type) ||
                              kv::has_passed(lookup.record.first_expiry(), view_.estimated_time()));
  }
  if (ring->oldest() > read.write) return true;
  read_history(*ring);
  return changed_at_.at(key_hash(read.database, key)) >= read.write;
}

void InputInDoubt::read_history(const node::ChangeRing& ring) {
  if (cursor_.next < ring.oldest()) cursor_ = {ring.oldest()};
  std::vector<Index*> changed;
  const node::ChangeRing::Visitor visit = [&](const kv::Change& change) {
    const auto found = changed_at_.find(key_hash(change.database, change.key));
    if (found != changed_at_.end()) changed.push_back(&found->second);
  };
  for (; const auto revision = ring.read(cursor_, visit); changed.clear()) {
    for (Index* const index : changed) *index = std::max(*index, *revision);
  }
}

// Returns false if it has replaced the reply with an error.
bool InputInDoubt::check(const RepeatedRead& read, kv::Reply& reply) {
  const auto is_changed = [&](BytesView key) { return has_changed(read, key); };
  if (!read.keys.empty() && std::ranges::none_of(read.keys, is_changed)) return true;
  auto* const revisions = std::get_if<kv::Array>(&reply.value);
  if (!read.is_watch) {
    reply = kv::Reply::error(kOvertakenReadError);
  } else if (revisions != nullptr) {
    // No key has the revision 1, which is that of the genesis, so EXEC finds a conflict.
    for (std::size_t i = 0; i < read.keys.size(); ++i) {
      if (is_changed(read.keys[i])) revisions->items.at(2 * i) = kv::Reply::integer(1);
    }
  }
  return read.is_watch;
}

}  // namespace kvcluster::frontend
