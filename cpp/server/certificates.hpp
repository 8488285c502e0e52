// Manages the TLS certificate that this node presents to clients. The certificate is loaded at
// startup, and again when its files change or reload() is called. Invalid files are logged and the
// current certificate stays in use. An approaching expiry is also logged.
//
// Thread-safety: use only on the event loop. Reloads and handshakes run on worker threads.
#pragma once

#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <asio/thread_pool.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "net/certificate_tls.hpp"
#include "net/file_watcher.hpp"
#include "net/tls_handshakes.hpp"
#include "node/event_log.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::server {

class Certificates {
 public:
  // Returns nullptr if no certificate is configured. `io` and `log` must outlive the result.
  // Errors: kInvalidArgument, naming the invalid file.
  [[nodiscard]] static Result<std::unique_ptr<Certificates>> open(
      asio::io_context& io, const settings::NodeOptions& options, node::EventLog& log);
  ~Certificates();
  Certificates(const Certificates&) = delete;
  Certificates& operator=(const Certificates&) = delete;

  // Returns a separate set of handshakes, so that one port cannot use up the limit of another.
  [[nodiscard]] std::shared_ptr<net::TlsHandshakes> add_handshakes(
      const net::TlsHandshakes::Options& options);
  [[nodiscard]] std::uint64_t handshake_failures() const;
  void reload() { watcher_.reload(); }

  [[nodiscard]] const std::string& client_check() const { return current_->client_check(); }
  [[nodiscard]] std::uint64_t days_left() const;
  // Also true once the certificate has expired.
  [[nodiscard]] bool expires_soon() const;

 private:
  using LoadResult = Result<std::shared_ptr<const net::ServerTls>>;

  Certificates(asio::io_context& io, const settings::NodeOptions& options, node::EventLog& log);
  [[nodiscard]] LoadResult load() const;

  void arm_timer();
  void install(const LoadResult& loaded);
  void check_validity();
  void log_handshake_failure(const std::string& remote, const std::string& reason);

  asio::io_context& io_;
  const net::CertificateFiles files_;
  const bool client_cert_optional_;
  node::EventLog& log_;
  asio::thread_pool worker_{1};
  std::vector<std::shared_ptr<net::TlsHandshakes>> handshakes_;
  std::shared_ptr<const net::ServerTls> current_;
  asio::steady_timer timer_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for handlers that outlive this
  std::chrono::steady_clock::time_point next_failure_log_{};
  std::uint64_t suppressed_failures_ = 0;
  net::FileWatcher watcher_;
};

}  // namespace kvcluster::server
