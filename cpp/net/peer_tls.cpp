#include "net/peer_tls.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::net {
namespace {

// Both suites use SHA-256, the hash that the pre-shared key is bound to.
constexpr const char* kCiphers = "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256";
constexpr std::array<unsigned char, 2> kKeyCipher = {0x13, 0x01};  // TLS_AES_128_GCM_SHA256
constexpr std::array<unsigned char, 15> kProtocol = {14,  'k', 'v', 'c', 'l', 'u', 's', 't',
                                                     'e', 'r', '-', 'p', 'e', 'e', 'r'};

std::array<unsigned char, 32> derive(BytesView secret, BytesView label) {
  std::array<unsigned char, 32> bytes{};
  unsigned int size = 0;
  const auto* digest = ::HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
                              reinterpret_cast<const unsigned char*>(label.data()), label.size(),
                              bytes.data(), &size);
  KV_CHECK(digest != nullptr && size == bytes.size(), "HMAC-SHA256 failed");
  return bytes;
}

int choose_protocol(SSL* /*ssl*/, const unsigned char** chosen, unsigned char* size,
                    const unsigned char* offered, unsigned int offered_size, void* /*argument*/) {
  unsigned char* found = nullptr;
  const int result = SSL_select_next_proto(&found, size, kProtocol.data(), kProtocol.size(),
                                           offered, offered_size);
  *chosen = found;
  return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

// Peers offer kProtocol through ALPN. Any other handshake is suspended, so that the listener can
// pass the connection to ServerTls.
int on_client_hello(SSL* ssl, int* /*alert*/, void* /*argument*/) {
  const unsigned char* offered = nullptr;
  std::size_t size = 0;
  SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_application_layer_protocol_negotiation, &offered,
                            &size);
  const BytesView name(reinterpret_cast<const char*>(kProtocol.data()), kProtocol.size());
  const BytesView names(reinterpret_cast<const char*>(offered), size);
  return names.contains(name) ? SSL_CLIENT_HELLO_SUCCESS : SSL_CLIENT_HELLO_RETRY;
}

Status verify_peer(SSL* ssl) {
  // Session tickets are disabled, so a resumed session implies that the pre-shared key was used.
  const unsigned char* protocol = nullptr;
  unsigned int protocol_size = 0;
  SSL_get0_alpn_selected(ssl, &protocol, &protocol_size);
  if (SSL_session_reused(ssl) != 1 || protocol_size == 0) {
    return fail(ErrorCode::kWrongIdentity, "the peer did not authenticate with the shared secret");
  }
  return {};
}

// Describes a handshake failure for the operator.
std::string describe_peer_error(SSL* /*ssl*/, unsigned long code) {
  switch (ERR_GET_REASON(code)) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_UNEXPECTED_MESSAGE:
      return "the peer does not use a secret; start all nodes with the same --peer-secret-file";
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
    case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return "the peer has a different secret or none; start all nodes with the same "
             "--peer-secret-file";
    default:
      break;
  }
  const char* reason = ERR_reason_error_string(code);
  return fmt::format("peer authentication failed: {}", reason == nullptr ? "?" : reason);
}

constexpr TlsChannel::Policy kPeerPolicy{
    .verify = verify_peer, .describe_error = describe_peer_error, .is_peer = true};

}  // namespace

PeerTls::Key PeerTls::derive_key(BytesView secret) {
  const auto name = derive(secret, "kvcluster peer name");
  return {fmt::format("{:02x}", fmt::join(name.begin(), name.begin() + 8, "")),
          derive(secret, "kvcluster peer key")};
}

SSL_SESSION* PeerTls::make_session(SSL* ssl, const Key& key) {
  SSL_SESSION* const session = SSL_SESSION_new();
  const SSL_CIPHER* const cipher = SSL_CIPHER_find(ssl, kKeyCipher.data());
  const bool ok = session != nullptr && cipher != nullptr &&
                  SSL_SESSION_set1_master_key(session, key.bytes.data(), key.bytes.size()) == 1 &&
                  SSL_SESSION_set_cipher(session, cipher) == 1 &&
                  SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1;
  KV_CHECK(ok, "OpenSSL rejected the pre-shared key");
  return session;
}

int PeerTls::find_key(SSL* ssl, const unsigned char* name, std::size_t size,
                      SSL_SESSION** session) {
  const auto& self = *static_cast<const PeerTls*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
  const BytesView identity(reinterpret_cast<const char*>(name), size);
  const auto found = std::ranges::find(self.keys_, identity, &Key::name);
  *session = found == self.keys_.end() ? nullptr : make_session(ssl, *found);
  return 1;
}

Result<std::shared_ptr<const PeerTls>> PeerTls::make(BytesView secrets) {
  std::shared_ptr<PeerTls> tls(new PeerTls);
  for (std::size_t offset = 0; offset < secrets.size();) {
    const std::size_t end = std::min(secrets.find('\n', offset), secrets.size());
    const BytesView secret = secrets.substr(offset, end - offset);
    offset = end + 1;
    if (secret.size() < kMinSecretBytes) {
      return fail(ErrorCode::kInvalidArgument,
                  fmt::format("the peer secret must have at least {} random characters. To "
                              "generate one, run: head -c 32 /dev/urandom | base64",
                              kMinSecretBytes));
    }
    tls->keys_.push_back(derive_key(secret));
  }
  if (tls->keys_.empty()) return fail(ErrorCode::kInvalidArgument, "the peer secret is empty");

  SSL_CTX* const context = tls->context_ = SSL_CTX_new(TLS_method());
  KV_CHECK(context != nullptr && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
               SSL_CTX_set_ciphersuites(context, kCiphers) == 1 &&
               SSL_CTX_set_alpn_protos(context, kProtocol.data(), kProtocol.size()) == 0,
           "cannot create a TLS 1.3 context");
  SSL_CTX_set_app_data(context, tls.get());
  configure_tls_context(context);
  SSL_CTX_set_client_hello_cb(context, &on_client_hello, nullptr);
  SSL_CTX_set_alpn_select_cb(context, &choose_protocol, nullptr);
  SSL_CTX_set_psk_find_session_callback(context, &find_key);
  SSL_CTX_set_psk_use_session_callback(
      context, [](SSL* ssl, const EVP_MD* /*hash*/, const unsigned char** name, std::size_t* size,
                  SSL_SESSION** session) {
        const auto& self = *static_cast<const PeerTls*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
        const Key& first = self.keys_.front();
        *name = reinterpret_cast<const unsigned char*>(first.name.data());
        *size = first.name.size();
        *session = make_session(ssl, first);
        return 1;
      });
  return tls;
}

PeerTls::~PeerTls() {
  SSL_CTX_free(context_);
  for (Key& key : keys_) OPENSSL_cleanse(key.bytes.data(), key.bytes.size());
}

std::unique_ptr<TlsChannel> PeerTls::dial() const {
  SSL* const ssl = SSL_new(context_);
  KV_CHECK(ssl != nullptr, "SSL_new failed");
  SSL_set_connect_state(ssl);
  SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);  // no CA is trusted, so any certificate fails
  return std::make_unique<TlsChannel>(ssl, kPeerPolicy);
}

std::unique_ptr<TlsChannel> PeerTls::accept() const {
  SSL* const ssl = SSL_new(context_);
  KV_CHECK(ssl != nullptr, "SSL_new failed");
  SSL_set_accept_state(ssl);
  return std::make_unique<TlsChannel>(ssl, kPeerPolicy);
}

}  // namespace kvcluster::net
