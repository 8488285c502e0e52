// A blocking RESP client for tests, with a 60 s socket timeout.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "wire/resp_reply_parser.hpp"

namespace kvcluster::server::testing {

class RespClient {
 public:
  explicit RespClient(std::uint16_t port) : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    const timeval timeout{60, 0};
    ::setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    ::setsockopt(socket_, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    connected_ = ::connect(socket_, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
  }
  ~RespClient() { ::close(socket_); }
  RespClient(const RespClient&) = delete;
  RespClient& operator=(const RespClient&) = delete;

  [[nodiscard]] bool connected() const { return connected_; }

  // Returns false if the connection is closed.
  bool send(std::initializer_list<std::string_view> args) {
    std::string bytes = "*" + std::to_string(args.size()) + "\r\n";
    for (const std::string_view arg : args) {
      bytes += "$" + std::to_string(arg.size()) + "\r\n";
      bytes.append(arg).append("\r\n");
    }
    std::string_view rest = bytes;
    while (!rest.empty()) {
      const ssize_t sent = ::send(socket_, rest.data(), rest.size(), MSG_NOSIGNAL);
      if (sent <= 0) return false;
      rest.remove_prefix(static_cast<std::size_t>(sent));
    }
    return true;
  }

  // Returns nullopt on disconnect or protocol error. A timeout also fails the test.
  std::optional<kv::Reply> receive() {
    for (;;) {
      const auto outcome = parser_.parse(input_);
      input_.erase(0, parser_.consumed());
      if (outcome == wire::RespReplyParser::Outcome::kReply) return parser_.take_reply();
      if (outcome == wire::RespReplyParser::Outcome::kError) return std::nullopt;
      char buffer[4096];
      const ssize_t bytes_read = ::recv(socket_, buffer, sizeof(buffer), 0);
      if (bytes_read < 0 && errno == EINTR) continue;
      EXPECT_FALSE(bytes_read < 0 && errno == EAGAIN) << "the node neither replied nor hung up";
      if (bytes_read <= 0) return std::nullopt;
      input_.append(buffer, static_cast<std::size_t>(bytes_read));
    }
  }

  std::optional<kv::Reply> call(std::initializer_list<std::string_view> args) {
    if (!send(args)) return std::nullopt;
    return receive();
  }

  // Runs a command and returns the reply as text: a string's contents, "(nil)", "-ERR ...", a
  // number or "(closed)".
  std::string text(std::initializer_list<std::string_view> args) {
    return format_reply(call(args));
  }

  static std::string format_reply(const std::optional<kv::Reply>& reply) {
    if (!reply) return "(closed)";
    if (const auto* bulk = std::get_if<kv::BulkString>(&reply->value)) return bulk->bytes;
    if (const auto* simple = std::get_if<kv::SimpleString>(&reply->value)) return simple->text;
    if (const auto* error = std::get_if<kv::ErrorReply>(&reply->value)) return "-" + error->text;
    if (const auto* number = std::get_if<std::int64_t>(&reply->value)) {
      return std::to_string(*number);
    }
    if (std::holds_alternative<kv::Nil>(reply->value)) return "(nil)";
    return "(other)";
  }

 private:
  int socket_;
  bool connected_ = false;
  std::string input_;
  wire::RespReplyParser parser_;
};

}  // namespace kvcluster::server::testing
