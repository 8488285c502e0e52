// The decisions of a proxy: which node it uses, and what happens to each client's connection when
// that node fails. docs/internals/proxy.md explains the protocol.
//
// The class has no clock, socket or randomness, so the simulator runs the same code as kv_proxy.
// proxy.cpp passes bytes on, proxy_moves.cpp moves the connections, and proxy_endings.cpp ends them
// between two pipelines.
//
// Invariant: a stream uses at most one connection to a node in each epoch.
//
// Thread-safety: none.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/node_chooser.hpp"
#include "proxy/stream.hpp"

namespace kvcluster::proxy {

using ClientId = std::uint64_t;

inline constexpr Duration kWakeDelay = std::chrono::milliseconds(10);

// The sockets of a proxy. No method may call the Proxy.
class Ports {
 public:
  // Opens the client's connection to a node, and later calls Proxy::on_connected(). It is a channel
  // of a link (prober.hpp), or else a socket.
  virtual void connect(ClientId client, NodeIndex node) = 0;
  // Resets that connection. It has no further events.
  virtual void disconnect(ClientId client) = 0;
  virtual void send_to_node(ClientId client, BytesView bytes) = 0;
  // Half-closes that connection after the bytes that were sent.
  virtual void end_input(ClientId client) = 0;
  virtual void send_to_client(ClientId client, BytesView bytes) = 0;
  // Closes the client's connection after its output. It has no further events.
  virtual void close(ClientId client) = 0;
  // Returns true if the client has closed or half-closed, even if its input has not been read.
  [[nodiscard]] virtual bool has_hung_up(ClientId client) = 0;
  // Calls Proxy::on_wake() within kWakeDelay.
  virtual void wake_soon() = 0;
  // The bytes that wait for any socket, including those of closed clients.
  [[nodiscard]] virtual std::size_t unsent_bytes() const = 0;
  virtual void log(std::string_view line) = 0;

 protected:
  ~Ports() = default;
};

struct Counters {
  std::uint64_t unprotected = 0;  // connections that were only passed through
  std::uint64_t resumed = 0;      // attempts to continue a stream
  std::uint64_t closed = 0;       // connections that a failure has closed
  std::uint64_t ended = 0;        // connections that the proxy has ended with no command in doubt
  std::uint64_t errors = 0;       // replies that a move has replaced with an error
  std::uint64_t released = 0;     // times that a stream has exceeded the memory budget
};

// The open connections by what a move would do to them. It omits those that have sent nothing.
struct Protection {
  std::size_t movable = 0;
  std::size_t encrypted = 0;      // passed through, because the proxy cannot terminate their TLS
  std::size_t without_offer = 0;  // passed through, because their node offered no streams
  std::size_t listening = 0;      // subscribers, caches and similar
  std::size_t over_budget = 0;
};

class Proxy {
 public:
  struct Options {
    Bytes id;  // kv::kProxyIdBytes random bytes, which must stay secret
    std::vector<Endpoint> nodes;
    std::size_t max_held_bytes = std::size_t{64} << 20U;  // see Stream::held_bytes()
  };
  Proxy(Options options, Ports& ports, Instant now);

  // --- Clients. IDs are never reused.

  void on_accepted(ClientId id, Instant opened_at, Instant now);
  // Connects a silent client again, because its first byte has shown how. Nothing has been read.
  void on_first_byte(ClientId id, Instant now);
  // Returns true if the client's input should be read.
  [[nodiscard]] bool wants_input(ClientId id) const;
  // Requires: wants_input(). The first input decides whether the connection becomes a stream. It
  // does not if it `is_encrypted`. After a pause of the proxy, this may close the connection.
  void on_client_input(ClientId id, BytesView bytes, bool is_encrypted, Instant now);
  // After a half-close, the caller passes it on to the node, and the replies still arrive.
  void on_client_end(ClientId id, bool is_reset, Instant now);

  // --- Their connections to a node.

  // `result.outcome` is kPassed, kRefused or kUnreachable.
  void on_connected(ClientId id, CheckResult result, Instant now);
  // Replaces on_connected() if the client must not use that node. Closes the client's connection.
  void on_not_admitted(ClientId id, std::string_view reason, Instant now) {
    drop(clients_.at(id), reason, now);
  }
  void on_node_input(ClientId id, BytesView bytes, Instant now);
  // See wire::Link::Channel::is_final(). A node of version 0.8.0 or a socket never says so.
  void on_node_end(ClientId id, Instant now, bool is_final = false);
  // Replaces on_node_end() if the whole link has ended, which is no decision about this client.
  void on_link_lost(ClientId id, Instant now);

  // --- What the Prober finds.

  void on_result(NodeIndex node, CheckResult result, Instant now);
  // Must be called every kProbeInterval.
  void tick(const Measurements& round, Instant now);

  // --- A planned stop. The caller also tells the nodes, with wire::Link::announce_stop().

  void stop(Instant now);
  void on_wake(Instant now);
  [[nodiscard]] bool is_stopping() const { return stopped_at_ != Instant::max(); }
  [[nodiscard]] bool accepts_clients(Instant now) const;
  // Returns true if the stop must wait no longer. on_wake() then closes all connections.
  [[nodiscard]] bool is_stop_overdue(Instant now) const;

  // --- Memory. While there is too little, the caller must evict the connection that holds most.

  [[nodiscard]] bool is_out_of_memory() const;
  // Excludes Ports::unsent_bytes(). These two also take the ID of a closed client.
  [[nodiscard]] std::size_t memory_of(ClientId id) const;
  void evict(ClientId id, Instant now);

  [[nodiscard]] const NodeChooser& chooser() const { return chooser_; }
  // All connections that begin in one epoch use the same node.
  [[nodiscard]] std::uint64_t epoch() const { return epoch_; }
  [[nodiscard]] const Counters& counters() const { return counters_; }
  [[nodiscard]] Protection protection() const;  // in status_pages.cpp
  [[nodiscard]] const History& closes() const { return closes_; }
  [[nodiscard]] std::size_t held_bytes() const { return held_bytes_; }

 private:
  // A node treats its own pause of this length as an outage, too.
  static constexpr Duration kLongWait = std::chrono::seconds(2);
  // A proxy that has resumed reads all of its sockets within this time.
  static constexpr Duration kResumeTime = std::chrono::milliseconds(250);
  // After a longer delay, the client may have sent newer writes on another connection.
  static constexpr Duration kMaxPromptConnect = std::chrono::milliseconds(400);

  enum class Mode : std::uint8_t { kUnused, kPlain, kStream };
  enum class Phase : std::uint8_t {
    kDetached,  // it waits for a node
    kConnecting,
    kAttached,
    kLeaving,  // the proxy has moved, but the old node may still answer
    kCut,      // it has ended without a frame. The next probe shows whether the node has failed
  };
  struct Client {
    ClientId id = 0;
    Mode mode = Mode::kUnused;
    Phase phase = Phase::kDetached;
    NodeIndex node = 0;
    std::uint64_t epoch = 0;  // of its last wire::StreamHello
    std::string cluster{};
    Stream stream{};
    Refusal refusal{};
    Bytes held_reply{};  // while the connection is ending
    std::size_t held_bytes = 0;
    std::size_t memory_bytes = 0;  // held_bytes, the state and held_reply
    Instant phase_since{};
    Instant read_at{};  // its last input, or when it could first be read again
    Instant ending_since = Instant::max();
    Instant stalled_since = Instant::max();  // no node has served it since then
    std::uint64_t run_id = 0;                // of the node, while kCut
    std::vector<NodeIndex> undecided{};      // the nodes that could not decide its writes
    bool has_waited = false;                 // in the listen queue, so its input may be outdated
    bool is_encrypted = false;               // and passed through
    bool has_hung_up = false;     // or the proxy has half-closed its connection to the node
    bool has_lost_link = false;   // while kCut
    bool is_input_ended = false;  // by the proxy
  };
  struct Silence {
    Instant until;
    std::uint64_t omitted = 0;
  };

  // proxy.cpp
  // Returns true if the proxy may still be reading input that arrived during a pause of its own.
  [[nodiscard]] bool has_just_resumed(Instant now) const;
  void attach(Client& client, Instant now);
  void on_progress(Client& client, Instant now);
  void charge(Client& client);
  void fit_budget(Instant now);
  void release(Client& client, Instant now);
  // Every connection ends here. The reason is empty only if the client has asked for the close.
  void close(Client& client, std::string_view reason, Instant now);
  // Closes a connection that should have lasted.
  void drop(Client& client, std::string_view reason, Instant now);
  // Logs the line, and then only counts it for the time `silence`.
  void warn(const std::string& line, Instant now, Duration silence = std::chrono::seconds(10));
  void log_omitted_lines(Instant now);

  // proxy_endings.cpp
  [[nodiscard]] bool must_end(const Client& client, Instant now) const;
  // Sends the output, or holds it to see whether the client's pipeline is complete.
  void pass_on(Client& client, BytesView output, Instant now);
  void send_held_reply(Client& client);
  void continue_ending(Client& client, Instant now);
  void finish_ending(Client& client, bool is_in_doubt, Instant now);

  // proxy_moves.cpp
  // Returns false if the stream stays with its connection.
  bool on_signal(Client& client, wire::FrameKind kind, BytesView reason, Instant now);
  // Waits for a probe, which shows whether the node has failed.
  void cut(Client& client, bool has_lost_link, Instant now);
  void on_choice(const LogLines& log, Instant now);
  void begin_epoch(bool may_answer, Instant now);
  void detach(Client& client, bool is_node_lost, Instant now);
  // Connects a detached client, unless it has to wait or has waited for too long.
  void place(Client& client, Instant now);
  void move_if_due(Instant now);
  void for_each_client(const auto& action) {
    for (auto next = clients_.begin(); next != clients_.end();) action(next++->second);
  }

  const Options options_;
  Ports& ports_;
  NodeChooser chooser_;
  std::vector<std::optional<wire::StreamOffer>> offers_;  // `applied` also follows the frames
  std::map<ClientId, Client> clients_;  // ordered, so that the simulator is deterministic
  std::set<ClientId> cut_;              // may include others

  std::optional<NodeIndex> node_;  // of this epoch
  std::uint64_t epoch_ = 0;
  Instant epoch_began_at_{};
  bool needs_epoch_ = false;  // a stream has lost its connection of this epoch
  bool was_told_to_move_ = false;
  Instant ticked_at_;
  Instant resumed_at_ = Instant::min();  // after its last pause
  Instant stopped_at_ = Instant::max();

  // Plain connections that the node has closed. They count as failed if the proxy then moves.
  std::uint64_t recent_closes_ = 0;
  Instant first_close_at_{};
  std::size_t held_bytes_ = 0;
  std::size_t memory_bytes_ = 0;
  Counters counters_;
  History closes_;
  std::map<std::string, Silence> silenced_;
  Stream::Progress progress_;  // reused to avoid allocations
};

}  // namespace kvcluster::proxy
