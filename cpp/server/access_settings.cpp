#include "server/access_settings.hpp"

#include <fmt/format.h>

#include <fstream>

#include "frontend/commands/acl_rules.hpp"
#include "kv/arguments.hpp"

namespace kvcluster::server {

Result<frontend::UsersFile> read_access_settings(const settings::NodeOptions& options) {
  KV_TRY(frontend::check_disabled_commands(options.disabled_commands));
  if (options.users_file.empty()) return frontend::UsersFile{};
  constexpr std::size_t kMaxFileBytes = kv::Users::kMaxBytes / 2;
  std::string text(kMaxFileBytes, '\0');
  std::ifstream file(options.users_file);
  text.resize(static_cast<std::size_t>(file.read(text.data(), std::ssize(text)).gcount()));
  if (!file.eof() || text.contains('\0')) {
    return kv::invalid_argument(
        fmt::format("--users-file {} must be a readable text file in UTF-8, below {} bytes",
                    options.users_file, kMaxFileBytes));
  }
  auto users = frontend::parse_users_file(text);
  if (!users) return kv::invalid_argument("cannot read the users: " + users.error().context);
  return frontend::UsersFile{.node = options.id, .users = *std::move(users)};
}

}  // namespace kvcluster::server
