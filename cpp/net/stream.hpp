// A connection with the same read and write interface for plaintext and TLS.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/buffer.hpp>
#include <asio/error.hpp>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/post.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <system_error>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "net/tls_channel.hpp"

namespace kvcluster::net {

// Handlers must keep the stream alive. Closing the stream fails all pending operations, even if it
// is reopened before they complete.
class Stream {
 public:
  using Socket = asio::ip::tcp::socket;

  explicit Stream(asio::io_context& io) : socket_(io) {}
  explicit Stream(Socket socket) : socket_(std::move(socket)) {}

  [[nodiscard]] Socket& socket() { return socket_; }
  [[nodiscard]] const Socket& socket() const { return socket_; }
  [[nodiscard]] auto get_executor() { return socket_.get_executor(); }

  // Starts a TLS handshake. `read_ahead` holds the bytes already read from the socket. `done` may
  // be called synchronously.
  void begin_tls(std::unique_ptr<TlsChannel> tls, BytesView read_ahead,
                 std::function<void(const Status&)> done);
  // Switches to a TLS channel that has already completed its handshake.
  void adopt_tls(std::unique_ptr<TlsChannel> tls) { tls_ = std::move(tls); }
  // Undoes begin_tls() after the handshake failed with kNotFound. Returns all bytes received.
  [[nodiscard]] Bytes abort_tls();
  [[nodiscard]] bool in_tls() const { return tls_ != nullptr; }
  // Returns true if the remote end authenticated with the peer secret.
  [[nodiscard]] bool is_authenticated_peer() const {
    return tls_ != nullptr && tls_->is_authenticated_peer();
  }

  // These behave like the Asio socket functions. End of input is reported as asio::error::eof.
  template <typename Handler>
  void async_read_some(const asio::mutable_buffer& buffer, Handler handler) {
    if (!tls_) return socket_.async_read_some(buffer, std::move(handler));
    if (tls_->has_buffered_input()) {
      return asio::post(get_executor(), [this, generation = generation_, buffer,
                                         handler = std::move(handler)]() mutable {
        read_tls(generation, buffer, std::move(handler));
      });
    }
    wait_to_read(buffer, std::move(handler));
  }
  std::size_t write_some(const asio::const_buffer& bytes, std::error_code& error);
  // Writes as much of `buffers` as possible in one call. After would_block, the next write must
  // use this overload and start with the same bytes.
  std::size_t write_some(const std::vector<asio::const_buffer>& buffers, std::error_code& error);

  // Shuts down the sending side of the connection.
  void shutdown_send();
  void close();

 private:
  template <typename Handler>
  void wait_to_read(const asio::mutable_buffer& buffer, Handler handler) {
    socket_.async_wait(Socket::wait_read,
                       [this, generation = generation_, buffer,
                        handler = std::move(handler)](const std::error_code& wait_error) mutable {
                         if (wait_error) return handler(wait_error, std::size_t{0});
                         read_tls(generation, buffer, std::move(handler));
                       });
  }
  template <typename Handler>
  void read_tls(std::uint64_t generation, const asio::mutable_buffer& buffer, Handler handler) {
    std::error_code error = check_generation(generation);
    const std::size_t size = error ? 0 : read_some(buffer, error);
    if (error == asio::error::would_block) return wait_to_read(buffer, std::move(handler));
    handler(error, size);
  }
  [[nodiscard]] std::error_code check_generation(std::uint64_t generation) const {
    return generation == generation_ ? std::error_code() : asio::error::operation_aborted;
  }
  std::size_t read_some(const asio::mutable_buffer& buffer, std::error_code& error);
  void continue_handshake(std::function<void(const Status&)> done);

  Socket socket_;
  std::unique_ptr<TlsChannel> tls_;
  std::uint64_t generation_ = 0;     // incremented by close()
  std::size_t encrypted_bytes_ = 0;  // plaintext whose records are not completely sent
};

}  // namespace kvcluster::net
