// A simulated TCP connection between a client and a node. The node's end behaves like
// net::ClientConnection.
//
// The node's kernel receives input and new connections even while the process is paused. The node's
// output passes through a bounded send buffer, which is lost when the process exits.
//
// Not thread-safe.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "frontend/socket.hpp"
#include "testing/sim/host.hpp"
#include "testing/sim/resp/client_end.hpp"

namespace kvcluster::sim {

enum class Link : std::uint8_t {
  kErratic,       // writes may be split at any byte and delayed, and replies may be read slowly
  kPrompt,        // adds only its latency
  kSharesFaults,  // like kPrompt, but carries nothing while the node is cut off (Host::is_cut_off)
  kApplication,   // like kPrompt, with the large buffers of a real socket
};

class ClientStream final : public ClientEnd, public std::enable_shared_from_this<ClientStream> {
 public:
  // `on_change` is called when received() grows or the stream ends.
  ClientStream(World& world, Host& host, Link link, Random random, std::function<void()> on_change);

  // --- The client's end.

  bool write(BytesView bytes) override;
  // Half-closes the connection.
  void shut_down() { transmit({.kind = Segment::Kind::kFin}, {}); }
  void hang_up() override;
  [[nodiscard]] Bytes& received() override { return received_; }
  [[nodiscard]] bool has_ended() const override { return !on_change_ || has_exited(); }
  // Returns true if the node has consumed all input, and the client has received all output.
  [[nodiscard]] bool is_idle() const {
    return is_open_ && !is_closing_ && segments_.empty() && input_.empty() && output_.size() == 0 &&
           send_buffer_.empty() && received_.empty();
  }
  // The latest time at which bytes arrived, or will arrive, at either end.
  [[nodiscard]] Instant active_at() const { return std::max(last_arrival_, last_read_); }
  [[nodiscard]] Host& host() const { return host_; }

  // --- The node's end.

  void flush();
  // The frontend's ID of the connection, or 0 if the node has not accepted it.
  [[nodiscard]] std::uint64_t id() const { return id_; }
  [[nodiscard]] bool is_served() const {
    return is_open_ || ((!segments_.empty() || read_deferred_) && !has_exited());
  }
  // Returns true if the process to which the client connected no longer runs.
  [[nodiscard]] bool has_exited() const {
    return !host_.running() || host_.generation() != generation_;
  }
  // The times at which the node's kernel received the latest data and the hang-up.
  [[nodiscard]] Instant data_arrived_at() const { return data_arrived_at_; }
  [[nodiscard]] Instant hang_up_arrived_at() const { return hang_up_arrived_at_; }
  // If the input with `text` was lost, returns when its retransmission began to arrive.
  [[nodiscard]] std::optional<Instant> retransmitted_at(BytesView text) const;
  // The output that the node wrote to the socket before it could know of a hang-up.
  [[nodiscard]] const Bytes& sent_in_time() const { return sent_in_time_; }

 private:
  class NodeEnd;
  struct Segment {
    enum class Kind : std::uint8_t { kData, kFin, kClose, kReset };
    Kind kind = Kind::kData;
    Bytes data{};
  };

  struct Retransmission {
    Instant began_at;
    Bytes data{};
  };

  [[nodiscard]] bool is_blocked() const;
  [[nodiscard]] Duration loss_delay();
  [[nodiscard]] bool has_hung_up() const { return hang_up_arrived_at_ != Instant::max(); }
  [[nodiscard]] Duration latency();
  void transmit(Segment segment, Duration delay);
  // If the node's end is still open at `time`, calls `handler` and runs an event loop iteration.
  void run_on_node(Instant time, void (ClientStream::*handler)());
  void arrive();
  void retransmit(Duration timeout);
  void receive(std::size_t segments);
  void on_readable();
  void deliver();
  void set_idle_timeout(Duration timeout);
  void watch_idleness();
  void schedule_read();
  void read();

  World& world_;
  Host& host_;
  std::uint32_t generation_;
  Link link_;
  Instant established_at_;
  Random random_;
  std::function<void()> on_change_;  // empty once the client's end is closed

  std::deque<Segment> segments_;   // in transit to the node
  std::size_t lost_segments_ = 0;  // the first of segments_, which await a retransmission
  std::vector<Retransmission> retransmissions_;
  Instant last_arrival_{};
  Instant data_arrived_at_{};
  Instant hang_up_arrived_at_ = Instant::max();
  Bytes send_buffer_;  // in transit to the client
  std::size_t send_buffer_limit_;
  bool is_slow_reader_;
  bool read_scheduled_ = false;
  Instant last_read_{};
  Bytes received_;
  Bytes sent_in_time_;

  std::uint64_t id_ = 0;  // 0 until the node accepts the connection
  bool is_open_ = false;
  bool is_closing_ = false;
  bool read_deferred_ = false;   // segments have arrived while the process is paused
  bool is_client_gone_ = false;  // the next write causes a reset
  bool is_reset_ = false;        // writes fail
  bool fin_pending_ = false;
  bool deliver_scheduled_ = false;
  bool flush_scheduled_ = false;
  bool is_write_blocked_ = false;
  Duration idle_timeout_{};  // zero: none
  frontend::Flow flow_ = frontend::Flow::kReading;
  Bytes input_;
  wire::OutputBuffer output_;
};

}  // namespace kvcluster::sim
