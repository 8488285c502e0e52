// A deterministic test cluster of real replicas with a simulated clock, network and disks. Tests
// can crash, pause and partition nodes, and stall their disks.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/cold_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "replica/replica.hpp"

namespace kvcluster::replica {

inline kv::Reply bulk(std::string_view text) { return kv::Reply::bulk(text); }

class ReplicaCluster {
 public:
  // `unbound` is the ID of a member whose data directory is not registered yet, or 0 for none.
  explicit ReplicaCluster(std::uint64_t size = 3, bool forward = true, std::uint64_t unbound = 0,
                          std::size_t max_reply_bytes = Options{}.max_reply_bytes,
                          FeatureLevel level = kSupportedLevels.newest)
      : forward_(forward), max_reply_bytes_(max_reply_bytes) {
    Genesis genesis;
    genesis.cluster_id.fill(1);
    genesis.hash_key.fill(7);
    genesis.configuration.level = level;
    for (std::uint64_t id = 1; id <= size; ++id) {
      raft::Incarnation incarnation{};
      if (id != unbound) incarnation.fill(static_cast<std::uint8_t>(id));
      genesis.configuration.members.push_back(
          {NodeId(id), raft::MemberRole::kVoter, incarnation, "node" + std::to_string(id)});
    }
    configuration_ = genesis.configuration;
    Bytes payload;
    encode(genesis, payload);
    genesis_ = {Term(1), Index(1), raft::EntryKind::kGenesis, Slice::of(std::move(payload))};
    for (std::uint64_t id = 1; id <= size; ++id) {
      Node& node = nodes_[id];
      node.hard_state = {Term(1), kNoNode, Index(1)};
      node.log = {genesis_};
      start(id);
    }
  }

  kv::ColdTable& table(std::uint64_t id) { return *nodes_.at(id).table; }
  Replica& at(std::uint64_t id) { return *nodes_.at(id).replica; }
  kv::StateMachine& state(std::uint64_t id) { return *nodes_.at(id).state; }

  // --- Time ---
  void run_ms(std::int64_t ms) {
    const Instant end = now_ + std::chrono::milliseconds(ms);
    run_until_idle();
    for (;;) {
      Instant next = end;
      for (auto& [id, node] : nodes_) {
        if (is_running(id)) next = std::min(next, std::max(node.deadline, now_ + Duration(100)));
      }
      now_ = next;
      for (auto& [id, node] : nodes_) {
        if (is_running(id) && node.deadline <= now_) iterate(id);
      }
      run_until_idle();
      if (now_ >= end) return;
    }
  }
  // Delivers the messages in flight after `delay`, but not the responses. Disks take no time.
  void run_hop(Duration delay) {
    now_ += delay;
    deliver();
    for (auto& [id, node] : nodes_) {
      if (!is_running(id)) continue;
      do {
        iterate(id);
      } while (complete_disk_writes(id, node));
    }
  }
  // Advances the clock without running any node.
  void advance_clock_ms(std::int64_t ms) { now_ += std::chrono::milliseconds(ms); }
  // Runs until a reachable leader is ready and returns its ID. Fails after 5 simulated seconds.
  std::uint64_t wait_for_leader() {
    for (int i = 0; i < 500; ++i) {
      for (auto& [id, node] : nodes_) {
        if (is_running(id) && !isolated_.contains(id) && node.replica->is_leader()) return id;
      }
      run_ms(10);
    }
    ADD_FAILURE() << "no leader within 5 s";
    return 0;
  }
  // Transfers leadership until `id` is the leader.
  void make_leader(std::uint64_t id) {
    while (wait_for_leader() != id) {
      nodes_.at(wait_for_leader()).replica->transfer_leadership(now_, NodeId(id));
      run_ms(500);
    }
  }
  std::uint64_t other_than(std::uint64_t id) const { return id == 1 ? 2 : 1; }

  // --- Clients ---
  std::uint64_t submit(std::uint64_t node, const std::vector<std::string>& command,
                       std::uint64_t connection = 1,
                       std::optional<RequestBatch::Mode> mode = std::nullopt,
                       Index min_index = {}) {
    std::vector<BytesView> args(command.begin(), command.end());
    RequestBatch& batch = nodes_.at(node).batch;
    const auto info = kv::encode_request(args, {.max_request_bytes = SIZE_MAX}, batch.begin());
    EXPECT_TRUE(info) << info.error().context;
    const auto effective_mode =
        mode.value_or(info->is_write ? RequestBatch::Mode::kWrite : RequestBatch::Mode::kRead);
    batch.commit(++last_request_, connection, effective_mode, min_index, info->has_short_reply);
    return last_request_;
  }
  std::uint64_t submit_encoded(std::uint64_t node, BytesView request, RequestBatch::Mode mode) {
    RequestBatch& batch = nodes_.at(node).batch;
    batch.begin().append(request);
    batch.commit(++last_request_, /*connection=*/1, mode);
    return last_request_;
  }
  void mark_last_brief(std::uint64_t node) { nodes_.at(node).batch.mark_last_brief(); }
  void mark_last_throttled(std::uint64_t node, Instant since) {
    nodes_.at(node).batch.mark_last_throttled(since);
  }
  // Submits a command and runs until it completes.
  Completion call(std::uint64_t node, const std::vector<std::string>& command) {
    const std::uint64_t id = submit(node, command);
    return finish(node, id);
  }
  Completion finish(std::uint64_t node, std::uint64_t id) {
    iterate(node);
    for (int i = 0; i < 800 && !completions.contains(id); ++i) run_ms(10);
    EXPECT_TRUE(completions.contains(id)) << "request " << id << " never completed";
    return completions[id];
  }
  std::map<std::uint64_t, Completion> completions;
  std::set<std::uint64_t> slow_clients;           // the connections that do not read their replies
  std::map<std::uint64_t, Duration> clock_steps;  // the time that each node measures for one step
  std::map<std::uint64_t, ClientWait> client_waits;  // by connection; kElection if missing

  // --- Faults ---
  void crash(std::uint64_t id) {
    Node& node = nodes_.at(id);
    node.replica.reset();
    node.in_flight.clear();
    node.batch.clear();
    std::erase_if(network_, [&](const Packet& packet) { return packet.to == id; });
    for (auto& [other, peer] : nodes_) {
      if (peer.replica && !is_partitioned(id, other)) peer.replica->peer_lost(now_, NodeId(id));
    }
  }
  void start(std::uint64_t id) {
    Node& node = nodes_.at(id);
    node.table = std::make_unique<kv::ColdTable>();
    node.state = std::make_unique<kv::StateMachine>(*node.table);
    Options options;
    options.raft.self = NodeId(id);
    options.raft.max_pending_reads = max_pending_reads;
    options.forward_to_leader = forward_;
    options.max_reply_bytes = max_reply_bytes_;
    options.writes_must_wait = [this] { return writes_must_wait; };
    options.apply_must_wait = [this] { return apply_must_wait; };
    options.take_page_faults = [this, id] { return std::exchange(page_faults[id], 0); };
    options.has_unread_replies = [this](std::uint64_t client) {
      return slow_clients.contains(client);
    };
    options.has_tracking_clients = [this] { return has_tracking_clients; };
    options.clock = [this, id, time = Instant{}]() mutable { return time += clock_steps[id]; };
    options.client_wait = [this](std::uint64_t client) {
      return client_waits.contains(client) ? client_waits[client] : ClientWait::kElection;
    };
    configure(options);
    quotas[id] = {options.max_data_bytes, options.eviction};
    options.quota_of = [this](NodeId member) {
      const auto found = quotas.find(member.value());
      return found == quotas.end() ? std::nullopt : std::optional(found->second);
    };
    raft::Restored restored;
    restored.hard_state = node.hard_state;
    restored.entries = node.log;
    restored.configuration = configuration_;
    node.replica = std::make_unique<Replica>(options, std::move(restored), *node.state,
                                             1000 * id + ++starts_, now_);
    for (auto& [other, peer] : nodes_) {
      if (other == id || !peer.replica || is_partitioned(id, other)) continue;
      connect(id, other);
    }
    node.deadline = now_;
    iterate(id);
  }
  // Silently drops all messages to and from `id`. Connections stay open.
  void isolate(std::uint64_t id) { isolated_.insert(id); }
  void heal(std::uint64_t id) {
    isolated_.erase(id);
    for (auto& [other, peer] : nodes_) {
      if (other != id && peer.replica && nodes_.at(id).replica) connect(id, other);
    }
  }
  // Disconnects and reconnects two nodes, dropping the messages in flight between them.
  void reset_link(std::uint64_t a, std::uint64_t b) {
    std::erase_if(network_, [&](const Packet& packet) {
      return std::minmax(packet.from, packet.to) == std::minmax(a, b);
    });
    at(a).peer_lost(now_, NodeId(b));
    at(b).peer_lost(now_, NodeId(a));
    connect(a, b);
  }
  // Keeps the messages to and from `id` in their sockets until resume() is called.
  void delay_messages(std::uint64_t id) { delayed_.insert(id); }
  // Like delay_messages(), but the node does not run either.
  void pause(std::uint64_t id) {
    delay_messages(id);
    paused_.insert(id);
  }
  void resume(std::uint64_t id) {
    delayed_.erase(id);
    paused_.erase(id);
  }
  // Blocks the event loop of `id` as a long request does, which the node announces to its peers.
  void run_long_request(std::uint64_t id, std::uint32_t ms) {
    pause(id);
    for (std::uint32_t elapsed = 0; elapsed < ms; elapsed += 25) {
      for (const NodeId peer : at(id).peers_awaiting_heartbeats()) {
        EXPECT_TRUE(at(peer.value()).receive(now_, NodeId(id), Busy{elapsed}));
        iterate(peer.value());
      }
      run_ms(25);
    }
    at(id).resumed(now_, std::chrono::milliseconds(ms));
    resume(id);
  }
  // Acts as if the state of `id` had just been restored from a snapshot.
  void install_snapshot(std::uint64_t id) {
    const raft::Entry& last = nodes_.at(id).log.at(state(id).applied().value() - 1);
    at(id).snapshot_stored(now_,
                           {.last = {.term = last.term, .index = last.index}, .installed = true});
  }
  // Stalls disk writes on `id` until release_disk() is called.
  void hold_disk(std::uint64_t id) { held_disks_.insert(id); }
  void release_disk(std::uint64_t id) { held_disks_.erase(id); }
  // Keeps `id` from applying committed entries until release_apply() is called.
  void hold_apply(std::uint64_t id) { held_applies_.insert(id); }
  void release_apply(std::uint64_t id) { held_applies_.erase(id); }
  bool writes_must_wait = false;  // on all nodes
  bool apply_must_wait = false;
  bool has_tracking_clients = false;
  std::map<std::uint64_t, kv::QuotaSettings> quotas;   // what each node reports
  std::map<std::uint64_t, std::uint64_t> page_faults;  // by node, until it has noticed them

  // Makes every attempt by `id` to send a forwarded command fail.
  void block_forwards(std::uint64_t id) { forwards_blocked_.insert(id); }
  void unblock_forwards(std::uint64_t id) { forwards_blocked_.erase(id); }

  // These take effect the next time a node starts.
  std::function<void(Options&)> configure = [](Options&) {};
  std::size_t max_pending_reads = raft::Config{}.max_pending_reads;

  // The network drops every message for which this returns true.
  std::function<bool(const PeerMessage&)> should_drop = [](const PeerMessage&) { return false; };
  // Runs `action`, and returns the messages of type T that it has sent. These do not arrive.
  template <typename T>
  std::vector<T> intercept(const std::function<void()>& action) {
    std::vector<T> messages;
    auto previous = std::exchange(should_drop, [&](const PeerMessage& message) {
      if (const T* const match = std::get_if<T>(&message)) messages.push_back(*match);
      return std::holds_alternative<T>(message);
    });
    action();
    should_drop = std::move(previous);
    return messages;
  }

  // Passes the submitted requests to the replica, without ending its iteration.
  void read_input(std::uint64_t id) { at(id).submit(now_, nodes_.at(id).batch); }
  void iterate(std::uint64_t id) {
    Node& node = nodes_.at(id);
    read_input(id);
    do {
      end_iteration(id, node);
    } while (!held_applies_.contains(id) && node.replica->apply(now_));
  }
  // Delivers the messages in flight and runs one iteration on each receiver.
  void deliver() {
    std::set<std::uint64_t> active;
    for (Packet& packet : take_deliverable()) {
      if (!nodes_.at(packet.to).replica || is_partitioned(packet.from, packet.to)) continue;
      EXPECT_TRUE(nodes_.at(packet.to).replica->receive(now_, NodeId(packet.from),
                                                        std::move(packet.message)));
      active.insert(packet.to);
    }
    for (const std::uint64_t id : active) iterate(id);
  }
  void expect_equal_states() {
    std::optional<kv::Digests> first;
    for (auto& [id, node] : nodes_) {
      if (!node.replica) continue;
      const kv::Digests digests = node.state->digests();
      EXPECT_EQ(digests.state, node.state->recompute_state_digest()) << "node " << id;
      if (first) {
        EXPECT_EQ(digests, *first) << "node " << id;
      }
      first = digests;
    }
  }
  bool diverged(std::uint64_t id) { return nodes_.at(id).diverged; }
  Instant now() const { return now_; }
  // Offsets the wall clock of one node.
  void set_clock_skew(std::uint64_t id, std::chrono::milliseconds skew) {
    nodes_.at(id).clock_skew = skew;
  }
  const kv::StateMachine& state(std::uint64_t id) const { return *nodes_.at(id).state; }
  WallMillis wall(std::uint64_t id) const {
    return wall() + static_cast<WallMillis>(nodes_.at(id).clock_skew.count());
  }
  WallMillis wall() const {
    return 1'700'000'000'000 +
           static_cast<WallMillis>(
               std::chrono::duration_cast<std::chrono::milliseconds>(now_.time_since_epoch())
                   .count());
  }

 private:
  struct Node {
    std::unique_ptr<kv::ColdTable> table;
    std::unique_ptr<kv::StateMachine> state;
    std::unique_ptr<Replica> replica;
    RequestBatch batch;
    Instant deadline;
    bool diverged = false;
    std::chrono::milliseconds clock_skew{};
    // Durable state and pending disk writes.
    raft::HardState hard_state;
    std::vector<raft::Entry> log;
    std::deque<raft::PersistBatch> in_flight;
  };
  void end_iteration(std::uint64_t id, Node& node) {
    Output out = node.replica->end_iteration(now_, wall(id));
    node.deadline = out.next_deadline;
    node.diverged = out.diverged;
    for (auto& batch : out.persist) node.in_flight.push_back(std::move(batch));
    for (Outgoing& outgoing : out.messages) {
      const auto* forward = as_forward(outgoing.message);
      if (forward != nullptr && forwards_blocked_.contains(id)) {
        node.replica->forward_not_sent(now_, outgoing.to, forward->id);
        node.deadline = now_;
        continue;
      }
      if (should_drop(outgoing.message)) continue;
      network_.push_back({id, outgoing.to.value(), std::move(outgoing.message)});
    }
    for (Completion& completion : out.completions) {
      EXPECT_FALSE(completions.contains(completion.id)) << "answered twice: " << completion.id;
      completions[completion.id] = std::move(completion);
    }
  }
  struct Packet {
    std::uint64_t from;
    std::uint64_t to;
    PeerMessage message;
  };

  bool is_running(std::uint64_t id) const { return nodes_.at(id).replica && !paused_.contains(id); }
  std::deque<Packet> take_deliverable() {
    std::deque<Packet> packets;
    for (Packet& packet : std::exchange(network_, {})) {
      const bool is_delayed = delayed_.contains(packet.from) || delayed_.contains(packet.to);
      (is_delayed ? network_ : packets).push_back(std::move(packet));
    }
    return packets;
  }
  bool is_partitioned(std::uint64_t a, std::uint64_t b) const {
    return isolated_.contains(a) || isolated_.contains(b);
  }
  void connect(std::uint64_t a, std::uint64_t b) {
    for (const auto& [self, peer] : {std::pair(a, b), std::pair(b, a)}) {
      Hello hello;
      hello.from = NodeId(peer);
      hello.to = NodeId(self);
      nodes_.at(self).replica->peer_connected(now_, hello);
    }
  }
  // Delivers messages and completes disk writes until none remain.
  void run_until_idle() {
    for (int steps = 0; steps < 10'000; ++steps) {
      std::set<std::uint64_t> active;
      for (Packet& packet : take_deliverable()) {
        Node& node = nodes_.at(packet.to);
        if (!node.replica || is_partitioned(packet.from, packet.to)) continue;
        EXPECT_TRUE(node.replica->receive(now_, NodeId(packet.from), std::move(packet.message)));
        active.insert(packet.to);
      }
      for (auto& [id, node] : nodes_) {
        if (complete_disk_writes(id, node)) active.insert(id);
      }
      if (active.empty()) return;
      for (const std::uint64_t id : active) iterate(id);
    }
    ADD_FAILURE() << "the cluster did not become idle";
  }
  // Returns true if a write has completed.
  bool complete_disk_writes(std::uint64_t id, Node& node) {
    if (!is_running(id) || node.in_flight.empty() || held_disks_.contains(id)) return false;
    for (const raft::PersistBatch& batch : std::exchange(node.in_flight, {}))
      node.replica->persisted(now_, write(node, batch));
    return true;
  }
  static std::uint64_t write(Node& node, const raft::PersistBatch& batch) {
    if (batch.hard_state) node.hard_state = *batch.hard_state;
    if (batch.truncate_from) {
      std::erase_if(node.log,
                    [&](const raft::Entry& entry) { return entry.index >= *batch.truncate_from; });
    }
    node.log.insert(node.log.end(), batch.entries.begin(), batch.entries.end());
    return batch.sequence;
  }

  bool forward_;
  std::size_t max_reply_bytes_;
  Instant now_ = Instant(std::chrono::seconds(1));
  raft::Configuration configuration_;
  raft::Entry genesis_;
  std::map<std::uint64_t, Node> nodes_;
  std::deque<Packet> network_;
  std::set<std::uint64_t> isolated_;
  std::set<std::uint64_t> delayed_;
  std::set<std::uint64_t> paused_;
  std::set<std::uint64_t> held_disks_;
  std::set<std::uint64_t> held_applies_;
  std::set<std::uint64_t> forwards_blocked_;
  std::uint64_t last_request_ = 0;
  std::uint64_t starts_ = 0;
};

}  // namespace kvcluster::replica
