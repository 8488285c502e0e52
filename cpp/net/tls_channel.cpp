#include "net/tls_channel.hpp"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <algorithm>
#include <asio/error.hpp>
#include <cerrno>

#include "base/check.hpp"

namespace kvcluster::net {
namespace {

constexpr std::size_t kReadAhead = 16U << 10U;  // avoids a separate read for each record header
// Fits a long certificate chain, and limits the memory of an unauthenticated connection.
constexpr std::size_t kMaxHandshakeBytes = 64U << 10U;
// Well below the AES-GCM limit on records per key (RFC 8446, 5.5).
constexpr std::uint32_t kMaxWritesPerKey = 1U << 23U;

std::error_code system_error(int number) {
  if (number == EAGAIN || number == EWOULDBLOCK) return asio::error::would_block;
  return {number, std::system_category()};
}

}  // namespace

// An OpenSSL BIO that reads through the channel's input buffer and never raises SIGPIPE.
struct SocketBio {
  static BIO_METHOD* method() {
    static BIO_METHOD* const kMethod = [] {
      BIO_METHOD* bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
      KV_CHECK(bio_method != nullptr && BIO_meth_set_read(bio_method, &read) == 1 &&
                   BIO_meth_set_write(bio_method, &write) == 1 &&
                   BIO_meth_set_ctrl(bio_method, &ctrl) == 1,
               "cannot create the BIO method");
      return bio_method;
    }();
    return kMethod;
  }

  static int read(BIO* bio, char* buffer, int size) {
    auto& channel = *static_cast<TlsChannel*>(BIO_get_data(bio));
    BIO_clear_retry_flags(bio);
    if (channel.input_consumed_ == channel.input_.size()) {
      const std::error_code error = channel.fill(channel.socket_);
      if (error == asio::error::eof) return 0;
      if (error) {
        if (error == asio::error::would_block) BIO_set_retry_read(bio);
        errno = error.value();
        return -1;
      }
    }
    const std::size_t count =
        std::min(channel.input_.size() - channel.input_consumed_, static_cast<std::size_t>(size));
    std::copy_n(channel.input_.data() + channel.input_consumed_, count, buffer);
    channel.input_consumed_ += count;
    return static_cast<int>(count);
  }

  static int write(BIO* bio, const char* data, int size) {
    auto& channel = *static_cast<TlsChannel*>(BIO_get_data(bio));
    const BytesView bytes(data, static_cast<std::size_t>(size));
    BIO_clear_retry_flags(bio);
    // A record must not overtake those that wait for send_buffered().
    if (channel.socket_ == TlsChannel::kNoSocket || !channel.output_.empty()) {
      channel.output_ += bytes;
      return size;
    }
    const ssize_t sent = send(channel.socket_, bytes);
    if (sent < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) BIO_set_retry_write(bio);
    return static_cast<int>(sent);
  }

  static ssize_t send(int socket, BytesView bytes) {
    for (;;) {
      const ssize_t sent = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent >= 0 || errno != EINTR) return sent;
    }
  }

  static long ctrl(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
    return command == BIO_CTRL_FLUSH ? 1 : 0;
  }
};

void configure_tls_context(SSL_CTX* context) {
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                SSL_MODE_RELEASE_BUFFERS);
  // Disable tickets, so that a resumed session always implies the peer secret.
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
  KV_CHECK(SSL_CTX_set_num_tickets(context, 0) == 1, "cannot disable session tickets");
}

TlsChannel::TlsChannel(ssl_st* ssl, const Policy& policy) : ssl_(ssl), policy_(&policy) {
  BIO* const bio = BIO_new(SocketBio::method());
  KV_CHECK(ssl_ != nullptr && bio != nullptr, "cannot allocate the SSL or BIO object");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
}

TlsChannel::~TlsChannel() { SSL_free(ssl_); }

// Reads the available input. Handshake input is retained, because another channel may take over.
std::error_code TlsChannel::fill(int socket) {
  if (socket == kNoSocket) return asio::error::would_block;
  if (!handshaking_) {
    input_.clear();
    input_consumed_ = 0;
  }
  const std::size_t buffered = input_.size();
  if (buffered > kMaxHandshakeBytes) return std::make_error_code(std::errc::message_size);
  ssize_t received = -1;
  int error = 0;
  input_.resize_and_overwrite(buffered + kReadAhead, [&](char* buffer, std::size_t /*size*/) {
    do {
      received = ::recv(socket, buffer + buffered, kReadAhead, 0);
      error = errno;
    } while (received < 0 && error == EINTR);
    return buffered + static_cast<std::size_t>(std::max<ssize_t>(received, 0));
  });
  if (received > 0) return {};
  if (received < 0) return system_error(error);
  eof_received_ = true;
  return asio::error::eof;
}

std::error_code TlsChannel::receive(int socket) { return fill(socket); }

std::error_code TlsChannel::send_buffered(int socket) {
  while (!output_.empty()) {
    const ssize_t sent = SocketBio::send(socket, output_);
    if (sent < 0) return system_error(errno);
    output_.erase(0, static_cast<std::size_t>(sent));
  }
  return {};
}

std::error_code TlsChannel::translate_error(int result) {
  const int saved_errno = errno;
  const int ssl_error = SSL_get_error(ssl_, result);
  wants_write_ = ssl_error == SSL_ERROR_WANT_WRITE;
  if (ssl_error == SSL_ERROR_WANT_READ || ssl_error == SSL_ERROR_WANT_WRITE) {
    return asio::error::would_block;
  }
  if (ssl_error == SSL_ERROR_SYSCALL && saved_errno != 0 && !eof_received_)
    return {saved_errno, std::system_category()};
  if (ssl_error != SSL_ERROR_SSL) return {};  // end of input
  const unsigned long error = ERR_peek_error();
  if (ERR_GET_REASON(error) == SSL_R_UNEXPECTED_EOF_WHILE_READING) return {};
  last_error_ = policy_->describe_error(ssl_, error);
  return std::make_error_code(std::errc::protocol_error);
}

Status TlsChannel::handshake(int socket) {
  socket_ = socket;
  ERR_clear_error();
  errno = 0;
  const int result = SSL_do_handshake(ssl_);
  if (result == 1) {
    KV_TRY(policy_->verify(ssl_));
    handshaking_ = false;
    input_.erase(0, input_consumed_);
    input_.shrink_to_fit();
    input_consumed_ = 0;
    return {};
  }
  if (SSL_get_error(ssl_, result) == SSL_ERROR_WANT_CLIENT_HELLO_CB) {
    return fail(ErrorCode::kNotFound, "the remote end did not offer the peer protocol");
  }
  const std::error_code error = translate_error(result);
  if (error == asio::error::would_block)
    return fail(ErrorCode::kBusy, "the handshake is in progress");
  if (error == std::errc::protocol_error) return fail(ErrorCode::kWrongIdentity, last_error_);
  return fail(ErrorCode::kClosed, error ? error.message() : "closed during the handshake");
}

std::size_t TlsChannel::read(int socket, char* buffer, std::size_t size, std::error_code& error) {
  socket_ = socket;
  ERR_clear_error();
  errno = 0;
  std::size_t received = 0;
  const int result = SSL_read_ex(ssl_, buffer, size, &received);
  error = result == 1 ? std::error_code() : translate_error(result);
  if (input_consumed_ == input_.size()) {  // free the buffer, because most connections are idle
    Bytes().swap(input_);
    input_consumed_ = 0;
  }
  return received;
}

std::size_t TlsChannel::write(int socket, const char* data, std::size_t size,
                              std::error_code& error) {
  error = {};
  if (size == 0) return 0;
  socket_ = socket;
  ERR_clear_error();
  errno = 0;
  std::size_t sent = 0;
  const int result = SSL_write_ex(ssl_, data, size, &sent);
  if (result == 1) {
    // Update the key only after a successful write. OpenSSL rejects it while a retry is pending.
    if (++writes_ >= kMaxWritesPerKey && SSL_version(ssl_) == TLS1_3_VERSION &&
        SSL_key_update(ssl_, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
      writes_ = 0;
    }
    return sent;
  }
  error = translate_error(result);
  if (!error) error = std::make_error_code(std::errc::broken_pipe);
  return 0;
}

bool TlsChannel::has_buffered_input() const {
  return input_consumed_ < input_.size() || SSL_pending(ssl_) > 0;
}

void TlsChannel::shutdown(int socket) {
  socket_ = socket;
  ERR_clear_error();
  if (SSL_is_init_finished(ssl_) == 1) SSL_shutdown(ssl_);
}

}  // namespace kvcluster::net
