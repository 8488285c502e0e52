// Certificate-based TLS for client connections, optionally with client certificates. A certificate
// never authenticates a peer. See PeerTls for that.
//
// Thread-safety: thread-safe.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "net/tls_channel.hpp"

namespace kvcluster::net {

// Paths of PEM files.
struct CertificateFiles {
  std::string certificate;  // the certificate, followed by its chain
  std::string key;
  std::string ca;  // CAs that verify the remote certificate
};

class ServerTls {
 public:
  // If `files.ca` is set, clients must present a certificate signed by that CA. With
  // `client_cert_optional`, they may also present none.
  // Errors: kInvalidArgument, naming the invalid file.
  [[nodiscard]] static Result<std::shared_ptr<const ServerTls>> load(const CertificateFiles& files,
                                                                     bool client_cert_optional);
  ~ServerTls();
  ServerTls(const ServerTls&) = delete;
  ServerTls& operator=(const ServerTls&) = delete;

  [[nodiscard]] std::unique_ptr<TlsChannel> accept() const;

  // Describes which clients it accepts: "none" if it asks for no certificate, and otherwise
  // "required" or "optional" and a digest of the CAs. Equal texts mean that the same clients pass.
  [[nodiscard]] const std::string& client_check() const { return client_check_; }
  static constexpr const char* kRequiredCheck = "required";

  // The validity period of the certificate.
  [[nodiscard]] std::chrono::sys_seconds not_before() const { return not_before_; }
  [[nodiscard]] std::chrono::sys_seconds not_after() const { return not_after_; }
  // Returns true in the last 14 days, or the last quarter of a short lifetime, and after the
  // expiry.
  [[nodiscard]] bool expires_soon(std::chrono::sys_seconds now) const {
    const std::chrono::seconds period = std::chrono::days(14);
    return not_after_ - now < std::min(period, (not_after_ - not_before_) / 4);
  }

 private:
  explicit ServerTls(ssl_ctx_st* context) : context_(context) {}

  ssl_ctx_st* context_;
  std::string client_check_ = "none";
  std::chrono::sys_seconds not_before_{};
  std::chrono::sys_seconds not_after_{};
};

class ClientTls {
 public:
  // Uses the system trust store if `files.ca` is empty. The client certificate is optional.
  // Errors: kInvalidArgument, naming the invalid file.
  [[nodiscard]] static Result<std::shared_ptr<const ClientTls>> load(const CertificateFiles& files);
  ~ClientTls();
  ClientTls(const ClientTls&) = delete;
  ClientTls& operator=(const ClientTls&) = delete;

  // The server certificate must match `host`, which is a DNS name or an IP address.
  [[nodiscard]] std::unique_ptr<TlsChannel> dial(const std::string& host) const;

 private:
  explicit ClientTls(ssl_ctx_st* context) : context_(context) {}
  ssl_ctx_st* context_;
};

}  // namespace kvcluster::net
