#include "server/password_file.hpp"

#include <fmt/format.h>

#include <sstream>

#include "settings/secret_file.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::server {
namespace {

constexpr const char* kPasswordHistoryFile = "PASSWORDS";

void install_password(const Result<std::string>& password, frontend::NodeView& view,
                      node::EventLog& log) {
  const auto reject = [&log](const Error& error) {
    log.error("failed to reload the password, keeping the current one: " + error.context,
              {{"event", "password_refused"}});
  };
  if (!password) return reject(password.error());
  if (*password == view.options().password) return;
  settings::NodeOptions options = view.options();
  options.password = *password;
  if (const Status valid = check(options); !valid) return reject(valid.error());
  view.change_options(options);
  const std::uint64_t count = settings::split_secrets(*password).size();
  log.info(fmt::format("reloaded the password file: {} password{}", count, count == 1 ? "" : "s"),
           {{"event", "password_reloaded"}, {"passwords", count}});
}

}  // namespace

Status open_password_history(const std::string& data_dir, frontend::PasswordHistory& history,
                             node::EventLog& log) {
  auto opened = storage::open_posix_disk(data_dir);
  if (!opened) return std::unexpected(std::move(opened).error());
  const std::shared_ptr<storage::Disk> disk = std::move(*opened);
  const auto file = storage::read_file(*disk, kPasswordHistoryFile, kv::Users::kMaxBytes);
  if (!file && file.error().code != ErrorCode::kNotFound) return std::unexpected(file.error());
  frontend::PasswordHashes saved;
  std::istringstream lines(file.value_or(""));
  for (Bytes line; std::getline(lines, line);) saved.insert(line);
  history.open(std::move(saved), [disk, &log](const frontend::PasswordHashes& hashes) {
    Bytes text;
    for (const Bytes& hash : hashes) text.append(hash).append("\n");
    const Status written = storage::replace_file(*disk, kPasswordHistoryFile, text);
    if (written) return;
    log.error(fmt::format("failed to record the password's hash: {}. After the next change of the "
                          "password, check `kvcluster status` for extra passwords",
                          written.error().context),
              {{"event", "password_not_recorded"}});
  });
  return {};
}

std::unique_ptr<FileWatcher> watch_password_file(asio::io_context& io, frontend::NodeView& view,
                                                 node::EventLog& log) {
  const std::string path = view.options().password_file;
  if (path.empty()) return nullptr;
  auto watcher = std::make_unique<FileWatcher>(io, std::vector{path}, [path, &view, &log] {
    return [password = settings::read_secret_file("requirepass-file", path), &view, &log] {
      install_password(password, view, log);
    };
  });
  watcher->reload();  // the file may have changed during recovery
  return watcher;
}

}  // namespace kvcluster::server
