#include "server/earlier_settings.hpp"

#include <fmt/format.h>

#include <memory>
#include <optional>
#include <sstream>
#include <utility>

#include "storage/directory/restored_directory.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::server {
namespace {

constexpr const char* kPasswordHistoryFile = "PASSWORDS";

// Returns nullopt if the file does not exist.
Result<std::optional<Bytes>> read_earlier_setting(storage::Disk& disk, const char* name) {
  auto text = storage::read_file(disk, name, kv::Users::kMaxBytes);
  if (!text && text.error().code == ErrorCode::kNotFound) return std::nullopt;
  return text;
}

}  // namespace

Status open_earlier_settings(const std::string& data_dir, const replica::Replica* replica,
                             frontend::Clients& clients, node::EventLog& log) {
  auto opened = storage::open_posix_disk(data_dir);
  if (!opened) return std::unexpected(std::move(opened).error());
  const std::shared_ptr<storage::Disk> disk = std::move(*opened);
  const auto passwords = read_earlier_setting(*disk, kPasswordHistoryFile);
  KV_TRY(passwords);

  std::optional<frontend::PasswordHashes> saved;
  if (passwords->has_value()) saved.emplace();
  std::istringstream lines(passwords->value_or(""));
  for (Bytes line; std::getline(lines, line);) saved->insert(line);
  // Releases before feature level 3 recorded no passwords.
  const bool was_open = !passwords->has_value() && replica != nullptr &&
                        replica->core().configuration().level >= kThirdLevel;
  const auto save_passwords = [disk, &log](const frontend::PasswordHashes& hashes) {
    Bytes text;
    for (const Bytes& hash : hashes) text.append(hash).append("\n");
    const Status written = storage::replace_file(*disk, kPasswordHistoryFile, text);
    if (written) return;
    log.error(
        fmt::format("failed to record the password's hash: {}. After the next start or change "
                    "of the password, check the users with ACL LIST",
                    written.error().context),
        {{"event", "password_not_recorded"}});
  };
  clients.passwords().open(saved, save_passwords, was_open);
  return {};
}

Status check_restored_password(const settings::NodeOptions& options, storage::Disk& disk) {
  const auto is_needed = disk.exists(storage::kNeedsPasswordFile);
  KV_TRY(is_needed);
  if (!*is_needed || !options.password.empty() || options.allow_no_password) return {};
  return fail(ErrorCode::kInvalidArgument,
              fmt::format("the data in {} was restored from a node that had a password, but this "
                          "node has none. Set --requirepass-file FILE. To serve the data to "
                          "anybody, set --allow-no-password for the first start",
                          disk.path()));
}

void record_settings(const settings::NodeOptions& options, storage::Disk& disk,
                     node::EventLog& log) {
  const Bytes text = frontend::settings_for_backup(options);
  Status status = storage::remove_file(disk, storage::kNeedsPasswordFile);
  if (status &&
      storage::read_file(disk, storage::kSettingsFile, storage::kMaxSettingsBytes) != text)
    status = storage::replace_file(disk, storage::kSettingsFile, text);
  if (status) return;
  log.warn(
      "failed to record the settings for a backup of this directory: " + status.error().context,
      {{"event", "settings_not_recorded"}});
}

}  // namespace kvcluster::server
