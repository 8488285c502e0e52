// Follows the parser through the input of a stream, and knows where the current command lies.
#pragma once

#include <cstddef>
#include <cstdint>

#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

// Where a command comes from. A resumed stream has its commands in this order.
enum class Origin : std::uint8_t {
  kState,     // the proxy sends it to restore the stream
  kReplayed,  // a part of the open transaction, which an earlier node has answered
  kInDoubt,   // an earlier node may have run it
  kNew,
};

class InputSpan {
 public:
  // `hello` must outlive this object.
  explicit InputSpan(const wire::StreamHello& hello) : hello_(hello) {}

  // The parser has found the end of a command, `bytes` after the consumed input.
  void begin_command(std::size_t bytes) {
    if (is_input_) end_ = consumed_ + bytes;
  }
  void end_command() { begin_ = end_; }
  // The bytes of the hello and the state have no positions.
  void consume(std::size_t bytes, bool is_state_complete) {
    if (is_input_) consumed_ += bytes;
    is_input_ = is_state_complete;
  }

  // The positions of the current command. They are equal between two commands.
  [[nodiscard]] std::uint64_t begin() const { return begin_; }
  [[nodiscard]] std::uint64_t end() const { return end_; }
  [[nodiscard]] Origin origin() const {
    if (!is_input_) return Origin::kState;
    if (end_ <= hello_.place.answered) return Origin::kReplayed;
    return end_ <= hello_.sent ? Origin::kInDoubt : Origin::kNew;
  }
  // Returns true for the command that the client was waiting for when the stream came here.
  [[nodiscard]] bool is_first_unanswered() const { return begin_ == hello_.place.answered; }

 private:
  const wire::StreamHello& hello_;
  std::uint64_t consumed_ = hello_.place.start;
  std::uint64_t begin_ = consumed_;
  std::uint64_t end_ = consumed_;
  bool is_input_ = false;
};

}  // namespace kvcluster::frontend
