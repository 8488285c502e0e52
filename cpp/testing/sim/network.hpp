// Simulates the peer transport of net/. Each pair of nodes has two unidirectional connections, one
// dialed by each side. Frames arrive in order, late or not at all. A frame sent on a closed
// connection is never delivered on its replacement.
//
// Not thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/random.hpp"
#include "base/result.hpp"
#include "replica/peer_message.hpp"
#include "testing/sim/coverage.hpp"
#include "testing/sim/profile.hpp"
#include "testing/sim/scheduler.hpp"

namespace kvcluster::sim {

// The interface through which the network calls a node.
class PeerHandler {
 public:
  [[nodiscard]] virtual bool process_up() const = 0;
  // A powered-off machine drops packets. A running machine without the process resets connections.
  [[nodiscard]] virtual bool machine_up() const = 0;
  // Only known peers are dialed.
  [[nodiscard]] virtual bool knows_peer(std::uint8_t peer) const = 0;
  [[nodiscard]] virtual replica::Hello hello_for(std::uint8_t peer) = 0;
  // Called when the peer accepts this node's outbound connection.
  virtual void on_link_up(std::uint8_t peer, const replica::Hello& peer_hello) = 0;
  virtual void on_link_lost(std::uint8_t peer) = 0;
  virtual void on_link_replaced(std::uint8_t /*peer*/) {}
  virtual void on_dial_failed(std::uint8_t /*peer*/) {}
  // Called for an inbound connection. Returns an error to reject it.
  [[nodiscard]] virtual Status on_hello(std::uint8_t peer, const replica::Hello& peer_hello) = 0;
  // Called when the peer rejects this node's outbound connection.
  virtual void on_link_refused(std::uint8_t peer, const Error& error) = 0;
  virtual void on_inbound_lost(std::uint8_t peer) = 0;
  // Returns false to close the connection.
  [[nodiscard]] virtual bool on_messages(std::uint8_t peer,
                                         std::vector<replica::PeerMessage> messages) = 0;

 protected:
  ~PeerHandler() = default;
};

// Initial reconnect delay. It doubles after each failed attempt.
inline constexpr Duration kMinBackoff = std::chrono::milliseconds(10);

// Determines what happens to frames on a blocked link.
enum class BlockMode : std::uint8_t {
  kNone,
  kDrop,  // Raft messages are dropped and the connection stays open
  kHold,  // frames are delivered when the link is unblocked, as with TCP
};

// The faults that a test gives a link. See kvcluster.testing.LinkQuality.
struct LinkQuality {
  Duration jitter{};
  std::uint32_t reset_ppm = 0;  // of the frames
  std::uint32_t corrupt_ppm = 0;
  std::uint64_t bytes_per_second = 0;  // 0: unlimited
};

// Returns for how long TCP delays a segment, and all later ones, if `percent` of the packets are
// lost. Its timeout starts at 200 ms and doubles. At most `max_losses` occur in a row.
[[nodiscard]] Duration retransmission_delay(Random& random, std::uint32_t percent, int max_losses);

class Network {
 public:
  Network(const Profile& profile, std::uint64_t seed, Scheduler& scheduler, Coverage& coverage);

  static constexpr std::size_t kMaxNodes = 8;

  // Registers machine `id`, which identifies itself as `member`. Peers always dial the machine
  // whose id equals the member's id.
  void attach(std::uint8_t id, PeerHandler& handler, std::uint8_t member) {
    nodes_[id] = &handler;
    members_[id] = member;
  }

  // --- Called by hosts ---
  // Dials all peers after a process start.
  void on_process_start(std::uint8_t id);
  // Closes the connections of an exited process. Peers see the close only if `notify_peers`.
  void on_process_exit(std::uint8_t id, bool notify_peers);
  [[nodiscard]] bool link_up(std::uint8_t from, std::uint8_t to) const {
    return connection(from, to).up;
  }
  // Returns true if `to` has accepted a connection from `from`.
  [[nodiscard]] bool has_inbound(std::uint8_t from, std::uint8_t to) const {
    return connection(from, to).inbound != 0;
  }
  [[nodiscard]] bool blocked(std::uint8_t from, std::uint8_t to) const {
    return connection(from, to).drop_blocks + connection(from, to).hold_blocks > 0;
  }
  // Returns true if the links between the node and most other nodes are blocked in both directions.
  [[nodiscard]] bool is_isolated(std::uint8_t id) const;
  void send(std::uint8_t from, std::uint8_t to, std::vector<replica::PeerMessage> messages);
  // Closes the outbound connections and dials again with a new Hello.
  void reconnect(std::uint8_t id);
  void reconnect(std::uint8_t id, std::uint8_t peer);

  // --- Called by the event loop ---
  void on_event(const Event& event);

  // --- Fault injection ---
  void block(std::uint8_t from, std::uint8_t to, BlockMode mode);
  void unblock(std::uint8_t from, std::uint8_t to, BlockMode mode);
  void unblock_all_between(std::uint8_t a, std::uint8_t b);
  void break_connections(std::uint8_t a, std::uint8_t b);
  void set_extra_latency(std::uint8_t from, std::uint8_t to, Duration extra);
  void set_quality(std::uint8_t from, std::uint8_t to, const LinkQuality& quality) {
    connection(from, to).quality = quality;
  }
  // Unlike the other losses, this one keeps all messages and delays the whole connection.
  void set_packet_loss(std::uint8_t from, std::uint8_t to, std::uint32_t percent) {
    connection(from, to).packet_loss_percent = percent;
  }
  void set_extra_loss(std::uint32_t permille) { extra_loss_permille_ = permille; }
  void corrupt_next(std::uint8_t from, std::uint8_t to) { connection(from, to).corrupt = true; }
  // Drops all in-flight and future frames on the node's current outbound connections.
  void silence(std::uint8_t id);
  // Removes all loss, blocking and extra latency between `a` and `b`.
  void heal(std::uint8_t a, std::uint8_t b);

  [[nodiscard]] std::uint64_t frames_sent() const { return frames_sent_; }
  // Returns how often `to` replaced the connection from `from` with one from another process of the
  // same member.
  [[nodiscard]] std::uint64_t takeovers(std::uint8_t from, std::uint8_t to) const {
    return connection(from, to).takeovers;
  }

 private:
  struct Frame {
    std::vector<replica::PeerMessage> messages;
    Bytes bytes;  // set instead of `messages` if the frame is serialized
  };
  struct Connection {              // one direction, from the dialer to the peer
    bool up = false;               // as seen by the dialer
    std::uint32_t generation = 0;  // identifies the latest dial and the resulting connection
    std::uint32_t inbound = 0;     // generation that the peer has accepted, or 0
    std::uint32_t silenced = 0;    // generation whose frames are dropped, or 0
    replica::Hello hello;
    replica::Hello reply;
    Error rejection;
    Duration backoff{};
    Instant last_arrival{};
    bool dial_scheduled = false;
    bool corrupt = false;
    bool healed = false;
    Duration extra_latency{};
    LinkQuality quality;
    std::uint32_t packet_loss_percent = 0;
    Instant sent_until{};  // when a link with a bandwidth limit is free again
    std::uint64_t takeovers = 0;
    std::uint8_t drop_blocks = 0;  // number of active faults for each BlockMode
    std::uint8_t hold_blocks = 0;
    std::vector<Event> held;
  };

  [[nodiscard]] Connection& connection(std::uint8_t from, std::uint8_t to) {
    return connections_[from * kMaxNodes + to];
  }
  [[nodiscard]] const Connection& connection(std::uint8_t from, std::uint8_t to) const {
    return connections_[from * kMaxNodes + to];
  }
  [[nodiscard]] Duration latency(std::uint8_t from, std::uint8_t to);
  [[nodiscard]] bool chance(std::uint32_t permille) {
    return permille > 0 && random_.below(1000) < permille;
  }
  // Applies the link's quality to a frame. Returns its additional delay.
  [[nodiscard]] Duration degrade(std::uint8_t from, std::uint8_t to, const Frame& frame);
  enum class Delivery : std::uint8_t { kInOrder, kRetransmitted, kUnordered };
  void transmit(std::uint8_t from, std::uint8_t to, Frame frame, Delivery delivery);
  void dial(std::uint8_t from, std::uint8_t to);
  void schedule_dial(std::uint8_t from, std::uint8_t to, Duration delay);
  void dial_failed(std::uint8_t from, std::uint8_t to, bool refused);
  void start_keep_alive(std::uint8_t from, std::uint8_t to);
  void keep_alive(const Event& event);
  void handle_hello(std::uint8_t from, std::uint8_t to);
  void handle_hello_reply(std::uint8_t from, std::uint8_t to);
  void close_duplicate_inbound(std::uint8_t from, std::uint8_t to);
  void handle_frame(const Event& event);
  // These schedule a connection loss event for one end. A partition delays its delivery.
  void reset_dialer(std::uint8_t from, std::uint8_t to);
  void reset_acceptor(std::uint8_t from, std::uint8_t to);
  void deliver_held(std::uint8_t from, std::uint8_t to);
  // Switches to a new connection, as net::PeerLink does after a packet loss.
  void replace_link(std::uint8_t from, std::uint8_t to, std::uint32_t generation);
  void accept_replacement(std::uint8_t from, std::uint8_t to, std::uint32_t generation);

  const Profile& profile_;
  Random random_;
  Scheduler& scheduler_;
  Coverage& coverage_;
  std::array<PeerHandler*, kMaxNodes> nodes_{};
  std::array<std::uint8_t, kMaxNodes> members_{};
  std::vector<Connection> connections_;
  Pool<Frame> frames_;
  std::uint32_t extra_loss_permille_ = 0;
  std::uint64_t frames_sent_ = 0;
};

}  // namespace kvcluster::sim
