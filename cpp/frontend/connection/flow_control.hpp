// Decides when a connection runs no further commands. `Pause` lists every reason. The commands stay
// in the input, and Clients feeds them again when the reason has passed.
//
// Two other limits apply after a command has been submitted. The replica delays requests whose
// replies may be large (replica/ordering/pipeline_window.hpp). Clients disconnects the largest
// clients when the client memory is full (clients/client_eviction.cpp).
#pragma once

#include <functional>
#include <utility>

#include "frontend/blocking/blocker.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/socket.hpp"

namespace kvcluster::frontend {

// If several reasons apply, the first one decides whether the socket is read.
enum class Pause : std::uint8_t {
  kNone,
  // BLPOP, XREAD or WAIT has not finished. It may never, so the socket is read to detect a hang-up.
  kBlockingCommand,
  // The connection closes after its last reply. CloseReason lists the causes.
  kClosing,
  // ClientState::paused_until has not been reached. Six events set that time:
  // - A wrong password pauses for 1 s, which slows down guessing.
  // - CLIENT PAUSE delays a command, which is checked again every 20 ms.
  // - Commands without a request have used the event loop for 2 ms. Other clients then get 1 ms.
  // - The requests of closed connections fill the client memory, and evictions cannot free them.
  //   A connection with more than 16 KiB of input and requests is checked again every 10 ms.
  // - A node that cannot serve delays the close of a new connection (kUnavailableGrace).
  // - The first write after an outage waits for a hang-up that may follow it (OutageHandler).
  kTimer,
  // The reply to a blocking pop has not been written, so its element may still be returned.
  kUnsentPop,
  // The unsent replies exceed half of `max-output-bytes`, or a small limit before the login. They
  // do not shrink the request window, or a client that reads late would need more round trips.
  kReplyBacklog,
  // The next command depends on a pending reply, such as that of WATCH, SAVE or a CatchUp.
  kAwaitedReply,
  // The pending commands fill the window of `max-pipeline-depth` commands and half of
  // `max-output-bytes`. The window shrinks to 16 KiB while over a quarter of the client memory is
  // in use, so that writers slow down before they would be evicted.
  kRequestWindow,
};

class FlowControl {
 public:
  FlowControl(Parts& parts, ClientState& client, const ReplyQueue& queue, const PopDelivery& pops,
              const RequestSubmitter& submitter, const Blocker& blocker)
      : parts_(parts),
        client_(client),
        queue_(queue),
        pops_(pops),
        submitter_(submitter),
        blocker_(blocker) {}

  [[nodiscard]] Pause pause() const;
  [[nodiscard]] bool is_paused() const { return pause() != Pause::kNone; }
  [[nodiscard]] Flow socket_flow() const;
  // Whether the connection has reached a limit on its requests or replies.
  [[nodiscard]] bool is_full() const;
  // Counts the output and the replies that are queued behind a pending one.
  [[nodiscard]] bool has_reply_backlog() const;
  // Counts only the output. The replica delays the connection's reads while this is true.
  [[nodiscard]] bool has_unread_replies() const { return queue_.output_bytes() > reply_limit(); }
  [[nodiscard]] bool awaits_reply() const { return submitter_.awaits_reply(); }
  [[nodiscard]] bool is_throttled() const { return submitter_.is_throttled(); }

  // These start a Pause::kTimer, and on_timer() ends it.
  void pause_if_overloaded(std::size_t input_bytes);
  void yield_if_over_time_budget();
  // Returns true if the command must wait. Requires: ClientRegistry::pause().
  [[nodiscard]] bool apply_client_pause(const CommandCall& call);
  void on_timer() { client_.paused_until = Instant{}; }

  // The connection has outlasted a long absence of this node, so any write on it may be outdated.
  void close_at_next_write() { closes_at_next_write_ = true; }
  // The next write waits, and is parsed again. `pause` is called once, and must start a pause.
  void pause_at_next_write(std::function<void()> pause) { pause_at_next_write_ = std::move(pause); }
  // Returns false if the command must wait, or has closed the connection.
  [[nodiscard]] bool admit(const CommandCall& call) {
    return !(closes_at_next_write_ || pause_at_next_write_) || admit_after_outage(call);
  }

 private:
  [[nodiscard]] bool admit_after_outage(const CommandCall& call);
  [[nodiscard]] std::size_t reply_limit() const;
  [[nodiscard]] bool is_window_full() const;

  Parts& parts_;
  const settings::NodeOptions& options_ = parts_.view.options();
  const std::size_t client_bytes_ = options_.budget().client_bytes;  // of all connections
  ClientState& client_;
  const ReplyQueue& queue_;
  const PopDelivery& pops_;
  const RequestSubmitter& submitter_;
  const Blocker& blocker_;
  bool closes_at_next_write_ = false;
  std::function<void()> pause_at_next_write_;
};

}  // namespace kvcluster::frontend
