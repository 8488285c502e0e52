// The OpenSSL state of one TLS connection. The factory determines how the remote end is
// authenticated: PeerTls uses the shared secret, and ServerTls and ClientTls use certificates.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <system_error>

#include "base/bytes.hpp"
#include "base/result.hpp"

struct ssl_ctx_st;
struct ssl_st;

namespace kvcluster::net {

// Each call takes the socket as an argument, because its descriptor may change.
//
// Thread-safety: not thread-safe, but successive calls may come from different threads.
class TlsChannel {
 public:
  // How to verify the remote end and describe errors.
  struct Policy {
    // Performs additional checks on a completed handshake.
    Status (*verify)(ssl_st* ssl);
    // Returns a message for an OpenSSL error code.
    std::string (*describe_error)(ssl_st* ssl, unsigned long error);
    bool is_peer = false;  // a completed handshake authenticates a peer
  };

  // Requires: `policy` has static storage duration.
  TlsChannel(ssl_st* ssl, const Policy& policy);
  ~TlsChannel();
  TlsChannel(const TlsChannel&) = delete;
  TlsChannel& operator=(const TlsChannel&) = delete;

  // Supplies the bytes that were read from the socket before TLS started.
  void assign(BytesView read_ahead) { input_ = read_ahead; }

  // Advances the handshake. Errors:
  //   kBusy: call again when the socket is ready. See wants_write().
  //   kClosed: the connection was closed.
  //   kWrongIdentity: negotiation or authentication failed.
  //   kNotFound: the remote end did not offer the peer protocol. Nothing was sent, so another
  //     channel can take over with received().
  [[nodiscard]] Status handshake(int socket);
  [[nodiscard]] bool wants_write() const { return wants_write_; }
  [[nodiscard]] BytesView received() const { return input_; }
  [[nodiscard]] bool is_authenticated_peer() const { return !handshaking_ && policy_->is_peer; }

  // These allow the handshake to be computed on another thread. handshake(kNoSocket) consumes the
  // input from receive() and buffers its output for send_buffered(). Both return socket errors.
  // write(kNoSocket) buffers its output too, so that one system call can send many records.
  static constexpr int kNoSocket = -1;
  std::error_code receive(int socket);
  std::error_code send_buffered(int socket);

  // These behave like read_some() and write_some() on a non-blocking socket. After a partial write,
  // the next write must start with the unsent bytes.
  std::size_t read(int socket, char* buffer, std::size_t size, std::error_code& error);
  std::size_t write(int socket, const char* data, std::size_t size, std::error_code& error);
  // Returns true if read() may return data even though the socket is not readable.
  [[nodiscard]] bool has_buffered_input() const;
  // Describes the last TLS protocol error.
  [[nodiscard]] const std::string& last_error() const { return last_error_; }
  // Sends a close_notify alert.
  void shutdown(int socket);

 private:
  friend struct SocketBio;
  [[nodiscard]] std::error_code translate_error(int result);
  [[nodiscard]] std::error_code fill(int socket);

  ssl_st* ssl_;
  const Policy* policy_;
  int socket_ = kNoSocket;  // the socket of the current call
  Bytes input_;             // retains all input until the handshake completes
  std::size_t input_consumed_ = 0;
  Bytes output_;  // for send_buffered()
  std::string last_error_;
  std::uint32_t writes_ = 0;  // since the last key update
  bool handshaking_ = true;
  bool wants_write_ = false;
  bool eof_received_ = false;
};

// Applies the options that all TLS contexts share.
void configure_tls_context(ssl_ctx_st* context);

}  // namespace kvcluster::net
