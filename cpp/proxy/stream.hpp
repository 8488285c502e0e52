// What a proxy keeps of one client's connection, so that another node can continue it: the
// unanswered input, and the state and journal that the frames have reported. It parses no command.
//
// Invariant: the client has exactly the output of the frames up to the one that set place_, unless
// release() has passed on a part of the next one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/time.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::proxy {

// Collects the error with which a node refuses a connection, as at its limit on clients.
class Refusal {
 public:
  // Takes each input of the connection, and returns true if it is a part of such an error.
  [[nodiscard]] bool take(BytesView bytes);
  [[nodiscard]] bool is_complete() const;
  [[nodiscard]] BytesView text() const { return text_; }

 private:
  Bytes text_;
  bool has_input_ = false;
};

class Stream {
 public:
  // Records input that is being sent to the node. The cluster has already committed `known`.
  void add_input(BytesView bytes, Index known, Instant now);
  // Returns what a node needs to start or to continue the stream. `hello` has the identity.
  // Requires: can_move().
  [[nodiscard]] Bytes attach(wire::StreamHello hello, Instant now);
  // The node has failed, perhaps because of the input that it was running.
  void on_node_lost();
  // Returns the output that empties the client's cache, if it has one.
  [[nodiscard]] BytesView invalidation() const;

  struct Progress {
    Bytes output;    // for the client
    Index since;     // the highest one in the frames
    Bytes reason{};  // of a frame that ends the stream
    std::uint64_t errors = 0;
    bool is_served = false;  // the node has answered a command, or has none to run
  };
  // Consumes frames until `bytes` is empty or one has another kind than kOutput, and returns that
  // kind. Errors: kCorruption.
  [[nodiscard]] Result<wire::FrameKind> receive(BytesView& bytes, Progress& progress, Instant now);
  // Frees the input, and appends the output of an incomplete frame. The stream cannot move until
  // these are answered.
  void release(Bytes& output);

  [[nodiscard]] bool can_move() const {
    return input_begin_ <= place_.start && !is_frame_released_;
  }
  [[nodiscard]] bool has_unanswered_input() const { return place_.answered < input_end(); }
  [[nodiscard]] bool ends_at_move() const { return place_.ends_at_move; }
  [[nodiscard]] bool is_listening() const { return place_.listening.has_value(); }
  // Returns true if the client would miss messages or key changes while it reconnects.
  [[nodiscard]] bool is_subscribed() const {
    return is_listening() && !(journal_.empty() && place_.listening->watches.empty());
  }
  [[nodiscard]] bool is_resumed() const { return attachments_ > 1; }
  // These describe the current node. A stream is resuming until that node has decided its writes.
  [[nodiscard]] bool has_frame() const { return has_frame_; }
  [[nodiscard]] bool is_waiting() const { return is_waiting_; }
  [[nodiscard]] bool is_resuming() const { return is_resuming_; }
  [[nodiscard]] bool is_login_outdated() const { return is_login_outdated_; }
  // Returns false if the node's last frame has said that no node ran the unanswered input.
  [[nodiscard]] bool is_in_doubt() const { return is_in_doubt_; }
  [[nodiscard]] std::size_t state_bytes() const {
    return state_.size() + journal_.size() + header_.size();
  }
  [[nodiscard]] std::size_t incomplete_output_bytes() const { return held_output_.size(); }
  // The memory that release() frees.
  [[nodiscard]] std::size_t held_bytes() const { return input_.size() + held_output_.size(); }

 private:
  [[nodiscard]] std::uint64_t input_end() const { return input_begin_ + input_.size(); }
  // Sets frame_ if the header is complete.
  [[nodiscard]] Status read_header(BytesView& bytes);
  void apply(wire::StreamFrame& frame, Progress& progress, Instant now);

  wire::StreamPlace place_;
  Bytes state_;
  Bytes journal_;
  Bytes input_;
  std::uint64_t input_begin_ = 0;  // the position of input_[0]
  Instant changed_at_{};           // the last input or answer
  std::uint64_t suspect_ = 0;  // one node has failed while it ran the input before this position
  std::uint64_t fatal_ = 0;    // see wire::StreamHello
  std::uint64_t attachments_ = 0;

  Bytes header_;                            // if it is incomplete
  std::optional<wire::StreamFrame> frame_;  // its output_bytes count down
  Bytes held_output_;                       // of frame_
  bool is_frame_released_ = false;
  bool has_frame_ = false;
  bool is_waiting_ = false;
  bool is_resuming_ = false;
  bool is_login_outdated_ = false;
  bool is_in_doubt_ = true;
};

}  // namespace kvcluster::proxy
