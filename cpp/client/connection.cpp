#include "client/connection.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <asio/error.hpp>
#include <cerrno>
#include <cstring>
#include <memory>
#include <span>
#include <utility>

#include "wire/resp_encoder.hpp"

namespace kvcluster::client {
namespace {

constexpr std::size_t kReadBytes = 64U << 10U;

std::string error_text(int number) { return std::strerror(number); }

// Returns the timeout for poll(). Rounds up to avoid spinning during the last millisecond.
int milliseconds_left(Deadline deadline) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()).count();
  return static_cast<int>(std::clamp<std::int64_t>(left, 0, 60'000));
}

enum class Ready : std::uint8_t { kYes, kDeadline };

Ready wait_for(int socket, short events, Deadline deadline) {
  while (true) {
    pollfd descriptor{.fd = socket, .events = events, .revents = 0};
    const int count = poll(&descriptor, 1, milliseconds_left(deadline));
    if (count > 0) return Ready::kYes;
    if (count == 0 && Clock::now() >= deadline) return Ready::kDeadline;
    // Retry if poll() was interrupted or its timeout was capped.
  }
}

// The TLS channel uses Asio's error category, which does not map its codes to std::errc.
bool would_block(const std::error_code& error) {
  return error == std::errc::operation_would_block || error == asio::error::would_block;
}

// Converts the result of send() or recv() into a byte count and an error code.
std::size_t bytes_transferred(ssize_t count, std::error_code& error) {
  error = count < 0 ? std::error_code(errno, std::system_category()) : std::error_code();
  return static_cast<std::size_t>(std::max<ssize_t>(count, 0));
}

using AddressList = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;

Result<AddressList> resolve(const Address& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_ADDRCONFIG;
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (const int code = getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found); code != 0) {
    return fail(ErrorCode::kUnavailable,
                fmt::format("{}: cannot resolve the host: {}", address.text(), gai_strerror(code)));
  }
  return AddressList(found, &freeaddrinfo);
}

// Returns 0 on success, or an errno value.
int connect_one(int socket, const addrinfo& target, Deadline deadline) {
  if (connect(socket, target.ai_addr, target.ai_addrlen) == 0) return 0;
  if (errno != EINPROGRESS) return errno;
  if (wait_for(socket, POLLOUT, deadline) == Ready::kDeadline) return ETIMEDOUT;
  int outcome = 0;
  socklen_t size = sizeof(outcome);
  if (getsockopt(socket, SOL_SOCKET, SO_ERROR, &outcome, &size) != 0) return errno;
  return outcome;
}

}  // namespace

Result<Connection> Connection::open(const Address& address, Deadline deadline,
                                    const net::ClientTls* tls) {
  auto targets = resolve(address);
  if (!targets) return std::unexpected(targets.error());
  int last_errno = EHOSTUNREACH;
  for (const addrinfo* target = targets->get(); target != nullptr; target = target->ai_next) {
    const int fd = socket(target->ai_family, target->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
      last_errno = errno;
      continue;
    }
    Connection connection(fd, address);  // closes the socket on failure
    last_errno = connect_one(fd, *target, deadline);
    if (last_errno != 0) continue;
    const int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (tls != nullptr) KV_TRY(connection.start_tls(*tls, deadline));
    return connection;
  }
  return fail(ErrorCode::kUnavailable,
              fmt::format("{}: cannot connect: {}", address.text(), error_text(last_errno)));
}

Status Connection::start_tls(const net::ClientTls& tls, Deadline deadline) {
  tls_ = tls.dial(address_.host);
  while (true) {
    const Status status = tls_->handshake(socket_);
    if (status) return {};
    if (status.error().code != ErrorCode::kBusy) {
      return fail(ErrorCode::kUnavailable, fmt::format("{}: TLS handshake failed: {}",
                                                       address_.text(), status.error().context));
    }
    const short events = tls_->wants_write() ? POLLOUT : POLLIN;
    if (wait_for(socket_, events, deadline) == Ready::kDeadline) {
      return fail(ErrorCode::kUnavailable,
                  fmt::format("{}: TLS handshake timed out", address_.text()));
    }
  }
}

std::size_t Connection::write_some(BytesView bytes, std::error_code& error) {
  if (tls_) return tls_->write(socket_, bytes.data(), bytes.size(), error);
  const ssize_t count = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  return bytes_transferred(count, error);
}

std::size_t Connection::read_some(char* buffer, std::size_t size, std::error_code& error) {
  if (tls_) return tls_->read(socket_, buffer, size, error);
  return bytes_transferred(recv(socket_, buffer, size, 0), error);
}

std::string Connection::describe_error(const std::error_code& error) const {
  return tls_ && !tls_->last_error().empty() ? tls_->last_error() : error.message();
}

Connection::~Connection() {
  if (socket_ >= 0) close(socket_);
}

Connection::Connection(Connection&& other) noexcept
    : socket_(std::exchange(other.socket_, -1)),
      tls_(std::move(other.tls_)),
      address_(std::move(other.address_)),
      input_(std::move(other.input_)),
      has_replied_(other.has_replied_),
      parser_(std::move(other.parser_)) {}

Connection& Connection::operator=(Connection&& other) noexcept {
  if (this != &other) {
    if (socket_ >= 0) close(socket_);
    socket_ = std::exchange(other.socket_, -1);
    tls_ = std::move(other.tls_);
    address_ = std::move(other.address_);
    input_ = std::move(other.input_);
    has_replied_ = other.has_replied_;
    parser_ = std::move(other.parser_);
  }
  return *this;
}

Status Connection::send(const std::vector<std::string>& args, Deadline deadline) {
  const std::vector<BytesView> views(args.begin(), args.end());
  Bytes bytes;
  wire::encode_command(views, bytes);
  std::size_t sent = 0;
  const auto send_error = [&](const std::string& reason) {
    // A node executes only complete commands, but once the kernel has accepted any bytes, we do not
    // know how many have arrived.
    return fail(sent == 0 ? ErrorCode::kUnavailable : ErrorCode::kTimeout,
                fmt::format("{}: sending failed: {}", address_.text(), reason));
  };
  if (Clock::now() >= deadline) return send_error("timed out");
  while (sent < bytes.size()) {
    std::error_code error;
    sent += write_some(BytesView(bytes).substr(sent), error);
    if (would_block(error)) {
      if (wait_for(socket_, POLLOUT, deadline) == Ready::kDeadline) return send_error("timed out");
    } else if (error && error != std::errc::interrupted) {
      return send_error(describe_error(error));
    }
  }
  return {};
}

Result<kv::Reply> Connection::receive(Deadline deadline) {
  using Outcome = wire::RespReplyParser::Outcome;
  std::array<char, kReadBytes> chunk;
  while (true) {
    const Outcome outcome = parser_.parse(input_);
    input_.erase(0, parser_.consumed());
    if (outcome == Outcome::kReply) {
      has_replied_ = true;
      return parser_.take_reply();
    }
    if (outcome == Outcome::kError) {
      // A server that has never sent valid RESP is not a node, so it has applied nothing.
      return fail(has_replied_ ? ErrorCode::kCorruption : ErrorCode::kUnavailable,
                  fmt::format("{}: invalid RESP reply: {}", address_.text(), parser_.error()));
    }
    const bool has_more = tls_ && tls_->has_buffered_input();
    if (!has_more && wait_for(socket_, POLLIN, deadline) == Ready::kDeadline) {
      return fail(ErrorCode::kTimeout,
                  fmt::format("{}: timed out waiting for the reply", address_.text()));
    }
    std::error_code error;
    const std::size_t count = read_some(chunk.data(), chunk.size(), error);
    input_.append(chunk.data(), count);
    if (count > 0 || would_block(error) || error == std::errc::interrupted) {
      continue;
    }
    if (!error) {
      return fail(
          ErrorCode::kTimeout,
          fmt::format("{}: the connection was closed before the reply arrived", address_.text()));
    }
    return fail(ErrorCode::kTimeout, fmt::format("{}: reading the reply failed: {}",
                                                 address_.text(), describe_error(error)));
  }
}

Result<kv::Reply> Connection::call(const std::vector<std::string>& args, Deadline deadline) {
  KV_TRY(send(args, deadline));
  return receive(deadline);
}

}  // namespace kvcluster::client
