// A blocking connection to one node. Every operation has a deadline. The connection must not be
// used after an error.
//
// Thread-safety: not thread-safe.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "client/address.hpp"
#include "kv/reply.hpp"
#include "net/certificate_tls.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::client {

using Clock = std::chrono::steady_clock;
using Deadline = Clock::time_point;

class Connection {
 public:
  // Connects to `address`, using TLS if `tls` is not null.
  // Errors: kUnavailable if name resolution, connecting or the TLS handshake fails or times out.
  [[nodiscard]] static Result<Connection> open(const Address& address, Deadline deadline,
                                               const net::ClientTls* tls = nullptr);

  ~Connection();
  Connection(Connection&& other) noexcept;
  Connection& operator=(Connection&& other) noexcept;

  // Sends one command and waits for its reply. Errors:
  //   kUnavailable: nothing was sent, or the server is not a RESP server.
  //   kTimeout: the node may have received the command, so the outcome is unknown.
  //   kCorruption: a malformed reply followed valid ones. The outcome is unknown.
  [[nodiscard]] Result<kv::Reply> call(const std::vector<std::string>& args, Deadline deadline);

 private:
  Connection(int socket, Address address) : socket_(socket), address_(std::move(address)) {}

  [[nodiscard]] Status start_tls(const net::ClientTls& tls, Deadline deadline);
  [[nodiscard]] Status send(const std::vector<std::string>& args, Deadline deadline);
  [[nodiscard]] Result<kv::Reply> receive(Deadline deadline);
  // Non-blocking I/O. A result of 0 without an error means that the node closed the connection.
  std::size_t write_some(BytesView bytes, std::error_code& error);
  std::size_t read_some(char* buffer, std::size_t size, std::error_code& error);
  [[nodiscard]] std::string describe_error(const std::error_code& error) const;

  int socket_;
  std::unique_ptr<net::TlsChannel> tls_;  // null without TLS
  Address address_;
  Bytes input_;               // received and not yet parsed
  bool has_replied_ = false;  // the server has sent a valid RESP reply
  wire::RespReplyParser parser_;
};

}  // namespace kvcluster::client
