#include "net/client_connection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <asio/buffer.hpp>
#include <asio/error.hpp>
#include <asio/post.hpp>
#include <utility>

#include "net/tcp.hpp"

namespace kvcluster::net {

std::shared_ptr<ClientConnection> ClientConnection::start(Incoming incoming,
                                                          FlushQueue& flush_queue,
                                                          ClientHandler& handler,
                                                          const ClientOptions& options) {
  auto connection = std::make_shared<ClientConnection>(Private{}, std::move(incoming), flush_queue,
                                                       handler, options);
  connection->arm_idle_timer();
  // Input is delivered asynchronously, so the owner has the pointer before the first callback.
  connection->resume_reading();
  return connection;
}

ClientConnection::ClientConnection(Private /*key*/, Incoming incoming, FlushQueue& flush_queue,
                                   ClientHandler& handler, const ClientOptions& options)
    : Flushable(flush_queue),
      stream_(std::move(incoming.stream)),
      permit_(std::move(incoming.permit)),
      remote_(std::move(incoming.remote)),
      handler_(&handler),
      options_(options),
      memory_(options.memory_total),
      input_(options.max_input_bytes),
      output_(options.memory_total),
      timer_(stream_.get_executor()) {
  input_.assign(incoming.read_ahead);
  flush_queue.client_traffic.in.add(incoming.read_ahead.size());
  update_memory_usage();
  if (options.keepalive > Duration::zero()) {
    const auto idle = std::chrono::ceil<std::chrono::seconds>(options.keepalive);
    enable_keepalive(stream_.socket(), idle, std::chrono::ceil<std::chrono::seconds>(idle / 3.0),
                     3);
  }
}

ClientConnection::~ClientConnection() = default;

void ClientConnection::set_max_input(std::size_t bytes) {
  options_.max_input_bytes = bytes;
  input_.set_max_bytes(bytes);
}

void ClientConnection::update_memory_usage() {
  if (closed_) return;
  memory_.set(sizeof(*this) + input_.memory_bytes() + output_.private_bytes());
}

void ClientConnection::buffer_input() {
  resume_reading();
  flow_ = Flow::kBuffering;
}

void ClientConnection::resume_reading() {
  flow_ = Flow::kReading;
  if (resume_posted_ || closed_) return;
  resume_posted_ = true;
  asio::post(stream_.get_executor(), [self = shared_from_this()] {
    self->resume_posted_ = false;
    if (self->input_.view().empty()) {
      self->read();
    } else {
      self->deliver();
    }
  });
}

void ClientConnection::read() {
  if (closed_ || reading_ || eof_received_) return;
  if (flow_ == Flow::kPaused && !closing_) return;
  if (eof_deferred_) return on_end_of_input();
  const ReadBuffer::Space space = input_.prepare();
  update_memory_usage();
  if (space.size == 0) {
    return fail(fmt::format("the command exceeds the input buffer limit of {} bytes",
                            options_.max_input_bytes));
  }
  reading_ = true;
  stream_.async_read_some(
      asio::buffer(space.data, space.size),
      [self = shared_from_this()](const std::error_code& error, std::size_t size) {
        self->reading_ = false;
        if (self->closed_) return;
        if (!error) return self->on_read(size);
        if (error != asio::error::eof) {
          self->output_.close();
          self->schedule_flush();
        }
        self->on_end_of_input();
      });
}

void ClientConnection::on_read(std::size_t size) {
  active_ = true;
  input_.commit(size);
  flush_queue().client_traffic.in.add(size);
  deliver();
}

void ClientConnection::on_end_of_input() {
  const bool will_deliver_again = !closing_ && (flow_ != Flow::kReading || resume_posted_);
  eof_deferred_ = will_deliver_again && !input_.view().empty();
  if (eof_deferred_) return;
  eof_received_ = true;
  if (!lingering_ && (closing_ || handler_->on_end_of_input(*this))) return;
  fail("closed by the client");
}

void ClientConnection::deliver() {
  if (closed_) return;
  if (closing_) return discard_input();
  if (flow_ == Flow::kPaused) return;
  const std::size_t consumed = handler_->on_bytes(*this, input_.view());
  if (closed_) return;
  input_.consume(consumed);
  read();
}

void ClientConnection::discard_input() {
  has_discarded_ = has_unused_input();
  input_.consume(input_.view().size());
  read();
}

void ClientConnection::write_output() {
  wire::OutputBuffer::Scratch scratch;
  if (output_.is_closed()) output_.close();
  while (!write_pending_ && output_.size() > 0) {
    std::error_code error;
    const std::size_t written = stream_.write_some(asio::buffer(output_.front(scratch)), error);
    if (error == asio::error::would_block) {
      flush_when_writable();
      break;
    }
    if (error) {
      output_.close();
      break;
    }
    output_.consume(written);
    flush_queue().client_traffic.out.add(written);
    active_ = true;
  }
}

void ClientConnection::flush() {
  if (closed_) return;
  write_output();
  update_memory_usage();
  if (output_.size() > 0) return;
  if (closing_) return linger();
  if (flow_ != Flow::kReading) handler_->on_drained(*this);
}

void ClientConnection::flush_when_writable() {
  write_pending_ = true;
  stream_.socket().async_wait(Stream::Socket::wait_write,
                              [self = shared_from_this()](const std::error_code& error) {
                                self->write_pending_ = false;
                                if (error) self->output_.close();
                                self->flush();
                              });
}

void ClientConnection::close_after_flush() {
  if (closed_ || closing_) return;
  closing_ = true;
  arm_close_timer();
  schedule_flush();
}

// The timer restarts while the client makes progress, because a large reply may take a long time on
// a slow link.
void ClientConnection::arm_close_timer() {
  last_undelivered_ = undelivered_bytes();
  timer_.expires_after(options_.close_timeout);
  timer_.async_wait([self = shared_from_this()](const std::error_code& error) {
    if (error || self->closed_) return;
    if (self->undelivered_bytes() < self->last_undelivered_) return self->arm_close_timer();
    self->fail("timed out sending the final replies");
  });
}

std::size_t ClientConnection::undelivered_bytes() const {
  return output_bytes() + unacknowledged_bytes(stream_.socket());
}

// Waits for the client to close first. Closing a socket with unread input resets the connection,
// which could make the client lose its final replies.
void ClientConnection::linger() {
  if (lingering_) return;
  lingering_ = true;
  if (eof_received_ || output_.is_closed()) return fail("closed by the client");
  stream_.shutdown_send();
  discard_input();
}

bool ClientConnection::has_hung_up() const {
  return eof_received_ || eof_deferred_ || output_.is_closed() ||
         net::has_hung_up(stream_.socket());
}

Duration ClientConnection::acknowledge_now() const {
  return net::acknowledge_now(stream_.socket());
}

void ClientConnection::shorten_send_queue() const { net::shorten_send_queue(stream_.socket()); }

Duration ClientConnection::time_since_sending() const {
  return net::time_since_sending(stream_.socket());
}

void ClientConnection::set_idle_timeout(Duration timeout) {
  const bool changed = std::exchange(options_.idle_timeout, timeout) != timeout;
  if (changed && !closed_ && !closing_) arm_idle_timer();
}

void ClientConnection::arm_idle_timer() {
  if (options_.idle_timeout == Duration::zero()) return;
  active_ = false;
  timer_.expires_after(options_.idle_timeout);
  timer_.async_wait(
      [weak = weak_from_this(), timeout = options_.idle_timeout](const std::error_code& error) {
        const auto self = weak.lock();
        if (error || !self || self->closed_ || self->closing_) return;
        if (timeout != self->options_.idle_timeout) return;
        if (!self->active_ && !self->handler_->is_waiting(*self)) return self->fail("idle timeout");
        self->arm_idle_timer();
      });
}

void ClientConnection::close() {
  if (closed_) return;
  closed_ = true;
  timer_.cancel();
  stream_.close();
  output_.close();
  memory_.set(0);
  permit_ = ConnectionPermit();
}

// May destroy this object, so callers must return immediately.
void ClientConnection::fail(const std::string& reason) {
  if (closed_) return;
  const auto self = shared_from_this();
  close();
  handler_->on_closed(*this, reason);
}

}  // namespace kvcluster::net
