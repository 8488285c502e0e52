// The byte stream of one client. The server implements it with TCP and TLS, and the simulator in
// memory. An implementation reports its events to Clients, but never from within these methods.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "wire/output_buffer.hpp"

namespace kvcluster::frontend {

enum class Flow : std::uint8_t {
  kReading,
  // Input is still received, but not consumed until the output has been sent. A client may send its
  // whole pipeline before it reads a reply, so pausing would deadlock.
  kBuffering,
  kPaused,
};

class Socket {
 public:
  Socket() = default;
  // Closes the connection immediately, and discards the unsent output.
  virtual ~Socket() = default;
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  // The client's host:port.
  [[nodiscard]] virtual std::string remote() const = 0;
  // The host:port to which the client has connected, or empty for the node's advertised address.
  // The view is valid as long as the socket.
  [[nodiscard]] virtual BytesView local() const { return {}; }
  // The client's IPv4 address or IPv6 network. Limits apply to all connections of one source.
  [[nodiscard]] virtual std::string source() const = 0;
  // Returns true for a stream of a ProxyLink.
  [[nodiscard]] virtual bool is_channel() const { return false; }

  // A failed read or write closes this buffer. The input that has arrived is still delivered.
  [[nodiscard]] virtual wire::OutputBuffer& output() = 0;
  // Sends the output at the end of this event loop iteration.
  virtual void schedule_flush() = 0;
  // Like schedule_flush(), but this output is sent before that of the other sockets.
  virtual void schedule_early_flush() = 0;
  // Returns true if the client has closed, half-closed or reset the connection, even if input is
  // still unread. Makes a system call.
  [[nodiscard]] virtual bool has_hung_up() const = 0;
  // The time since the client could first send a command, or zero if that is unknown. Makes a
  // system call. Requires: no output has been sent.
  [[nodiscard]] virtual Duration age() const { return {}; }
  // Lets the client's kernel send what follows the input. Returns the round-trip time, or zero if
  // the connection never retransmits. Makes system calls.
  [[nodiscard]] virtual Duration acknowledge_input() { return {}; }
  // The connection no longer counts as a client, and its kernel takes only a little output that it
  // cannot send yet.
  virtual void become_link() {}
  // Returns the error for all channels of a link that may only probe, or else "".
  [[nodiscard]] virtual BytesView denial() const { return {}; }
  // Sends the output without waiting for the end of the iteration, if the socket takes it.
  virtual void send_now() { schedule_flush(); }
  // Discards further input, sends the output and then calls Clients::on_closed().
  virtual void close_after_flush() = 0;
  // Returns true if some received input was discarded, or has not been consumed yet.
  [[nodiscard]] virtual bool has_unused_input() const = 0;

  // Unless `flow` is kPaused, the unconsumed input is passed to Clients::on_input() again.
  virtual void set_flow(Flow flow) = 0;
  // The connection closes if its unconsumed input exceeds `max_input_bytes`, or if it is idle for
  // `idle_timeout` (zero: never) while Clients::is_waiting() is false.
  virtual void set_limits(std::size_t max_input_bytes, Duration idle_timeout) = 0;

  // Charges the current size of the buffers to Clients::memory_total().
  virtual void update_memory_usage() = 0;
  // The charged memory, plus the shared output that this socket keeps alive.
  [[nodiscard]] virtual std::size_t memory_bytes() const = 0;
};

}  // namespace kvcluster::frontend
