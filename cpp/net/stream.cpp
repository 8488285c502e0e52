#include "net/stream.hpp"

namespace kvcluster::net {
namespace {

// Sixteen TLS records. Their ciphertext is still in the processor's cache when it is sent.
constexpr std::size_t kMaxEncryptedBytes = 256U << 10U;

}  // namespace

void Stream::begin_tls(std::unique_ptr<TlsChannel> tls, BytesView read_ahead,
                       std::function<void(const Status&)> done) {
  tls_ = std::move(tls);
  tls_->assign(read_ahead);
  continue_handshake(std::move(done));
}

Bytes Stream::abort_tls() {
  Bytes received(tls_->received());
  tls_.reset();
  return received;
}

void Stream::continue_handshake(std::function<void(const Status&)> done) {
  const Status status = tls_->handshake(socket_.native_handle());
  if (status || status.error().code != ErrorCode::kBusy) return done(status);
  const auto wait_type = tls_->wants_write() ? Socket::wait_write : Socket::wait_read;
  socket_.async_wait(wait_type, [this, generation = generation_,
                                 done = std::move(done)](const std::error_code& error) mutable {
    if (error || generation != generation_) return done(fail(ErrorCode::kClosed, "closed"));
    continue_handshake(std::move(done));
  });
}

std::size_t Stream::read_some(const asio::mutable_buffer& buffer, std::error_code& error) {
  const std::size_t size =
      tls_->read(socket_.native_handle(), static_cast<char*>(buffer.data()), buffer.size(), error);
  if (size == 0 && !error && buffer.size() > 0) error = asio::error::eof;
  return size;
}

std::size_t Stream::write_some(const asio::const_buffer& bytes, std::error_code& error) {
  if (!tls_) return socket_.write_some(bytes, error);
  return tls_->write(socket_.native_handle(), static_cast<const char*>(bytes.data()), bytes.size(),
                     error);
}

std::size_t Stream::write_some(const std::vector<asio::const_buffer>& buffers,
                               std::error_code& error) {
  if (!tls_) return socket_.write_some(buffers, error);
  // OpenSSL would make a system call for each record of 16 KiB.
  if (encrypted_bytes_ == 0) {
    for (asio::const_buffer rest : buffers) {
      while (rest.size() > 0 && encrypted_bytes_ < kMaxEncryptedBytes) {
        const std::size_t size = tls_->write(
            TlsChannel::kNoSocket, static_cast<const char*>(rest.data()), rest.size(), error);
        if (error) return 0;
        rest += size;
        encrypted_bytes_ += size;
      }
    }
  }
  error = tls_->send_buffered(socket_.native_handle());
  return error ? 0 : std::exchange(encrypted_bytes_, 0);
}

void Stream::shutdown_send() {
  if (tls_) tls_->shutdown(socket_.native_handle());
  std::error_code ignored;  // the remote end may have disconnected
  socket_.shutdown(Socket::shutdown_send, ignored);
}

void Stream::close() {
  ++generation_;
  std::error_code ignored;
  socket_.close(ignored);
  encrypted_bytes_ = 0;
  tls_.reset();
}

}  // namespace kvcluster::net
