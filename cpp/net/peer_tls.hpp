// TLS 1.3 between peers, authenticated with a pre-shared key (RFC 8446, 2.2) instead of
// certificates. Without the shared secret, an attacker cannot impersonate a peer, or read or modify
// peer traffic. See "Peer frames" in docs/internals/format.md for the key derivation.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "net/tls_channel.hpp"

struct ssl_session_st;

namespace kvcluster::net {

class PeerTls {
 public:
  static constexpr std::size_t kMinSecretBytes = 32;

  // `secrets` has one secret per line. The first is used for dialing, and all are accepted.
  // Errors: kInvalidArgument if there is no secret or one is too short.
  [[nodiscard]] static Result<std::shared_ptr<const PeerTls>> make(BytesView secrets);
  ~PeerTls();
  PeerTls(const PeerTls&) = delete;
  PeerTls& operator=(const PeerTls&) = delete;

  [[nodiscard]] std::unique_ptr<TlsChannel> dial() const;
  // The channel sends nothing unless the caller offers the peer protocol. See
  // TlsChannel::handshake().
  [[nodiscard]] std::unique_ptr<TlsChannel> accept() const;

 private:
  struct Key {
    std::string name;
    std::array<unsigned char, 32> bytes{};
  };
  PeerTls() = default;
  [[nodiscard]] static Key derive_key(BytesView secret);
  [[nodiscard]] static ssl_session_st* make_session(ssl_st* ssl, const Key& key);
  static int find_key(ssl_st* ssl, const unsigned char* name, std::size_t size,
                      ssl_session_st** session);

  std::vector<Key> keys_;
  ssl_ctx_st* context_ = nullptr;
};

}  // namespace kvcluster::net
