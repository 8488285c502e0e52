// Simulated clients that bypass the frontend, which makes them cheap (compare resp/workloads.hpp).
// They send encoded requests, retry when it is safe, and record the replies in a history.
//
// Each client has a session (KV.ONCE with a client id and a sequence number) and retries session
// commands on any node until it gets a reply. A write outside the session is never retried once it
// may have been appended to the log, so its outcome remains unknown.
//
// Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/random.hpp"
#include "kv/machine/state_machine.hpp"
#include "testing/check/history.hpp"
#include "testing/sim/checks/messages.hpp"
#include "testing/sim/host.hpp"
#include "testing/sim/workload/evaluated_calls.hpp"
#include "testing/sim/workload/requests.hpp"
#include "testing/sim/workload/streams.hpp"

namespace kvcluster::sim {

class Clients final : public CompletionSink {
 public:
  Clients(const Profile& profile, std::uint64_t seed, Scheduler& scheduler, Trace& trace,
          Coverage& coverage, Invariants& invariants);
  void attach(std::vector<Host*> nodes);

  void begin();
  // Stops issuing new requests. Pending requests continue.
  void stop();
  [[nodiscard]] bool idle() const { return pending_.empty(); }
  void set_load_factor(std::uint64_t factor) { load_factor_ = factor; }

  // Sends a write that is not recorded in the history, retrying rejections for up to `timeout`.
  // Returns a request id for outcome_of().
  std::uint64_t submit(const std::vector<Bytes>& words, Duration timeout);
  // Returns nullopt while the request is pending.
  [[nodiscard]] std::optional<check::Outcome> outcome_of(std::uint64_t request_id) const {
    const ClientCall& request = requests_[request_id];
    return request.is_pending ? std::nullopt : std::optional(request.record.outcome);
  }
  // Directs future connections to these nodes only.
  void prefer(const std::vector<std::uint8_t>& nodes);
  // Lets each later attempt wait for its reply for as long as a whole request may take.
  void be_patient() { is_patient_ = true; }

  void on_event(const Event& event);
  void completed(std::uint8_t node, replica::Completion completion) override;
  void connections_lost(std::uint8_t node) override;
  void notify(std::uint8_t node, const node::AppliedEvents& events) override;

  // Returns the time at which a client last received a successful reply to a write.
  [[nodiscard]] Instant last_write_acked() const { return last_write_acked_; }
  [[nodiscard]] const ClientCounters& counters() const { return counters_; }
  // Returns the history. Pending requests are recorded with an unknown outcome.
  [[nodiscard]] check::History take_history();
  // Checks that each APPEND argument and stream entry appears at most once in `state`, and exactly
  // once if it was acknowledged.
  void check_exactly_once(std::uint8_t node, const kv::StateMachine& state);

 private:
  struct Client {
    std::string session;
    std::uint64_t sequence = 0;
    Random random;
    std::uint8_t node = 1;
    std::uint64_t connection = 0;
    std::uint32_t pending = 0;
    bool once_pending = false;
    Index max_seen_index{};
    std::map<Bytes, std::uint64_t> revisions{};  // last observed revision of each key
    std::uint64_t appended = 0;
  };
  struct ClientCall {
    std::uint32_t client = 0;
    check::Operation record;
    Bytes encoded;
    replica::RequestBatch::Mode mode = replica::RequestBatch::Mode::kRead;
    Index min_index;
    bool once = false;
    bool recorded = true;  // recorded in the history
    bool is_pending = true;
    bool maybe_applied = false;
    bool loads_library = false;
    bool may_lack_library = false;  // an FCALL that was sent before a load had been acknowledged
    bool delivered = false;
    std::uint32_t attempt = 0;
    std::uint8_t node = 0;
    Duration delivered_at{};
    std::uint64_t known_revision = 0;  // for a local read, the last revision that the client saw
    std::string tag;                   // unique argument of an APPEND
    std::optional<StreamCall> stream;
    std::vector<EvaluatedCall> calls;
    std::vector<Bytes> messages;  // published by this request
    Instant deadline;
  };
  struct Tag {
    std::string tag;
    bool acked = false;
  };

  // clients.cpp
  void wake(std::uint32_t client);
  void start(ClientCall request);
  void send(std::uint64_t request_id);
  void retry(std::uint64_t request_id, Duration delay);
  void on_no_reply(std::uint64_t request_id, bool delivered);
  // Records that the request reached a node but no reply was received.
  static void mark_reply_lost(ClientCall& request);
  void on_completion(std::uint64_t request_id, const replica::Completion& completion);
  void on_reply(std::uint64_t request_id, const replica::Completion& completion);
  void finish(std::uint64_t request_id, check::Outcome outcome);
  void trace_request(const ClientCall& request, check::Outcome outcome);
  void reconnect(Client& client, std::uint8_t avoid_node);
  [[nodiscard]] Event make_event(EventKind kind, std::uint64_t request_id) const;
  [[nodiscard]] Duration latency(Random& random) const;

  // workload.cpp
  [[nodiscard]] ClientCall new_write(std::uint32_t client) const;
  [[nodiscard]] ClientCall make_request(std::uint32_t client);
  void encode(ClientCall& request, std::vector<Bytes> words, kv::Database database = 0);
  void encode_transaction(ClientCall& request, std::span<const kv::Watched> watched,
                          std::span<const Bytes> commands);
  void make_stream_call(ClientCall& request, Client& client, const Bytes& suffix);
  void make_typed_call(ClientCall& request, Client& client, const Bytes& suffix);
  void make_transaction(ClientCall& request, Client& client, const Bytes& suffix);
  // Stores the reply in the request's history record. Returns false if the request failed.
  [[nodiscard]] bool handle_reply(ClientCall& request, const kv::Reply& reply, Index index);

  // workload_evaluated.cpp
  void make_evaluated_request(ClientCall& request, Client& client, const Bytes& suffix);
  [[nodiscard]] bool handle_evaluated_reply(ClientCall& request, const kv::Reply& reply);

  const Profile& profile_;
  Scheduler& scheduler_;
  Trace& trace_;
  Coverage& coverage_;
  Invariants& invariants_;
  std::vector<Host*> nodes_;  // indexed by node id
  std::vector<Client> clients_;
  std::vector<ClientCall> requests_;
  std::vector<std::uint64_t> pending_;  // request ids
  std::vector<std::uint8_t> preferred_;
  Pool<replica::Completion> replies_;
  check::History history_;
  std::map<Bytes, std::vector<Tag>> tags_;  // by key
  StreamChecker streams_;
  PubSubChecker messages_{invariants_};
  std::uint64_t last_connection_id_ = 0;
  std::uint64_t load_factor_ = 1;
  bool stopped_ = false;
  Instant last_write_acked_{};
  bool is_patient_ = false;
  bool has_library_ = false;
  ClientCounters counters_;
};

}  // namespace kvcluster::sim
