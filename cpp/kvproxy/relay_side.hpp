// One socket of a relay, with the bytes that it could not send yet.
//
// It holds a buffer only while the remote end is too slow. It does not wait for anything itself.
// After start_tls(), its methods take and return plaintext.
#pragma once

#include <asio/ip/tcp.hpp>
#include <cstddef>
#include <memory>
#include <optional>
#include <utility>

#include "base/bytes.hpp"
#include "net/tls_channel.hpp"

namespace kvcluster::kvproxy {

class RelaySide {
 public:
  // Requires: the socket is non-blocking by the first receive() or send().
  explicit RelaySide(asio::ip::tcp::socket connection) : socket(std::move(connection)) {}
  explicit RelaySide(const asio::any_io_executor& executor) : socket(executor) {}

  // The side is blocked until flush() has finished the handshake. A failure breaks it.
  // Requires: nothing has been sent or received.
  void start_tls(std::unique_ptr<net::TlsChannel> channel);
  // Returns the next byte of the socket without consuming it, if one has arrived.
  [[nodiscard]] std::optional<char> peek();
  // Returns the bytes that have arrived, if any. They are valid until the next call on any side.
  [[nodiscard]] BytesView receive();
  // Sends as much as possible, and keeps the rest. Discards the bytes if the side is broken.
  void send(BytesView bytes);
  // Continues the handshake, and sends the bytes that were kept.
  void flush();
  // Half-closes the socket after the bytes that were kept.
  void end_output();
  // Checks for a reset without reading.
  void poll_error();
  void close();
  void reset();

  [[nodiscard]] bool is_blocked() const { return is_handshaking_ || !unsent_.empty(); }
  [[nodiscard]] std::size_t unsent_bytes() const { return unsent_.size(); }
  [[nodiscard]] bool is_handshaking() const { return is_handshaking_; }
  // Returns the event after which flush() can continue.
  [[nodiscard]] asio::socket_base::wait_type flush_event() const;
  // Returns true if receive() may have bytes although the socket is not readable.
  [[nodiscard]] bool has_buffered_input() const;
  // Returns "" unless the side has broken because of a TLS error.
  [[nodiscard]] BytesView tls_error() const { return tls_ ? tls_->last_error() : BytesView(); }
  [[nodiscard]] bool has_input_ended() const { return has_input_ended_; }
  // A broken side cannot send, but may still have input that arrived earlier.
  [[nodiscard]] bool is_broken() const { return is_broken_; }

  asio::ip::tcp::socket socket;
  bool awaits_input = false;
  bool awaits_space = false;
  bool awaits_error = false;

 private:
  // Returns the number of bytes that need not be kept.
  std::size_t write(BytesView bytes);

  std::unique_ptr<net::TlsChannel> tls_;
  Bytes unsent_;
  std::size_t sent_ = 0;  // the part of unsent_ that flush() has sent
  bool is_handshaking_ = false;
  bool has_input_ended_ = false;
  bool has_output_ended_ = false;
  bool is_broken_ = false;
};

}  // namespace kvcluster::kvproxy
