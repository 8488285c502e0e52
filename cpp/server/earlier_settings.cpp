#include "server/earlier_settings.hpp"

#include <fmt/format.h>

#include <memory>
#include <optional>
#include <sstream>
#include <utility>

#include "storage/posix_disk.hpp"

namespace kvcluster::server {
namespace {

constexpr const char* kPasswordHistoryFile = "PASSWORDS";
constexpr const char* kArgumentsFile = "ARGUMENTS";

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
  const auto arguments = read_earlier_setting(*disk, kArgumentsFile);
  KV_TRY(passwords);
  KV_TRY(arguments);

  frontend::PasswordHashes saved;
  std::istringstream lines(passwords->value_or(""));
  for (Bytes line; std::getline(lines, line);) saved.insert(line);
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
  clients.passwords().open(std::move(saved), save_passwords, was_open);
  clients.arguments().open(*arguments, [disk, &log](BytesView record) {
    const Status written = storage::replace_file(*disk, kArgumentsFile, record);
    if (written) return;
    log.warn(fmt::format("failed to record the eviction settings: {}. After the next start, check "
                         "them with CONFIG GET",
                         written.error().context),
             {{"event", "arguments_not_recorded"}});
  });
  return {};
}

}  // namespace kvcluster::server
