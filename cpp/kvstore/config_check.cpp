#include "kvstore/config_check.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <vector>

#include "net/certificate_tls.hpp"
#include "server/access_settings.hpp"
#include "server/server.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::kvstore {
namespace {

Status check_certificate(const settings::NodeOptions& options) {
  if (options.tls_cert_file.empty()) return {};
  const auto tls =
      net::ServerTls::load({options.tls_cert_file, options.tls_key_file, options.client_ca_file()},
                           options.tls_auth_clients == settings::TlsAuthClients::kOptional);
  if (!tls) return std::unexpected(tls.error());
  const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
  if ((*tls)->not_before() <= now && now < (*tls)->not_after()) return {};
  return fail(ErrorCode::kInvalidArgument,
              fmt::format("the certificate in {} {}. Replace the file or correct the clock",
                          options.tls_cert_file,
                          now < (*tls)->not_before() ? "is not valid yet" : "has expired"));
}

// `max_missing` is the number of trailing path components that the node would create.
Status check_writable(BytesView flag, const std::string& name, std::size_t max_missing) {
  std::filesystem::path path = std::filesystem::path(".") / name;
  for (std::size_t missing = 0; ::access(path.c_str(), W_OK) != 0; ++missing) {
    if (errno != ENOENT || missing == max_missing || !path.has_parent_path()) {
      return fail(ErrorCode::kInvalidArgument, fmt::format("{}: cannot write to {}: {}", flag,
                                                           path.native(), std::strerror(errno)));
    }
    path = path.parent_path();
  }
  return {};
}

std::vector<std::string> setting_lines(const settings::NodeOptions& options) {
  std::vector<std::string> lines;
  settings::for_each_setting(
      options, [&lines](const settings::Setting& setting, const auto& value) {
        if (setting.unit == settings::kNoFlag) return;
        lines.push_back(fmt::format("{} = {}\n", setting.name, text_of(setting, value)));
      });
  return lines;
}

}  // namespace

Result<std::string> check_configuration(const settings::NodeOptions& options) {
  KV_TRY(server::check_storage_library());
  KV_TRY(check_certificate(options));
  KV_TRY(server::read_access_settings(options));
  KV_TRY(check_writable("--data-dir", options.data_dir + "/", SIZE_MAX));
  if (!options.log_file.empty()) KV_TRY(check_writable("--log-file", options.log_file, 1));
  const std::vector<std::string> defaults = setting_lines({});
  std::string report;
  for (const std::string& line : setting_lines(options)) {
    if (std::ranges::find(defaults, line) == defaults.end()) report += line;
  }
  return report + "Configuration OK";
}

}  // namespace kvcluster::kvstore
