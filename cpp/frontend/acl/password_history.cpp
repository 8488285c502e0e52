#include "frontend/acl/password_history.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {
namespace {

constexpr BytesView kTrustedPrefix = "user:";

Bytes trusted_line(const kv::User& user) {
  return fmt::format("{}{}:{}", kTrustedPrefix, user_digest(user), user.revision().value());
}

}  // namespace

void PasswordHistory::open(const std::optional<PasswordHashes>& saved, Save save, bool was_open) {
  for (const Bytes& line : saved.value_or(PasswordHashes()))
    (line.starts_with(kTrustedPrefix) ? trusted_ : hashes_).insert(line);
  save_ = std::move(save);
  const kv::User* const line = access_.file().find(kv::kDefaultUser);
  const bool is_closed = !view_.options().password.empty() || (line != nullptr && !line->is_open());
  access_.must_review = is_closed && (was_open || !trusted_.empty());
  access_.must_record = !is_closed && saved && trusted_.empty();
  options_changed();
}

void PasswordHistory::save() const {
  PasswordHashes lines = hashes_;
  lines.insert(trusted_.begin(), trusted_.end());
  save_(lines);
}

void PasswordHistory::update(PasswordHashes hashes) {
  if (const kv::User* const line = access_.file().find(kv::kDefaultUser)) {
    for (const Bytes& hash : line->passwords) hashes.erase(hash);  // it has moved to the file
  }
  PasswordHashes retired = hashes;
  for (const Bytes& hash : configured_passwords(view_.options())) {
    hashes.insert(hash);
    retired.erase(hash);
  }
  if (hashes_.empty() && !hashes.empty() && view_.state() != nullptr)
    open_until_ = view_.status().core.last_log.index;
  if (std::exchange(hashes_, hashes) != hashes && !access_.must_review) save();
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
  access_.refresh(view_.state());
  watch_default_user();
  if (open_until_) list_inherited_state();
  if (writes_.is_idle()) removing_ = access_.retired();
  if (!writes_.catch_up(now, has_work())) return;
  if (access_.must_review && turn_off_users()) return;
  if (access_.must_review) end_review();
  if (access_.must_record && access_.allows_anonymous()) {
    for (const auto& [name, user] : *access_.users()) trusted_.insert(trusted_line(user));
    access_.must_record = false;
    save();
  }
  if (remove_retired_passwords()) return;
  if (std::exchange(has_removed_, false)) {
    log_.info("removed this node's previous password from the default user",
              {{"event", "password_retired"}});
  }
  PasswordHashes remaining = hashes_;
  for (const Bytes& hash : removing_) remaining.erase(hash);
  update(std::move(remaining));
  if (!access_.pending().empty()) apply_file();
}

void PasswordHistory::apply_file() {
  const Bytes request = access_.file().encode_changes(*access_.users());
  // A transaction would continue after the first user that does not fit.
  if (access_.users()->serialize().size() + request.size() <= kv::Users::kMaxBytes)
    return writes_.write(request);
  writes_.back_off();
  if (std::exchange(is_file_too_large_, true)) return;
  log_.error(fmt::format("the users and their changes exceed {} bytes. Change fewer users at once",
                         kv::Users::kMaxBytes),
             {{"event", "users_too_large"}});
}

bool PasswordHistory::turn_off_users() {
  if (!reviewed_at_) {
    // The users stay on if the operator has closed the default user first. After a lost password,
    // only the node's own password shows that it was the operator. Any other is retired.
    const kv::User& stored = access_.users()->at(kv::kDefaultUser);
    const PasswordHashes own = configured_passwords(view_.options());
    const bool has_own =
        std::ranges::find_first_of(stored.passwords, own) != stored.passwords.end();
    if (access_.allows_anonymous() || (trusted_.empty() ? !stored.is_open() : has_own))
      return false;
    reviewed_at_ = view_.state()->applied();
    PasswordHashes hashes = hashes_;
    hashes.insert(stored.passwords.begin(), stored.passwords.end());
    update(std::move(hashes));
  }
  std::vector<Bytes> names;
  std::vector<kv::User> users;
  for (const auto& [name, user] : *access_.users()) {
    const kv::User* const line = access_.file().find(name);
    if (name == kv::kDefaultUser || name == kv::kHistoryUser || user.created_at > *reviewed_at_ ||
        trusted_.contains(trusted_line(user)) ||
        (line != nullptr && user_digest(*line) == user_digest(user)))
      continue;
    if (user.enabled) turned_off_.insert(name);
    names.push_back(name);
    users.emplace_back(user).enabled = false;
  }
  if (names.empty()) return false;
  Bytes request;
  kv::encode_user_changes(names, users, request);
  writes_.write(request);
  return true;
}

void PasswordHistory::end_review() {
  access_.must_review = false;
  trusted_.clear();
  save();
  if (turned_off_.empty()) return;
  log_.warn(fmt::format("turned off the users {}, because anybody could write them while this "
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
