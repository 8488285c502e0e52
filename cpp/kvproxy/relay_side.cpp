#include "kvproxy/relay_side.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <system_error>

namespace kvcluster::kvproxy {

void RelaySide::start_tls(std::unique_ptr<net::TlsChannel> channel) {
  tls_ = std::move(channel);
  is_handshaking_ = true;
  flush();
}

std::optional<char> RelaySide::peek() {
  char byte = 0;
  if (::recv(socket.native_handle(), &byte, 1, MSG_PEEK) != 1) return std::nullopt;
  return byte;
}

asio::socket_base::wait_type RelaySide::flush_event() const {
  return is_handshaking_ && !tls_->wants_write() ? asio::socket_base::wait_read
                                                 : asio::socket_base::wait_write;
}

bool RelaySide::has_buffered_input() const {
  return tls_ && !is_handshaking_ && !has_input_ended_ && tls_->has_buffered_input();
}

BytesView RelaySide::receive() {
  // All connections share this buffer.
  static std::array<char, std::size_t{64} << 10U> buffer;
  std::error_code error;
  if (tls_ && (is_handshaking_ || has_input_ended_)) return {};
  const std::size_t size =
      tls_ ? tls_->read(socket.native_handle(), buffer.data(), buffer.size(), error)
           : socket.read_some(asio::buffer(buffer), error);
  if (size == 0 && !error) error = asio::error::eof;
  if (error && error != asio::error::would_block) {
    has_input_ended_ = true;
    is_broken_ |= error != asio::error::eof;
  }
  return {buffer.data(), size};
}

std::size_t RelaySide::write(BytesView bytes) {
  if (is_broken_ || bytes.empty()) return bytes.size();
  std::error_code error;
  std::size_t size = tls_ ? 0 : socket.write_some(asio::buffer(bytes.data(), bytes.size()), error);
  while (tls_ && !error && size < bytes.size())  // Each call writes one record.
    size += tls_->write(socket.native_handle(), &bytes[size], bytes.size() - size, error);
  is_broken_ = error && error != asio::error::would_block;
  return is_broken_ ? bytes.size() : size;
}

void RelaySide::send(BytesView bytes) {
  if (!is_blocked()) bytes.remove_prefix(write(bytes));
  unsent_ += bytes;
}

void RelaySide::flush() {
  if (is_handshaking_) {
    const Status status = tls_->handshake(socket.native_handle());
    if (!status && status.error().code == ErrorCode::kBusy) return;
    is_handshaking_ = false;
    if (!status) is_broken_ = has_input_ended_ = true;
  }
  sent_ += write(BytesView(unsent_).substr(sent_));
  if (sent_ < unsent_.size()) return;
  Bytes().swap(unsent_);
  sent_ = 0;
  if (has_output_ended_) end_output();
}

void RelaySide::end_output() {
  std::error_code ignored;
  has_output_ended_ = true;
  if (is_blocked()) return;
  if (tls_ && !is_broken_) tls_->shutdown(socket.native_handle());
  socket.shutdown(asio::socket_base::shutdown_send, ignored);
}

void RelaySide::poll_error() {
  ::pollfd request{.fd = socket.native_handle(), .events = 0, .revents = 0};
  is_broken_ |= ::poll(&request, 1, 0) > 0 && (request.revents & POLLERR) != 0;
}

void RelaySide::close() {
  std::error_code ignored;
  socket.close(ignored);
  Bytes().swap(unsent_);
  sent_ = 0;
}

void RelaySide::reset() {
  std::error_code ignored;
  socket.set_option(asio::socket_base::linger(true, 0), ignored);
  close();
}

}  // namespace kvcluster::kvproxy
