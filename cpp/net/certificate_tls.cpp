#include "net/certificate_tls.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <fstream>
#include <optional>
#include <set>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::net {
namespace {

using std::chrono::sys_seconds;

constexpr const char* kPemAdvice = "The file must be PEM text in UTF-8, with LF or CRLF line ends";

auto invalid_file(const std::string& path, BytesView reason) {
  return fail(ErrorCode::kInvalidArgument, fmt::format("{}: {}", path, reason));
}

std::string openssl_reason(unsigned long error) {
  const char* reason = ERR_reason_error_string(error);
  return reason == nullptr ? "unknown TLS error" : reason;
}

Status check_readable(const std::string& path) {
  errno = 0;
  if (std::ifstream(path).peek() != std::ifstream::traits_type::eof()) return {};
  return invalid_file(path, errno == 0 ? "the file is empty" : std::strerror(errno));
}

Status check_key_permissions(const std::string& path) {
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0 || (info.st_mode & S_IWOTH) == 0) return {};
  return invalid_file(path, "the key file is world-writable; run chmod 600 on it");
}

// Makes loading an encrypted key fail instead of prompting for the passphrase.
int reject_passphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* was_requested) {
  *static_cast<bool*>(was_requested) = true;
  return -1;
}

Status load_key_pair(SSL_CTX* context, const CertificateFiles& files) {
  KV_TRY(check_readable(files.certificate));
  KV_TRY(check_readable(files.key));
  ERR_clear_error();
  if (SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()) != 1) {
    return invalid_file(files.certificate,
                        fmt::format("no usable PEM certificate found ({}). {}",
                                    openssl_reason(ERR_peek_last_error()), kPemAdvice));
  }
  bool has_passphrase = false;
  SSL_CTX_set_default_passwd_cb(context, &reject_passphrase);
  SSL_CTX_set_default_passwd_cb_userdata(context, &has_passphrase);
  const bool loaded =
      SSL_CTX_use_PrivateKey_file(context, files.key.c_str(), SSL_FILETYPE_PEM) == 1;
  SSL_CTX_set_default_passwd_cb_userdata(context, nullptr);
  SSL_CTX_set_default_passwd_cb(context, nullptr);
  // OpenSSL keeps one pair for each type of key, so it loads an EC key beside an RSA certificate.
  if (loaded && SSL_CTX_check_private_key(context) == 1) return check_key_permissions(files.key);
  if (has_passphrase) {
    return invalid_file(files.key,
                        "keys with a passphrase are not supported; decrypt the key with openssl "
                        "pkey and make it readable only by its owner");
  }
  const int reason = ERR_GET_REASON(ERR_peek_last_error());
  if (loaded || reason == X509_R_KEY_VALUES_MISMATCH || reason == X509_R_KEY_TYPE_MISMATCH) {
    return invalid_file(
        files.key, fmt::format("the key does not match the certificate in {}", files.certificate));
  }
  return invalid_file(files.key, fmt::format("no PEM private key found. {}", kPemAdvice));
}

Status load_ca(SSL_CTX* context, const std::string& ca) {
  KV_TRY(check_readable(ca));
  if (SSL_CTX_load_verify_file(context, ca.c_str()) == 1) return {};
  return invalid_file(ca, fmt::format("no PEM CA certificate found. {}", kPemAdvice));
}

// The digest does not depend on the order of the certificates or on the format of their file.
std::string digest_of_cas(SSL_CTX* context) {
  std::set<Bytes> certificates;
  auto* const stored = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
  KV_CHECK(stored != nullptr, "cannot list the CA certificates");
  for (int index = 0; index < sk_X509_num(stored); ++index) {
    const X509* const certificate = sk_X509_value(stored, index);
    unsigned char* encoded = nullptr;
    const int size = i2d_X509_AUX(certificate, &encoded);  // includes its trust settings
    KV_CHECK(size > 0, "cannot encode a CA certificate");
    certificates.emplace(encoded, encoded + size);
    OPENSSL_free(encoded);
  }
  sk_X509_pop_free(stored, X509_free);
  Bytes all;
  for (const Bytes& certificate : certificates) all += certificate;
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  KV_CHECK(EVP_Digest(all.data(), all.size(), digest.data(), nullptr, EVP_sha256(), nullptr) == 1,
           "cannot compute SHA-256");
  std::string text;
  for (const unsigned char byte : digest) text += fmt::format("{:02x}", byte);
  return text;
}

SSL_CTX* make_context(const SSL_METHOD* method) {
  SSL_CTX* const context = SSL_CTX_new(method);
  KV_CHECK(context != nullptr && SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1,
           "cannot create a TLS 1.2 context");
  configure_tls_context(context);
  return context;
}

// OpenSSL also loads keys with which no handshake succeeds, such as those for DSA or secp256k1.
bool answers_hello(SSL_CTX* context) {
  using Connection = std::unique_ptr<SSL, decltype(&SSL_free)>;
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> client_context(
      make_context(TLS_client_method()), &SSL_CTX_free);
  const Connection client(SSL_new(client_context.get()), &SSL_free);
  const Connection server(SSL_new(context), &SSL_free);
  BIO* client_end = nullptr;
  BIO* server_end = nullptr;
  KV_CHECK(client && server && BIO_new_bio_pair(&client_end, 0, &server_end, 0) == 1,
           "cannot allocate the SSL or BIO object");
  SSL_set_bio(client.get(), client_end, client_end);
  SSL_set_bio(server.get(), server_end, server_end);
  SSL_connect(client.get());
  ERR_clear_error();
  return SSL_get_error(server.get(), SSL_accept(server.get())) != SSL_ERROR_SSL;
}

std::optional<sys_seconds> to_sys_seconds(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return std::nullopt;
  return sys_seconds(std::chrono::seconds(::timegm(&parts)));
}

// Describes a TLS failure on an accepted connection, for the server log.
std::string describe_accept_error(SSL* ssl, unsigned long error) {
  switch (ERR_GET_REASON(error)) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "the client sent no certificate, but --tls-ca-file requires one";
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return fmt::format("client certificate verification failed: {}",
                         X509_verify_cert_error_string(SSL_get_verify_result(ssl)));
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
      return "the client does not trust the CA of this node's certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "the client reports that this node's certificate has expired";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
      return "the client rejected this node's certificate";
    default:
      return openssl_reason(error);
  }
}

// Describes a TLS failure on a dialed connection, for the user of the client.
std::string describe_dial_error(SSL* ssl, unsigned long error) {
  switch (ERR_GET_REASON(error)) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      break;
    case SSL_R_WRONG_VERSION_NUMBER:
      return "the server does not use TLS; try without --tls";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
      return "the server requires a client certificate; set --cert and --key";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
      return fmt::format("the server rejected the client certificate ({})", openssl_reason(error));
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "the server rejected the client certificate, which has expired; renew it, such as "
             "with `kvcluster init --renew`";
    default:
      return openssl_reason(error);
  }
  const long result = SSL_get_verify_result(ssl);
  switch (result) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return "the server certificate is for another host; connect using a name that it lists";
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "the server certificate has expired; renew it, such as with `kvcluster init --renew`";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return "the server certificate is not signed by a trusted CA; specify the CA with --cacert";
    default:
      return fmt::format("server certificate verification failed: {}",
                         X509_verify_cert_error_string(result));
  }
}

Status accept_any(SSL* /*ssl*/) { return {}; }  // OpenSSL has already verified the certificate

constexpr TlsChannel::Policy kAcceptPolicy{.verify = accept_any,
                                           .describe_error = describe_accept_error};
constexpr TlsChannel::Policy kDialPolicy{.verify = accept_any,
                                         .describe_error = describe_dial_error};

}  // namespace

Result<std::shared_ptr<const ServerTls>> ServerTls::load(const CertificateFiles& files,
                                                         bool client_cert_optional) {
  SSL_CTX* const context = make_context(TLS_server_method());
  std::shared_ptr<ServerTls> tls(new ServerTls(context));
  KV_TRY(load_key_pair(context, files));
  if (!answers_hello(context)) {
    return invalid_file(files.certificate,
                        fmt::format("TLS cannot use this certificate ({}). Issue one for an RSA "
                                    "key, or for an EC key on the curve P-256",
                                    openssl_reason(ERR_peek_last_error())));
  }
  const X509* const certificate = SSL_CTX_get0_certificate(context);
  const auto not_before = to_sys_seconds(X509_get0_notBefore(certificate));
  const auto not_after = to_sys_seconds(X509_get0_notAfter(certificate));
  if (!not_before || !not_after)
    return invalid_file(files.certificate, "the certificate has an invalid date. Issue a new one");
  tls->not_before_ = *not_before;
  tls->not_after_ = *not_after;
  if (files.ca.empty()) return tls;
  KV_TRY(load_ca(context, files.ca));
  SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(files.ca.c_str()));
  SSL_CTX_set_verify(context,
                     SSL_VERIFY_PEER | (client_cert_optional ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT),
                     nullptr);
  tls->client_check_ = fmt::format("{} {}", client_cert_optional ? "optional" : kRequiredCheck,
                                   digest_of_cas(context));
  return tls;
}

ServerTls::~ServerTls() { SSL_CTX_free(context_); }

std::unique_ptr<TlsChannel> ServerTls::accept() const {
  SSL* const ssl = SSL_new(context_);
  KV_CHECK(ssl != nullptr, "SSL_new failed");
  SSL_set_accept_state(ssl);
  return std::make_unique<TlsChannel>(ssl, kAcceptPolicy);
}

Result<std::shared_ptr<const ClientTls>> ClientTls::load(const CertificateFiles& files) {
  SSL_CTX* const context = make_context(TLS_client_method());
  std::shared_ptr<const ClientTls> tls(new ClientTls(context));
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  if (files.ca.empty()) {
    SSL_CTX_set_default_verify_paths(context);
  } else {
    KV_TRY(load_ca(context, files.ca));
  }
  if (!files.certificate.empty()) KV_TRY(load_key_pair(context, files));
  return tls;
}

ClientTls::~ClientTls() { SSL_CTX_free(context_); }

std::unique_ptr<TlsChannel> ClientTls::dial(const std::string& host) const {
  SSL* const ssl = SSL_new(context_);
  KV_CHECK(ssl != nullptr, "SSL_new failed");
  SSL_set_connect_state(ssl);
  X509_VERIFY_PARAM* const params = SSL_get0_param(ssl);
  if (X509_VERIFY_PARAM_set1_ip_asc(params, host.c_str()) != 1) {
    const bool host_set = X509_VERIFY_PARAM_set1_host(params, host.c_str(), 0) == 1 &&
                          SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
    KV_CHECK(host_set, "OpenSSL rejected the host name");
  }
  return std::make_unique<TlsChannel>(ssl, kDialPolicy);
}

}  // namespace kvcluster::net
