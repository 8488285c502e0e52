#include "kvproxy/relay_side.hpp"

#include <poll.h>

#include <array>
#include <system_error>

namespace kvcluster::kvproxy {

BytesView RelaySide::receive() {
  // All connections share this buffer.
  static std::array<char, std::size_t{64} << 10U> buffer;
  std::error_code error;
  const std::size_t size = socket.read_some(asio::buffer(buffer), error);
  if (error && error != asio::error::would_block) {
    has_input_ended_ = true;
    is_broken_ |= error != asio::error::eof;
  }
  return {buffer.data(), size};
}

std::size_t RelaySide::write(BytesView bytes) {
  if (is_broken_ || bytes.empty()) return bytes.size();
  std::error_code error;
  const std::size_t size = socket.write_some(asio::buffer(bytes.data(), bytes.size()), error);
  is_broken_ = error && error != asio::error::would_block;
  return is_broken_ ? bytes.size() : size;
}

void RelaySide::send(BytesView bytes) {
  if (!is_blocked()) bytes.remove_prefix(write(bytes));
  unsent_ += bytes;
}

void RelaySide::flush() {
  sent_ += write(BytesView(unsent_).substr(sent_));
  if (sent_ < unsent_.size()) return;
  Bytes().swap(unsent_);
  sent_ = 0;
  if (has_output_ended_) end_output();
}

void RelaySide::end_output() {
  std::error_code ignored;
  has_output_ended_ = true;
  if (!is_blocked()) socket.shutdown(asio::socket_base::shutdown_send, ignored);
}

void RelaySide::poll_error() {
  ::pollfd request{.fd = socket.native_handle(), .events = 0, .revents = 0};
  is_broken_ |= ::poll(&request, 1, 0) > 0 && (request.revents & POLLERR) != 0;
}

void RelaySide::close() {
  std::error_code ignored;
  socket.close(ignored);
}

void RelaySide::reset() {
  std::error_code ignored;
  socket.set_option(asio::socket_base::linger(true, 0), ignored);
  close();
}

}  // namespace kvcluster::kvproxy
