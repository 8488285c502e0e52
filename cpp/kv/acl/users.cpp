#include "kv/acl/users.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/integer.hpp"
#include "base/mutant.hpp"

namespace kvcluster::kv {
namespace {

constexpr BytesView kUserChanged =
    "NOPERM the user was changed or deleted while this command was in progress. The command was "
    "not applied.";

std::vector<BytesView> split_user_line(BytesView line) {
  std::vector<BytesView> words;
  while (!line.empty()) {
    const std::size_t end = std::min(line.find(' '), line.size());
    words.push_back(line.substr(0, end));
    line.remove_prefix(std::min(end + 1, line.size()));
  }
  return words;
}

std::unexpected<Error> malformed_users() {
  return fail(ErrorCode::kCorruption, "the saved users are malformed");
}

}  // namespace

std::vector<Bytes> rules_of(const User& user) {
  return join_selectors(split_user_line("reset " + describe(user))).value();
}

UserMap::Rows::const_iterator UserMap::lower_bound(BytesView name) const {
  return std::ranges::lower_bound(rows_, name, {},
                                  [](const auto& row) { return BytesView(row->entry.first); });
}

UserMap::Iterator UserMap::find(BytesView name) const {
  const Iterator found{lower_bound(name)};
  return found != end() && found->first == name ? found : end();
}

const User& UserMap::at(BytesView name) const {
  const Iterator found = find(name);
  KV_CHECK(found != end(), "the user must exist");
  return found->second;
}

void UserMap::assign(BytesView name, User user) {
  Bytes line = fmt::format("user {} {} {} {} {}\n", name, user.created_at.value(),
                           user.selectors_changed_at.value(), user.credentials_changed_at.value(),
                           describe(user));
  auto row = std::make_shared<const Row>(Row{{Bytes(name), std::move(user)}, std::move(line)});
  if (contains(name)) erase(find(name));
  rows_.insert(lower_bound(name), std::move(row));
}

bool UserMap::extends(const UserMap& earlier) const {
  auto next = earlier.rows_.begin();
  for (const auto& row : rows_) {
    if (next != earlier.rows_.end() && *next == row) ++next;
  }
  return next == earlier.rows_.end();
}

Bytes UserMap::serialize() const {
  std::size_t bytes = 0;
  for (const auto& row : rows_) bytes += row->line.size();
  Bytes text;
  text.reserve(bytes);
  for (const auto& row : rows_) text += row->line;
  return text;
}

bool UserMap::operator==(const UserMap& other) const {
  return std::ranges::equal(rows_, other.rows_,
                            [](const auto& a, const auto& b) { return a->entry == b->entry; });
}

bool Users::replace(UserMap users) {
  Bytes text = users.serialize();
  if (text.size() > kMaxBytes) return false;
  if (!text_.empty()) hash_.remove(StatePart::kUsers, text_);
  hash_.add(StatePart::kUsers, text);
  text_ = std::move(text);
  all_ = std::make_shared<const UserMap>(std::move(users));
  return true;
}

bool Users::is_unchanged(BytesView name, Index revision, bool with_credentials) const {
  const auto found = all_->find(name);
  if (found == all_->end()) return false;
  const User& user = found->second;
  if (with_credentials) return user.revision() <= revision;
  return std::max(user.created_at, user.selectors_changed_at) <= revision;
}

Reply Users::set_user(Index index, BytesView name, std::span<const BytesView> rules,
                      FeatureLevel level) {
  const auto existing = all_->find(name);
  const User old = existing == all_->end()
                       ? User{.name = Bytes(name), .passwords = {}, .created_at = index}
                       : existing->second;
  User user = old;
  for (const BytesView rule : rules) {
    if (const auto error = apply_rule(rule, user)) {
      return rule_error(user, rule, *error);
    }
  }
  const bool same_credentials = user.enabled == old.enabled &&
                                user.any_password == old.any_password &&
                                user.passwords == old.passwords;
  bool ignores_grants = level >= kSecondLevel;
  if (mutated(Mutant::kGrantFailsRequests)) ignores_grants = false;
  const bool permissions_kept =
      ignores_grants ? keeps_permissions(old, user) : user.selectors == old.selectors;
  const bool logins_kept = ignores_grants ? keeps_logins(old, user) : same_credentials;
  user.created_at = old.created_at;  // the rule "reset" clears the indexes
  user.selectors_changed_at = permissions_kept ? old.selectors_changed_at : index;
  user.credentials_changed_at = logins_kept ? old.credentials_changed_at : index;
  UserMap users = *all_;
  users.assign(name, std::move(user));
  if (replace(std::move(users))) return Reply::ok();
  return too_large_error();
}

Reply Users::too_large_error() {
  return Reply::error(
      fmt::format("ERR the total size of all ACL users would exceed {} bytes", kMaxBytes),
      LimitKind::kAclSize);
}

Reply Users::rule_error(const User& user, BytesView rule, BytesView reason) {
  return Reply::error(fmt::format("ERR Error in ACL SETUSER modifier '{}': {}", rule, reason),
                      has_too_many_rules(user) ? LimitKind::kAclSize : LimitKind::kNone);
}

Reply Users::changed_error() { return Reply::error(Bytes(kUserChanged)); }

bool Users::is_changed_error(const Reply& reply) {
  const auto* const error = std::get_if<ErrorReply>(&reply.value);
  return error != nullptr && error->text == kUserChanged;
}

Reply Users::remove(std::span<const BytesView> names) {
  UserMap users = *all_;
  std::int64_t count = 0;
  for (const BytesView name : names) {
    const auto found = users.find(name);
    if (found == users.end() || name == kDefaultUser) continue;
    users.erase(found);
    ++count;
  }
  if (count > 0) static_cast<void>(replace(std::move(users)));  // shrinking cannot fail
  return Reply::integer(count);
}

Result<std::shared_ptr<const UserMap>> Users::parse(BytesView text) {
  UserMap users;
  while (!text.empty()) {
    const std::size_t end = text.find('\n');
    if (end == BytesView::npos) return malformed_users();
    const std::vector<BytesView> words = split_user_line(text.substr(0, end));
    text.remove_prefix(end + 1);
    if (words.size() < 5 || words[0] != "user" || !is_user_name(words[1])) return malformed_users();
    const auto rules = join_selectors(std::span(words).subspan(5));
    if (!rules) return malformed_users();
    User user{.name = Bytes(words[1]), .passwords = {}};
    for (const Bytes& rule : *rules) {
      if (apply_rule(rule, user)) return malformed_users();
    }
    for (std::size_t word = 2; Index* const index : {&user.created_at, &user.selectors_changed_at,
                                                     &user.credentials_changed_at}) {
      const auto number = parse_integer(words[word++]);
      if (!number || *number < 0) return malformed_users();
      *index = Index(static_cast<std::uint64_t>(*number));
    }
    users.assign(words[1], std::move(user));
  }
  return std::make_shared<const UserMap>(std::move(users));
}

}  // namespace kvcluster::kv
