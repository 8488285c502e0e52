#include "frontend/acl/password_history.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {
namespace {

// Keeps a request that is refused at once from occupying the event loop.
constexpr auto kRemovalRetryDelay = std::chrono::milliseconds(100);

}  // namespace

void PasswordHistory::open(PasswordHashes saved, Save save) {
  hashes_ = std::move(saved);
  save_ = std::move(save);
  options_changed();
}

void PasswordHistory::update(PasswordHashes hashes) {
  PasswordHashes retired = hashes;
  for (const Bytes& hash : configured_passwords(view_.options())) {
    hashes.insert(hash);
    retired.erase(hash);
  }
  if (hashes_.empty() && !hashes.empty() && view_.state() != nullptr)
    open_until_ = view_.status().core.last_log.index;
  if (hashes != hashes_) save_(hashes);
  hashes_ = std::move(hashes);
  access_.passwords_changed(std::move(retired));
}

Instant PasswordHistory::next_poll() const {
  const bool has_work =
      step_ == Step::kCaughtUp || (step_ == Step::kIdle && !access_.retired().empty());
  const bool can_submit = has_work && accepts_commands(view_.phase()) && view_.leader() != kNoNode;
  return can_submit ? retry_at_ : Instant::max();
}

void PasswordHistory::watch_default_user() {
  if (view_.state() == nullptr || !accepts_commands(view_.phase())) return replayed_until_.reset();
  if (!replayed_until_) {
    const NodeStatus status = view_.status();
    if (std::ranges::none_of(status.members, [&](const auto& m) { return m.id == status.id; }))
      return;
    replayed_until_ = status.core.last_log.index;
  }
  access_.refresh(view_.state());
  const bool is_open = access_.allows_anonymous();
  if (!std::exchange(was_open_, is_open) || is_open || open_until_) return;
  const Index locked_at = access_.find(kv::kDefaultUser)->revision();
  if (locked_at > *replayed_until_) open_until_ = locked_at;
}

void PasswordHistory::list_inherited_state() {
  if (view_.state() == nullptr) return;
  // A leader may have truncated the log since.
  if (view_.state()->applied() < std::min(*open_until_, view_.status().core.last_log.index)) return;
  open_until_.reset();
  inherited_ = InheritedState::of(*view_.state());
  if (const std::string text = inherited_.describe(); !text.empty()) {
    log_.warn(
        fmt::format("this node has got its first password. {} {}", text, kInheritedStateAdvice),
        {{"event", "first_password"}});
  }
}

void PasswordHistory::poll(Instant now) {
  watch_default_user();
  if (open_until_) list_inherited_state();
  if (now < next_poll()) return;
  if (step_ == Step::kIdle) {
    // This node may not have applied the entry that added the password.
    removing_ = access_.retired();
    kv::encode_applied_index(batch_.begin());
    batch_.commit(kRequestId, 0, replica::RequestBatch::Mode::kRead, Index{},
                  /*has_short_reply=*/true);
    step_ = Step::kCatchingUp;
    return;
  }
  const kv::User& user = view_.state()->users()->find(kv::kDefaultUser)->second;
  std::vector<Bytes> rules;
  for (const Bytes& hash : user.passwords) {
    if (removing_.contains(hash)) rules.push_back("!" + hash);
  }
  if (rules.empty()) return finish_removal();
  kv::encode_acl_setuser(kv::kDefaultUser, rules, batch_.begin());
  batch_.commit(kRequestId, 0, replica::RequestBatch::Mode::kWrite, Index{},
                /*has_short_reply=*/true);
  step_ = Step::kRemoving;
}

void PasswordHistory::complete(const replica::Completion& completion) {
  // The removal also fails if another member has removed the same password first.
  if (completion.outcome != replica::Completion::Outcome::kReplied || completion.reply.is_error()) {
    step_ = Step::kIdle;
    retry_at_ = view_.now() + kRemovalRetryDelay;
  } else if (step_ == Step::kCatchingUp) {
    step_ = Step::kCaughtUp;
  } else if (step_ == Step::kRemoving) {
    log_.info("removed this node's previous password from the default user",
              {{"event", "password_retired"}});
    finish_removal();
  }
}

void PasswordHistory::finish_removal() {
  step_ = Step::kIdle;
  PasswordHashes remaining = hashes_;
  for (const Bytes& hash : removing_) remaining.erase(hash);
  update(std::move(remaining));
}

}  // namespace kvcluster::frontend
