// Owns the components of one client connection. It does no I/O: Clients feeds it input and
// completions, and sends what it appends to the output.
//
//   feed()      CommandPipeline -> Login -> handler -> RequestSubmitter -> replica
//   complete()  RequestSubmitter -> ReplyQueue -> output
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "frontend/connection/command_pipeline.hpp"

namespace kvcluster::frontend {

class Connection {
 public:
  // Requires: `parts` and `output` outlive the connection. `id` is never reused and is below 2^40.
  // `local_address` is Socket::local().
  Connection(
      std::uint64_t id, std::string address, Parts& parts, wire::OutputBuffer& output,
      std::function<bool()> has_hung_up = [] { return false; }, BytesView local_address = {});
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Parses and runs commands until FlowControl pauses the connection. Returns the number of bytes
  // consumed. The next input must start with the remaining bytes.
  [[nodiscard]] std::size_t feed(BytesView input);
  // Records whether some input is left to be fed.
  void set_throttled(bool is_throttled);
  // Turns the result of a request into the reply of its command. Ignores unknown request ids.
  void complete(replica::Completion&& completion);
  // Called after output was written or discarded.
  void on_output();
  // Called at ClientState::paused_until.
  void on_pause_end() { flow_.on_timer(); }
  void pause_until(Instant time) { client_.paused_until = std::max(client_.paused_until, time); }
  void pause_at_next_write(std::function<void()> pause) {
    flow_.pause_at_next_write(std::move(pause));
  }
  [[nodiscard]] bool is_between_pipelines() const { return pipeline_.is_between_pipelines(); }
  void on_users_changed() { login_.on_users_changed(); }
  void on_proxy_stopping() { client_.is_proxy_stopping = true; }
  // See Watcher::push_changes().
  bool push_changes(const node::ChangeRing& ring, std::size_t max_bytes, std::size_t& budget,
                    bool notify_progress) {
    return watcher_.push_changes(ring, max_bytes, budget, notify_progress);
  }

  // Closing has three steps. close() calls ClientState::close() and ends any wait without a reply.
  // Clients closes the socket once is_finished(), and calls on_closed() when the socket has gone.
  void close(CloseReason reason);
  // Like close(), but the pending writes are dropped if possible, and none of them succeeds.
  void fail_writes(CloseReason reason) { end(Ending::kWritesFailed, reason); }
  // Like fail_writes(), but discards the pending replies instead of waiting for them.
  void abort(CloseReason reason);
  // Like close(), but the pending writes are dropped if possible. Replies are sent until a request
  // fails. A blocking pop gets no reply if its element can be returned.
  void drain(CloseReason reason);
  void close_at_next_write() { flow_.close_at_next_write(); }
  [[nodiscard]] bool is_finished() const;
  void on_closed() { pops_.on_closed(); }
  // Tells the proxy of a stream that the node closes the socket although the client is not at
  // fault.
  void on_node_failed() {
    if (pipeline_.stream() != nullptr) pipeline_.stream()->abort();
  }

  [[nodiscard]] const ClientState& client() const { return client_; }
  [[nodiscard]] const FlowControl& flow() const { return flow_; }
  [[nodiscard]] const ReplyQueue& queue() const { return queue_; }
  [[nodiscard]] ReplyQueue& queue() { return queue_; }  // for messages and RDB transfers
  [[nodiscard]] Blocker& blocker() { return blocker_; }

  [[nodiscard]] bool drops_pending_writes() const { return ending_ != Ending::kNone; }
  [[nodiscard]] bool is_draining() const { return ending_ == Ending::kDrained; }
  [[nodiscard]] bool has_written() const { return submitter_.has_written(); }
  [[nodiscard]] bool has_returned_pop() const { return pops_.is_returned(); }
  // Whether the pending commands wait for a leader for longer than an election takes.
  [[nodiscard]] bool waits_through_outage() const;
  // Returns the line of CLIENT LIST, CLIENT INFO and ACL LOG, with Redis's field names.
  [[nodiscard]] std::string describe() const;
  // Excludes the socket's buffers.
  [[nodiscard]] std::size_t memory_bytes() const;
  // The part of memory_bytes() that outlasts the commands: subscriptions, watches and names.
  [[nodiscard]] std::size_t retained_bytes() const;
  // The part of memory_bytes() that the replica keeps if the connection closes now.
  [[nodiscard]] std::size_t in_flight_bytes() const;

 private:
  // Each value discards more replies than the previous one.
  enum class Ending : std::uint8_t { kNone, kDrained, kWritesFailed, kAborted };

  void end(Ending ending, CloseReason reason);
  void deliver(replica::Completion&& completion);
  void leave_unavailable_node();
  void consume_script_traces(replica::Completion& completion);

  // Each component receives the earlier ones that it uses, and exposes none of them.
  Parts& parts_;
  NodeView& view_ = parts_.view;
  ClientState client_;
  ReplyQueue queue_;
  CommandRecorder recorder_{view_, parts_.stats, parts_.listeners, client_, queue_};
  PopDelivery pops_;
  RequestSubmitter submitter_{view_, parts_.batch, parts_.stats, pops_, client_, queue_, recorder_};
  CatchUp catch_up_{view_, parts_.batch, queue_, submitter_};
  Blocker blocker_{{view_, parts_.key_waits, parts_.stats, client_, queue_, pops_, submitter_}};
  Watcher watcher_{view_,    parts_.listeners.watches, parts_.registry, client_, queue_,
                   blocker_, parts_.stats.limit_hits};
  FlowControl flow_{parts_, client_, queue_, pops_, submitter_, blocker_};
  Login login_{parts_, client_, queue_, blocker_, watcher_};
  CommandPipeline pipeline_{parts_,    client_,  queue_, recorder_, submitter_,
                            catch_up_, blocker_, flow_,  login_,    pops_};
  Ending ending_ = Ending::kNone;
};

}  // namespace kvcluster::frontend
