// The proxy's certificate and CAs. They are loaded again when their files change. Invalid files are
// then logged, and the current ones stay in use.
//
// A `client_check` is a node's net::ServerTls::client_check().
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "net/certificate_tls.hpp"
#include "net/file_watcher.hpp"
#include "proxy/status_pages.hpp"

namespace kvcluster::kvproxy {

class ProxyTls {
 public:
  using Log = void (*)(std::string_view line);

  // The paths are empty if the proxy has no certificate.
  ProxyTls(net::CertificateFiles files, Log log) : files_(std::move(files)), log_(log) {}

  // Errors: kInvalidArgument, naming the invalid file.
  [[nodiscard]] Status open();
  // Reloads the files while the result exists. It is null without a certificate.
  [[nodiscard]] std::unique_ptr<net::FileWatcher> watch(asio::io_context& io,
                                                        std::function<void()> on_renewed);

  // Returns why the proxy cannot terminate TLS for a node with this check, or "" if it can.
  [[nodiscard]] std::string obstacle(const std::string& client_check) const;
  // Requires: obstacle() is empty.
  [[nodiscard]] std::unique_ptr<net::TlsChannel> accept(const std::string& client_check) const;
  // Presents the proxy's certificate only if the check requires one from the client. A node that
  // has become stricter therefore refuses the connection itself. Requires: there is a certificate.
  [[nodiscard]] std::unique_ptr<net::TlsChannel> dial(const std::string& client_check,
                                                      std::string host) const;

  [[nodiscard]] proxy::TlsStatus status() const;
  // Logs each reason once.
  void log_passing_through(const std::string& reason);
  // Logs at most one failure a minute.
  void log_client_failure(std::string reason, Instant now);

 private:
  struct Contexts {
    std::vector<std::shared_ptr<const net::ServerTls>> servers;  // one for each possible check
    std::shared_ptr<const net::ClientTls> anonymous;
    std::shared_ptr<const net::ClientTls> certified;

    [[nodiscard]] bool is_valid_now() const;
    [[nodiscard]] const net::ServerTls* server(const std::string& client_check) const;
  };

  [[nodiscard]] Result<Contexts> load() const;
  [[nodiscard]] bool install(Result<Contexts> loaded);

  const net::CertificateFiles files_;
  const Log log_;
  Contexts contexts_;
  Instant next_failure_log_{};
  std::set<std::string> logged_reasons_;
  std::string last_reason_;
};

}  // namespace kvcluster::kvproxy
