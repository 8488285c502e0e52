#include "frontend/acl/access_control.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>

#include "base/check.hpp"
#include "base/digest.hpp"
#include "settings/secret_file.hpp"

namespace kvcluster::frontend {

Bytes password_hash(BytesView password) {
  constexpr std::size_t kHashBytes = 32;
  std::array<unsigned char, kHashBytes> hash{};
  const int result =
      ::EVP_Digest(password.data(), password.size(), hash.data(), nullptr, ::EVP_sha256(), nullptr);
  KV_CHECK(result == 1, "OpenSSL failed to compute SHA-256");
  return to_hex(hash);
}

PasswordHashes configured_passwords(const settings::NodeOptions& options) {
  PasswordHashes hashes;
  for (const BytesView password : settings::split_secrets(options.password))
    hashes.insert(password_hash(password));
  return hashes;
}

void AccessControl::refresh(const kv::StateMachine* state) {
  if (users_ != nullptr && (state == nullptr || state->users() == users_)) return;
  const auto previous = std::exchange(
      users_, state != nullptr ? state->users() : std::make_shared<const kv::UserMap>());
  const bool had_pending = !std::exchange(pending_, file_.changed(*users_)).empty();
  if (previous != nullptr && users_->extends(*previous) && !had_pending)
    return;  // no login is affected
  update_default_user();
  std::erase_if(permissions_, [this](const auto& cached) {
    const kv::User* const user = find(cached.first);
    return user == nullptr || user->selectors != cached.second->selectors();
  });
  changed_ = true;
  ++generation_;
}

void AccessControl::set_file(UsersFile file) {
  file_ = std::move(file);
  kv::User implied = kv::default_user();
  for (const Bytes& hash : configured_passwords(options_)) implied.passwords.push_back(hash);
  implied.any_password = implied.passwords.empty();
  const kv::User* const line = file_.find(kv::kDefaultUser);
  file_.restates_default = line != nullptr && (*line == implied || *line == kv::default_user());
}

void AccessControl::passwords_changed(PasswordHashes retired) {
  retired_ = std::move(retired);
  if (users_ != nullptr) update_default_user();
}

void AccessControl::update_default_user() {
  ++login_rules_;
  // A pending line already decides whether a new connection needs a password.
  const kv::User* const line = file_.find(kv::kDefaultUser);
  default_ =
      line != nullptr && pending_.contains(line->name) ? *line : users_->at(kv::kDefaultUser);
  if (options_.unlock_default_user) default_ = kv::default_user();
  if (!options_.password.empty()) default_.any_password = false;
  std::erase_if(default_.passwords, [this](const Bytes& hash) { return retired_.contains(hash); });
  for (const Bytes& hash : configured_passwords(options_)) {
    if (std::ranges::find(default_.passwords, hash) == default_.passwords.end()) {
      default_.passwords.push_back(hash);
    }
  }
  const auto may_run = [this](const std::array<BytesView, 3>& args) {
    const auto command = std::ranges::find(commands_, args[0], &kv::Command::name);
    kv::Meter meter;
    return command != commands_.end() &&
           !kv::UserPermissions(default_.selectors, {command, 1}).check(**command, args, meter);
  };
  allows_anonymous_admin_ = allows_anonymous() && may_run({"kv.member", "remove", "1"}) &&
                            may_run({"acl", "setuser", kv::kDefaultUser});
}

const kv::User* AccessControl::find(BytesView name) const {
  if (name == kv::kDefaultUser) return &default_;
  const auto found = users_->find(name);
  return found == users_->end() || name == kv::kHistoryUser ? nullptr : &found->second;
}

bool AccessControl::check_password(BytesView name, BytesView password) const {
  // Hash first, so that the timing does not reveal whether the user exists.
  const Bytes hash = password_hash(password);
  const kv::User* const user = find(name);
  if (user == nullptr || !user->enabled) return false;
  return user->any_password || std::ranges::any_of(user->passwords, [&hash](const Bytes& stored) {
           // Compares every byte, so that the timing does not reveal a prefix of the hash.
           return stored.size() == hash.size() &&
                  std::inner_product(stored.begin(), stored.end(), hash.begin(), 0, std::bit_or(),
                                     std::bit_xor()) == 0;
         });
}

bool AccessControl::is_local_login(BytesView name, BytesView password) const {
  if (name != kv::kDefaultUser) return false;
  return default_.any_password || configured_passwords(options_).contains(password_hash(password));
}

AccessControl::Permissions AccessControl::permissions_for(BytesView name) {
  const kv::User* const user = find(name);
  KV_CHECK(user != nullptr, "an authenticated user must exist");
  auto found = permissions_.find(name);
  if (found == permissions_.end()) {
    found =
        permissions_
            .emplace(name, std::make_shared<const kv::UserPermissions>(user->selectors, commands_))
            .first;
  }
  const bool unrestricted = found->second->is_unrestricted() && name == kv::kDefaultUser;
  return unrestricted ? nullptr : found->second;
}

}  // namespace kvcluster::frontend
