// A plain asynchronous TCP client that runs on the test's event loop and does not use the
// connection classes under test.
#pragma once

#include <array>
#include <asio/buffer.hpp>
#include <asio/connect.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/write.hpp>
#include <memory>
#include <string>

#include "base/bytes.hpp"
#include "base/endpoint.hpp"
#include "net/loop.hpp"

namespace kvcluster::net {

class RawClient {
 public:
  RawClient(Loop& loop, const Endpoint& to) : state_(std::make_shared<State>(loop.io)) {
    state_->socket.connect({asio::ip::make_address(to.host), to.port});
    read(state_);
  }
  ~RawClient() { close(); }
  RawClient(const RawClient&) = delete;
  RawClient& operator=(const RawClient&) = delete;

  void send(BytesView bytes) {
    auto copy = std::make_shared<Bytes>(bytes);
    asio::async_write(state_->socket, asio::buffer(*copy),
                      [copy, state = state_](const std::error_code& /*error*/, std::size_t size) {
                        state->sent += size;
                      });
  }
  void shutdown_send() { state_->socket.shutdown(asio::ip::tcp::socket::shutdown_send); }
  void close() {
    std::error_code ignored;
    state_->socket.close(ignored);
  }

  [[nodiscard]] const Bytes& received() const { return state_->received; }
  [[nodiscard]] std::size_t sent() const { return state_->sent; }
  // Returns true once the remote side has closed the connection.
  [[nodiscard]] bool disconnected() const { return state_->disconnected; }
  void stop_reading() { state_->reading = false; }

 private:
  struct State {
    explicit State(asio::io_context& io) : socket(io) {}
    asio::ip::tcp::socket socket;
    std::array<char, 65536> buffer{};
    Bytes received;
    std::size_t sent = 0;
    bool disconnected = false;
    bool reading = true;
  };

  static void read(const std::shared_ptr<State>& state) {
    state->socket.async_read_some(asio::buffer(state->buffer),
                                  [state](const std::error_code& error, std::size_t size) {
                                    state->received.append(state->buffer.data(), size);
                                    if (error) {
                                      state->disconnected = true;
                                    } else if (state->reading) {
                                      read(state);
                                    }
                                  });
  }

  std::shared_ptr<State> state_;
};

}  // namespace kvcluster::net
