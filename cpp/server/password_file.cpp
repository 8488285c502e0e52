#include "server/password_file.hpp"

#include <fmt/format.h>

#include "settings/secret_file.hpp"

namespace kvcluster::server {
namespace {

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

std::unique_ptr<net::FileWatcher> watch_password_file(asio::io_context& io,
                                                      frontend::NodeView& view,
                                                      node::EventLog& log) {
  const std::string path = view.options().password_file;
  if (path.empty()) return nullptr;
  auto watcher = std::make_unique<net::FileWatcher>(io, std::vector{path}, [path, &view, &log] {
    return [password = settings::read_secret_file("requirepass-file", path), &view, &log] {
      install_password(password, view, log);
    };
  });
  watcher->reload();  // the file may have changed during recovery
  return watcher;
}

}  // namespace kvcluster::server
