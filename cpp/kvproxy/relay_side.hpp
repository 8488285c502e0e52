// One socket of a relay, with the bytes that it could not send yet.
//
// It holds a buffer only while the remote end is too slow. It does not wait for anything itself.
#pragma once

#include <asio/ip/tcp.hpp>
#include <cstddef>
#include <utility>

#include "base/bytes.hpp"

namespace kvcluster::kvproxy {

class RelaySide {
 public:
  // Requires: the socket is non-blocking by the first receive() or send().
  explicit RelaySide(asio::ip::tcp::socket connection) : socket(std::move(connection)) {}

  // Returns the bytes that have arrived, if any. They are valid until the next call on any side.
  [[nodiscard]] BytesView receive();
  // Sends as much as possible, and keeps the rest. Discards the bytes if the side is broken.
  void send(BytesView bytes);
  // Continues to send the bytes that were kept.
  void flush();
  // Half-closes the socket after the bytes that were kept.
  void end_output();
  // Checks for a reset without reading.
  void poll_error();
  void close();
  void reset();

  [[nodiscard]] bool is_blocked() const { return !unsent_.empty(); }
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

  Bytes unsent_;
  std::size_t sent_ = 0;  // the part of unsent_ that flush() has sent
  bool has_input_ended_ = false;
  bool has_output_ended_ = false;
  bool is_broken_ = false;
};

}  // namespace kvcluster::kvproxy
