#include "frontend/acl/password_history.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

void PasswordHistory::open(PasswordHashes saved, Save save, bool was_open) {
  hashes_ = std::move(saved);
  save_ = std::move(save);
  if (was_open && !view_.options().password.empty())
    access_.distrust_until(view_.status().core.last_log.index);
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
  if (hashes != hashes_ && !access_.distrusted_until()) save_(hashes);
  hashes_ = std::move(hashes);
  access_.passwords_changed(std::move(retired));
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
  if (writes_.is_idle()) removing_ = access_.retired();
  if (!writes_.catch_up(now, has_work()) || turn_off_next_user()) return;
  if (access_.distrusted_until()) end_distrust();
  if (remove_retired_passwords()) return;
  if (std::exchange(has_removed_, false)) {
    log_.info("removed this node's previous password from the default user",
              {{"event", "password_retired"}});
  }
  PasswordHashes remaining = hashes_;
  for (const Bytes& hash : removing_) remaining.erase(hash);
  update(std::move(remaining));
}

bool PasswordHistory::turn_off_next_user() {
  access_.refresh(view_.state());
  for (const auto& [name, user] : *access_.users()) {
    if (!user.enabled || !access_.is_distrusted(user)) continue;
    Bytes request;
    kv::encode_acl_setuser(name, std::vector<Bytes>{"off"}, request);
    writes_.write(request);
    turned_off_.insert(name);
    return true;
  }
  return false;
}

void PasswordHistory::end_distrust() {
  access_.distrust_until(std::nullopt);
  save_(hashes_);
  if (turned_off_.empty()) return;
  log_.warn(fmt::format("turned off the users {}, because anybody could create them while this "
                        "node had no password. Check each with ACL GETUSER NAME, and turn it on "
                        "with ACL SETUSER NAME on",
                        list_names(std::exchange(turned_off_, {}))),
            {{"event", "users_turned_off"}});
}

bool PasswordHistory::remove_retired_passwords() {
  std::vector<Bytes> rules;
  for (const Bytes& hash : view_.state()->users()->find(kv::kDefaultUser)->second.passwords) {
    if (removing_.contains(hash)) rules.push_back("!" + hash);
  }
  if (rules.empty()) return false;
  Bytes request;
  kv::encode_acl_setuser(kv::kDefaultUser, rules, request);
  writes_.write(request);
  has_removed_ = true;
  return true;
}

}  // namespace kvcluster::frontend
