// Submits the requests of one connection, and turns their results into replies.
//
// On LOADING, client libraries resend their whole pipeline. The protocol does not mark the end of a
// pipeline, so the node assumes that one ends whenever the connection has no partial command, open
// transaction, pending reply or unsent output.
// Invariant: a pipeline does not contain both a LOADING error and a write that may be applied.
#pragma once

#include <absl/functional/function_ref.h>

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "frontend/reply/reply_queue.hpp"
#include "frontend/request/command_recorder.hpp"
#include "frontend/request/pop_delivery.hpp"

namespace kvcluster::frontend {

using Mode = replica::RequestBatch::Mode;

// What the stream of a proxy adds to the requests of its connection (proxied/proxied_stream.hpp).
class StreamHooks {
 public:
  // Returns false if the command must not wait, because its request will be replaced.
  [[nodiscard]] virtual bool may_block(bool is_write) const = 0;
  // Deducts the time that the current command has waited on earlier nodes. 0 means no timeout.
  [[nodiscard]] virtual std::int64_t remaining_ms(std::int64_t timeout_ms) const = 0;
  // What the current command has resolved on earlier nodes. See BlockedCommand::resolved().
  [[nodiscard]] virtual BytesView resolved() const = 0;
  // The entry of the first later write that earlier nodes have applied, which this command
  // precedes.
  [[nodiscard]] virtual std::optional<Index> next_write() const = 0;
  // Tags the open request of the batch. Returns false if it has replaced and committed it instead.
  [[nodiscard]] virtual bool prepare(std::uint64_t id, Mode mode) = 0;
  // Called after a write was added to the batch.
  virtual void on_write() = 0;
  // An outage is about to fail a command.
  virtual void on_outage() = 0;

 protected:
  ~StreamHooks() = default;
};

class RequestSubmitter {
 public:
  using Transform = std::function<kv::Reply(kv::Reply)>;

  RequestSubmitter(NodeView& view, replica::RequestBatch& batch, Statistics& stats,
                   PopDelivery& pops, ClientState& client, ReplyQueue& queue,
                   CommandRecorder& recorder)
      : view_(view),
        batch_(batch),
        stats_(stats),
        pops_(pops),
        client_(client),
        queue_(queue),
        recorder_(recorder) {}

  // Libraries do not repeat a command that Redis accepts while it loads, such as SUBSCRIBE, but
  // they do reconnect. Such a command closes the connection instead of failing with a retryable
  // error.
  void begin_command(const kv::Command* command);
  // Queues a completed reply after all pending ones.
  void send(const kv::Reply& reply);
  void send_error(BytesView text, LimitKind limit = LimitKind::kNone);

  // Reserves an entry in the queue and returns its request id.
  std::uint64_t reserve(const ReplyQueue::PendingReply& waiting);
  // Like reserve(), but also accounts for the request's memory and applies the connection's modes.
  std::uint64_t defer(ReplyQueue::PendingReply waiting);
  // Opens a request in the batch, with the kv::AclCheck of the connection's user.
  [[nodiscard]] Bytes& begin_request();
  // Adds the request that was just encoded to the batch, and reserves a queue entry for its reply.
  // `waiting.request_bytes` is additional memory charged until the reply. Returns the request id.
  std::uint64_t submit(Mode mode, ReplyQueue::PendingReply waiting);
  // Like submit(), for a request whose queue entry `id` exists already.
  void commit(std::uint64_t id, Mode mode, bool has_short_reply = false);
  // Passes the result of a submitted request, even an error, through `function`.
  void transform(std::uint64_t id, Transform function);
  // Converts a completion into the reply for this client. Adds the time of a Transform to
  // `waiting`.
  [[nodiscard]] kv::Reply resolve(replica::Completion&& completion,
                                  ReplyQueue::PendingReply& waiting);
  // Turns a retryable error into LOADING if the client can safely resend its pipeline, and LOADING
  // into TRYAGAIN if it cannot.
  [[nodiscard]] kv::Reply adapt_error(kv::Reply error, const ReplyQueue::PendingReply& waiting);
  // Fills the queue entry of request `id` and releases its memory. `on_filled` is called before the
  // replies behind that entry move to the output.
  void deliver(
      std::uint64_t id, const ReplyQueue::PendingReply& waiting, const kv::Reply& reply,
      absl::FunctionRef<void()> on_filled = [] {});

  void set_stream(StreamHooks& stream) { stream_ = &stream; }
  // Returns nullptr for a direct connection.
  [[nodiscard]] StreamHooks* stream() const { return stream_; }
  // The following commands get no replies, whatever CLIENT REPLY says.
  void set_muted(bool is_muted) { is_muted_ = is_muted; }

  void begin_pipeline() {
    writes_in_pipeline_ = 0;
    loading_error_.reset();
  }
  // The LOADING error of this pipeline. The caller must send it instead of submitting a write.
  [[nodiscard]] const std::optional<std::string>& loading_error() const { return loading_error_; }
  [[nodiscard]] bool has_written() const { return has_written_; }
  void set_throttled(bool is_throttled) { is_throttled_ = is_throttled; }
  // Whether received commands wait because of FlowControl::is_full().
  [[nodiscard]] bool is_throttled() const { return is_throttled_; }
  // Whether the next command depends on a pending reply.
  [[nodiscard]] bool awaits_reply() const { return awaits_reply_; }
  [[nodiscard]] std::size_t request_bytes() const { return request_bytes_; }
  // The memory of the requests in flight, including their records in the replica.
  [[nodiscard]] std::size_t memory_bytes() const {
    return request_bytes_ + requests_ * kRequestOverheadBytes;
  }

 private:
  // A queued write has a record of about 200 bytes, which is copied once, and then a completion.
  static constexpr std::size_t kRequestOverheadBytes = 512;

  [[nodiscard]] bool is_silent() const {
    return client_.reply_mode != ReplyMode::kOn || is_muted_ || queue_.is_output_closed();
  }
  // `is_write` describes the command that failed.
  [[nodiscard]] bool may_resend_pipeline(bool is_write) const;
  void check_loading(Bytes& error, bool is_write);
  void report_outage(BytesView error, LimitKind limit);

  NodeView& view_;
  replica::RequestBatch& batch_;
  Statistics& stats_;
  PopDelivery& pops_;
  const settings::NodeOptions& options_ = view_.options();
  ClientState& client_;
  ReplyQueue& queue_;
  CommandRecorder& recorder_;
  StreamHooks* stream_ = nullptr;
  std::map<std::uint64_t, Transform> transforms_;  // by request id
  std::size_t request_bytes_ = 0;                  // size of the requests in flight
  std::size_t requests_ = 0;                       // in flight
  std::size_t writes_in_pipeline_ = 0;
  std::optional<std::string> loading_error_;
  bool is_muted_ = false;
  bool is_throttled_ = false;
  bool awaits_reply_ = false;
  bool has_written_ = false;
  bool must_not_fail_ = false;  // the current command
};

}  // namespace kvcluster::frontend
