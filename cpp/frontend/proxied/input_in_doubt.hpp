// Decides what happens to the commands that earlier nodes may have run, once this node has applied
// the proxy's fence. docs/reference/proxy.md has the table of outcomes.
//
// Such a command is parsed as usual. If it must not run, a read of the applied index takes the
// place of its request, and the completion of that read is replaced.
#pragma once

#include <deque>
#include <map>
#include <variant>
#include <vector>

#include "frontend/handler/local_command.hpp"
#include "kv/machine/saved_replies.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

class InputInDoubt {
 public:
  enum class Fate : std::uint8_t {
    kRuns,
    kReplaced,
    kUndecided,  // this node cannot tell whether a write was applied
  };

  InputInDoubt(const NodeView& view, ClientState& client, const wire::StreamHello& hello)
      : view_(view), client_(client), hello_(hello) {}

  // Looks up the saved replies. Returns the pops among them that are still pending, including one
  // that the client has received. Requires: the fence has been applied.
  [[nodiscard]] std::vector<Index> load();
  [[nodiscard]] bool is_decidable() const { return is_decidable_; }
  // The commands after this position are known not to have been applied.
  [[nodiscard]] std::uint64_t undecided_until() const;

  // The entry of the next applied write that has not been parsed, or 0 if there is none.
  [[nodiscard]] Index next_write() const { return saved_.empty() ? Index{} : saved_.front().index; }

  // In the following methods, `position` is the end of the current command.
  [[nodiscard]] Fate fate(std::uint64_t position, bool is_write) const;
  // Returns true if the command was applied, and has not yet taken its saved reply.
  [[nodiscard]] bool has_reply(std::uint64_t position) const {
    return !saved_.empty() && saved_.front().position <= position;
  }
  // Returns true unless the saved reply belongs to another command or user.
  [[nodiscard]] bool may_take_reply(std::uint64_t position) const;
  [[nodiscard]] kv::SavedReply take_reply();
  // Requires: fate() is not kRuns.
  void replace(std::uint64_t id, std::uint64_t position);
  // The read `id` runs again. If it precedes an applied write, its request, which is open in
  // `batch`, is changed to see the state before that write.
  void on_read(std::uint64_t id, const kv::Command& command, Args args,
               replica::RequestBatch& batch);

  // Returns true if it has put an error in place of the result.
  [[nodiscard]] bool on_completion(replica::Completion& completion);
  [[nodiscard]] std::size_t memory_bytes() const { return memory_bytes_; }

 private:
  struct RepeatedRead {
    Index write;  // the next applied write
    // The result of a blocking read that finds nothing.
    std::optional<kv::Reply> if_empty{};
  };
  using Replacement = std::variant<kv::SavedReply, kv::Reply, RepeatedRead>;

  // A node has survived every command that precedes an applied write.
  [[nodiscard]] bool is_fatal(std::uint64_t position) const {
    return position <= hello_.fatal && saved_.empty();
  }
  [[nodiscard]] bool finish(const RepeatedRead& read, kv::Reply& reply) const;

  const NodeView& view_;
  ClientState& client_;
  const wire::StreamHello& hello_;
  std::deque<kv::SavedReply> saved_;                   // of the commands that have not been parsed
  std::map<std::uint64_t, Replacement> replacements_;  // by request ID
  std::size_t memory_bytes_ = 0;
  bool is_decidable_ = false;
};

}  // namespace kvcluster::frontend
