// A buffered client connection. Input is read into a bounded buffer that grows on demand. Output is
// flushed once per event loop iteration.
//
// The class is protocol-agnostic and serves both RESP and HTTP. One read into the connection's
// buffer is always pending, so neither reads nor requests allocate.
//
// A failed write only discards the output, and a failed read also ends the input. The handler thus
// receives all input that has arrived, even if the client has hung up.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <cstddef>
#include <memory>
#include <string>

#include "base/bytes.hpp"
#include "base/memory_share.hpp"
#include "base/time.hpp"
#include "net/flush_queue.hpp"
#include "net/listener.hpp"
#include "net/read_buffer.hpp"
#include "wire/output_buffer.hpp"

namespace kvcluster::net {

class ClientConnection;

class ClientHandler {
 public:
  // Receives all buffered input and returns the number of bytes consumed. Called again when more
  // input arrives and after resume_reading(). `bytes` is valid only during the call.
  virtual std::size_t on_bytes(ClientConnection& connection, BytesView bytes) = 0;
  // Called once when the connection closes, unless the owner called close(). The owner should
  // release the connection.
  virtual void on_closed(ClientConnection& connection, const std::string& reason) = 0;
  // Called when the input has ended. Return true if replies are pending and the
  // owner will call close_after_flush(), or false to close immediately.
  virtual bool on_end_of_input(ClientConnection& /*connection*/) { return false; }
  // Called when all output has been written or discarded after pause_reading() or buffer_input().
  virtual void on_drained(ClientConnection& /*connection*/) {}
  // Returns true if the client is waiting for the server, which exempts it from the idle timeout.
  virtual bool is_waiting(ClientConnection& /*connection*/) { return false; }

 protected:
  ~ClientHandler() = default;
};

struct ClientOptions {
  // Must be large enough for one command. The connection closes if the input buffer is full and the
  // handler consumes nothing.
  std::size_t max_input_bytes = (16U << 20U) + (64U << 10U);
  // An idle connection is closed after one to two times this duration. Zero disables the timeout.
  Duration idle_timeout{0};
  // Idle time before TCP keepalive probes start. Unlike the idle timeout, this also covers waiting
  // clients. Zero disables keepalive.
  Duration keepalive{0};
  // A closing connection discards its remaining output if the client reads nothing for this long.
  Duration close_timeout = std::chrono::seconds(2);
  // Tracks the memory usage of all connections. May be null.
  MemoryShare::Total memory_total{};
};

class ClientConnection final : public Flushable,
                               public std::enable_shared_from_this<ClientConnection> {
  struct Private {};

 public:
  // Starts reading. The caller and any pending operations share ownership of the connection.
  // Requires: `flush_queue` and `handler` stay alive until the connection is closed.
  [[nodiscard]] static std::shared_ptr<ClientConnection> start(Incoming incoming,
                                                               FlushQueue& flush_queue,
                                                               ClientHandler& handler,
                                                               const ClientOptions& options);
  ClientConnection(Private, Incoming incoming, FlushQueue& flush_queue, ClientHandler& handler,
                   const ClientOptions& options);
  ~ClientConnection() override;

  // Returns the buffer to append replies to, and schedules a flush at the end of the iteration.
  [[nodiscard]] Bytes& output() {
    schedule_flush();
    return output_.tail();
  }
  // Returns the whole output. A caller that appends to it must call output() to schedule a flush.
  [[nodiscard]] wire::OutputBuffer& output_buffer() { return output_; }
  using Flushable::schedule_early_flush;
  // Returns the number of bytes not yet written to the socket.
  [[nodiscard]] std::size_t output_bytes() const { return output_.size(); }
  // Returns true if the client has closed, half-closed or reset the connection.
  [[nodiscard]] bool has_hung_up() const;
  // See net::time_since_sending().
  [[nodiscard]] Duration time_since_sending() const;
  // See net::acknowledge_now().
  [[nodiscard]] Duration acknowledge_now() const;
  // See net::shorten_send_queue().
  void shorten_send_queue() const;
  // The connection no longer counts toward the limit of its listener.
  void release_permit() { permit_ = ConnectionPermit(); }
  // Writes as much output as the socket takes now, without invoking any callback.
  void write_output();

  // Returns the memory usage that is charged to ClientOptions::memory_total. Shared output counts
  // in full here, but only once in the total.
  [[nodiscard]] std::size_t memory_bytes() const {
    return memory_.bytes() + output_.referenced_bytes();
  }
  // Updates memory_bytes() now. Otherwise, new output is counted at the end of the iteration.
  void update_memory_usage();
  // Overrides ClientOptions::max_input_bytes.
  void set_max_input(std::size_t bytes);
  // Overrides ClientOptions::idle_timeout. A new value restarts the idle period.
  void set_idle_timeout(Duration timeout);

  enum class Flow : std::uint8_t { kReading, kBuffering, kPaused };
  [[nodiscard]] Flow flow() const { return flow_; }
  // Suspends on_bytes() calls until resume_reading(). Used to limit the pipeline depth.
  void pause_reading() { flow_ = Flow::kPaused; }
  // Keeps reading for a handler that consumes nothing until on_drained(). A client may send its
  // whole pipeline before it reads a reply, so pausing would deadlock.
  void buffer_input();
  // on_bytes() is called asynchronously, never from within this call.
  void resume_reading();

  // Stops delivering input, sends the remaining output and closes, for example after QUIT or a
  // protocol error. on_closed() is called even if the client stops reading.
  void close_after_flush();
  // Returns true if some received input was discarded, or has not been consumed yet.
  [[nodiscard]] bool has_unused_input() const { return has_discarded_ || !input_.view().empty(); }
  // Closes immediately, without invoking any callback.
  void close();
  [[nodiscard]] bool is_open() const { return !closed_; }

  [[nodiscard]] const std::string& remote() const { return remote_; }

  [[nodiscard]] bool in_tls() const { return stream_.in_tls(); }

 private:
  void flush() override;
  void read();
  void on_read(std::size_t size);
  void on_end_of_input();
  void deliver();
  void discard_input();
  void flush_when_writable();
  void linger();
  void arm_idle_timer();
  void arm_close_timer();
  void fail(const std::string& reason);
  // Returns output_bytes() plus the bytes in the kernel's send queue.
  [[nodiscard]] std::size_t undelivered_bytes() const;

  Stream stream_;
  ConnectionPermit permit_;
  std::string remote_;
  ClientHandler* handler_;
  ClientOptions options_;
  MemoryShare memory_;
  ReadBuffer input_;
  wire::OutputBuffer output_;
  std::size_t last_undelivered_ = 0;  // undelivered_bytes() when the close timer was last armed
  asio::steady_timer timer_;          // for the idle timeout or the close timeout
  bool reading_ = false;              // a read is pending
  bool write_pending_ = false;
  bool resume_posted_ = false;
  Flow flow_ = Flow::kReading;
  bool eof_deferred_ = false;  // EOF arrived while the handler still had input to process
  bool active_ = true;         // there was I/O since the idle timer was armed
  bool eof_received_ = false;
  bool closing_ = false;    // input is discarded; closes once all output is written
  bool lingering_ = false;  // all output is written; waiting for the client to close
  bool closed_ = false;
  bool has_discarded_ = false;  // any input
};

}  // namespace kvcluster::net
