#include "frontend/acl/users_file.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "frontend/acl/access_control.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {
namespace {

constexpr std::size_t kLineDigestDigits = 16;
// The oldest applications are forgotten beyond this number, at which they take a tenth of
// kv::Users::kMaxBytes.
constexpr std::ptrdiff_t kMaxAppliedLines = 5000;

Bytes line_digest(const UsersFile& file, const Bytes& name) {
  const kv::User* const user = file.find(name);
  return user != nullptr ? user_digest(*user) : password_hash(name).substr(0, kLineDigestDigits);
}

Bytes own_event(const UsersFile& file, const Bytes& name) {
  return fmt::format("{}:{}:{}", file.node.value(), line_digest(file, name), name);
}

// Returns an empty name unless the event is a line of the node whose events start with `prefix`.
BytesView user_in(BytesView event, BytesView prefix) {
  if (!event.starts_with(prefix)) return {};
  return event.substr(std::min(event.size(), prefix.size() + kLineDigestDigits + 1));
}

}  // namespace

Bytes user_digest(const kv::User& user) {
  return password_hash(user.name + " " + kv::describe(user)).substr(0, kLineDigestDigits);
}

const kv::User* UsersFile::find(BytesView name) const {
  const auto found = users.find(name);
  return found == users.end() ? nullptr : &found->second;
}

std::set<Bytes> UsersFile::changed(const kv::UserMap& stored) const {
  std::set<Bytes> names;
  for (const auto& [name, user] : users) {
    if (name != kv::kDefaultUser || !restates_default) names.insert(name);
  }
  if (node == kNoNode || !stored.contains(kv::kHistoryUser)) return names;
  const Bytes prefix = fmt::format("{}:", node.value());
  for (const kv::KeyPattern& event : stored.at(kv::kHistoryUser).selectors.front().keys) {
    const Bytes name(user_in(event.pattern, prefix));
    names.erase(name);
    if (kv::is_user_name(name) && event.pattern != own_event(*this, name)) names.insert(name);
  }
  return names;
}

Bytes UsersFile::encode_changes(const kv::UserMap& stored) const {
  Bytes request;
  if (!stored.contains(kv::kHistoryUser)) {
    kv::encode_acl_setuser(kv::kHistoryUser, {}, request);
    return request;
  }
  kv::User history = stored.at(kv::kHistoryUser);
  std::vector<kv::KeyPattern>& events = history.selectors.front().keys;
  std::vector<Bytes> deleted = {history.name};  // gives it a new revision
  std::vector<kv::User> defined;
  const Bytes prefix = fmt::format("{}:", node.value());
  for (const Bytes& name : changed(stored)) {
    const kv::KeyPattern applied{.pattern = "0:" + line_digest(*this, name)};
    const auto is_previous = [&](const auto& event) {
      return user_in(event.pattern, prefix) == name;
    };
    const auto previous = std::find_if(events.rbegin(), events.rend(), is_previous);
    if (std::find(events.rbegin(), previous, applied) == previous) {
      std::erase(events, applied);
      events.push_back(applied);
      if (const kv::User* const user = find(name)) {
        defined.push_back(*user);
      } else if (name == kv::kDefaultUser) {  // a missing line never opens the cluster
        defined.emplace_back(kv::default_user()).any_password = stored.at(name).is_open();
      } else {
        deleted.push_back(name);
      }
    }
    std::erase_if(events, is_previous);
    events.push_back({.pattern = own_event(*this, name)});
  }
  const auto is_application = [](const auto& event) { return event.pattern.starts_with("0:"); };
  auto excess = std::ranges::count_if(events, is_application) - kMaxAppliedLines;
  std::erase_if(events, [&](const auto& event) { return is_application(event) && excess-- > 0; });
  defined.push_back(history);
  kv::encode(kv::AclCheck{history.name, history.revision(), /*with_credentials=*/true}, request);
  kv::encode_user_changes(deleted, defined, request);
  return request;
}

}  // namespace kvcluster::frontend
