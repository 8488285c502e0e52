// Who this node is to its peers and who they are to it: the hellos, the birth of the cluster, and
// which peers the replica hears of.
//
// Each pair of nodes has two connections, one dialed by each; the one that this node dials is the
// link, the other one the session. A peer is connected while both are up and its Hello was let in.
// It is introduced, so that the replica hears of it, when it may take part, too.
//
// Pure: the server gives it what happens on sockets, the simulator what happens in its world.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "replica/bootstrap.hpp"
#include "replica/replica.hpp"

namespace kvcluster::node {

// From one feature level of the cluster to the next.
struct Upgrade {
  FeatureLevel level = kFirstLevel;
  // The highest that a member's program knows; `level`: there is nothing to upgrade to.
  FeatureLevel next = kFirstLevel;
  std::vector<std::string> missing;  // sentences; empty: every member knows `next`
};

class PeersHandler {
 public:
  // To a peer that is connected.
  virtual void send_genesis(NodeId to, const replica::GenesisOffer& offer) = 0;
  virtual void send_join_request(NodeId leader, const replica::JoinRequest& request) = 0;
  // A member has come that this node was not told of: Peers::add(), and dial it there.
  virtual void on_member_found(NodeId peer, const std::string& address) = 0;
  // It is no member any more: its connections are to be closed. No link_lost() follows.
  virtual void on_member_gone(NodeId peer) = 0;
  // The replica hears of the peer from now on, until it is lost.
  virtual void on_introduced(NodeId peer) = 0;
  virtual void on_lost(NodeId peer, const std::string& why) = 0;
  // Told again only when the sentence changes.
  virtual void on_refused(NodeId peer, std::string_view by_whom, const std::string& sentence) = 0;
  // What this node says of itself has changed: every link is to be dialed anew.
  virtual void on_hello_changed() = 0;
  // The link may lead to nobody any more: it is to be dialed anew. No link_lost() follows.
  virtual void on_stale_link(NodeId peer) = 0;
  // The replica is about to receive it.
  virtual void on_message(const replica::PeerMessage& /*message*/) {}

 protected:
  ~PeersHandler() = default;
};

class Peers {
 public:
  struct Options {
    NodeId self;
    std::uint32_t priority = 0;
    // That this node was told to form a cluster with, with addresses; self included; ascending ids.
    std::vector<raft::Member> first_members;
    // It founds no cluster: it is empty, and waits until one takes it in. `first_members` is
    // itself.
    bool joins = false;
    // Founds the cluster without those first members that do not answer for a while (--bootstrap).
    bool force = false;
    // A member that comes back with an empty data directory is bound to it when the one that it had
    // was not heard of for so long; zero: never.
    Duration replace_lost_disk_after{};
    FeatureLevels levels = kKnownLevels;  // that this program knows
    std::uint64_t run = 0;                // random, of this process
    replica::ClusterId new_cluster_id{};  // random, used only if this node makes the genesis
    HashKey new_hash_key{};               // likewise
  };

  // `handler` outlives this object.
  Peers(Options options, PeersHandler& handler) : options_(std::move(options)), handler_(handler) {}

  // What the data directory says; kNoCluster: it is empty.
  void identify(const raft::Incarnation& incarnation, const replica::ClusterId& cluster) {
    incarnation_ = incarnation;
    cluster_id_ = cluster;
  }

  // Its state is that of a backup, with this hash key: its cluster begins with that. Before open().
  void hold_backup(const replica::Predecessor& predecessor, const HashKey& hash_key,
                   FeatureLevel level) {
    backup_level_ = level;
    options_.new_hash_key = hash_key;
    predecessor_ = predecessor;
    log_end_ = predecessor.last.index;
  }

  // Peers are heard from now on. An empty node, which was identified, starts to look for its
  // cluster; `peer_address` is where its peers reach it, `client_address` where clients do.
  void open(Instant now, const std::string& peer_address, const std::string& client_address);
  void add(NodeId peer) { peers_.try_emplace(peer); }
  [[nodiscard]] bool knows(NodeId peer) const { return peers_.contains(peer); }
  // Options::joins.
  [[nodiscard]] bool joins() const { return options_.joins; }

  // --- the cluster

  // Set while this node knows its cluster and has no replica yet: store it, then joined().
  [[nodiscard]] const replica::Genesis* genesis() const;
  // Set as well when it takes the place of a data directory that was lost.
  [[nodiscard]] const replica::GenesisOffer* place() const;
  // The node is a member. `replica` outlives this object, or left() is called first. The genesis
  // may be lost with a damaged log: then all members of the cluster are heard, and none is offered
  // it. Every link is to be dialed anew, for this node has another Hello now; gives the peers whose
  // sessions are to be closed, because they are not let in any more.
  [[nodiscard]] std::vector<NodeId> joined(Instant now, const replica::ClusterId& cluster,
                                           std::optional<replica::Genesis> genesis,
                                           replica::Replica& replica, bool log_lost);
  void left();
  // The log holds again all that this node had acknowledged.
  void log_repaired() { log_lost_ = false; }
  // What is still to be done for peers that are not in yet: call it now and then, and when the
  // leadership changes.
  void review(Instant now);

  // --- connections

  [[nodiscard]] replica::Hello hello_for(NodeId peer) const;
  void link_up(Instant now, const replica::Hello& theirs);
  void link_lost(Instant now, NodeId peer, const std::string& why);
  // kNotFound: as a leader knows, this node is no member any more.
  void link_refused(Instant now, NodeId peer, const Error& why);
  // An empty node that joins: whose place it wants (kNoNode: nobody's), and what it was told there.
  void ask_for_place_of(NodeId member) { replaces_ = member; }
  void join_answered(const std::string& address, const std::string& sentence);
  // A peer has dialed. An older session of its is lost with this.
  // Errors: kWrongIdentity, with the sentence that the peer is told; it is not let in.
  [[nodiscard]] Status session_up(Instant now, const replica::Hello& theirs);
  void session_lost(Instant now, NodeId peer, const std::string& why);
  // A part of a large message came from the peer.
  void alive(Instant now, NodeId peer);
  // Errors: kCorruption: no node that works can have sent this. The session is to be closed, and
  // lost.
  [[nodiscard]] Status received(Instant now, NodeId from,
                                std::vector<replica::PeerMessage> messages);

  // --- what others see

  [[nodiscard]] bool has_session(NodeId peer) const;
  [[nodiscard]] bool connected(NodeId peer) const;
  // A node that hears a leader but cannot be heard by it is no follower: nothing is sent to a peer
  // that is not introduced, or its clients' commands would get lost.
  [[nodiscard]] bool introduced(NodeId peer) const;
  // The newest that was let in, kept after a loss; nullptr: never heard of.
  [[nodiscard]] const replica::Hello* hello(NodeId peer) const;
  // Why the peer was refused, or refused this node; empty: neither.
  [[nodiscard]] const std::string& refusal(NodeId peer) const;
  // What was told lately to nodes that take this one for their peer, and are none: a mistake in the
  // --peers of one side, or two nodes with one id.
  [[nodiscard]] std::vector<std::string> strangers(Instant now) const;
  // Peers that the replica was told to be lost since the last call.
  [[nodiscard]] std::set<NodeId> take_lost() { return std::exchange(lost_, {}); }
  [[nodiscard]] const replica::ClusterId& cluster_id() const { return cluster_id_; }
  [[nodiscard]] Upgrade upgrade() const;
  // While there is no replica. What it waits for, in plain words.
  [[nodiscard]] std::string why() const;
  // Explains that too many members lost their disks to elect a leader. Empty if that is not so.
  [[nodiscard]] std::string explain_lost_quorum() const;
  // It was taken out of the cluster, for all that it can know.
  [[nodiscard]] bool removed(Instant now) const;
  // A leader that says so; kNoNode: none does.
  [[nodiscard]] NodeId removed_by() const { return removed_since_ ? removed_by_ : kNoNode; }
  // Where a peer that dials this node says that it is, when this node has not reached it for a
  // while; else empty.
  [[nodiscard]] std::string address_said_by(Instant now, NodeId peer) const;
  // That the cluster was founded with; nullptr: lost with a damaged log, or there is none.
  [[nodiscard]] const raft::Configuration* first_members() const {
    return genesis_ ? &genesis_->configuration : nullptr;
  }

 private:
  // A link's deadlines for connecting and for the hello, together: who is up has answered by then.
  static constexpr Duration kAllHaveAnswered = std::chrono::seconds(3);

  struct Peer {
    void link_down() {
      link_welcome = false;
      link_run.reset();
    }

    bool link_welcome = false;  // the link is up, and the peer at its end was let in
    bool session = false;
    std::optional<std::uint64_t> link_run;  // of the process at the end of the link, while it is up
    std::uint64_t session_run = 0;          // and of the session
    std::vector<std::uint64_t> other_runs;  // for these the link was dialed anew; the newest few
    Instant link_since;                     // it is up
    Instant absent_since;                   // while it is not introduced
    Instant alive_told;                     // to the replica
    bool connected = false;
    bool introduced = false;
    bool lost_disk = false;  // its latest Hello came from a new, empty data directory
    std::optional<replica::Hello> hello;
    std::string refused_here;  // the last sentence each, so that it is told once
    std::string refused_there;
  };

  struct Stranger {
    Instant heard;
    std::string sentence;
  };

  // newcomers.cpp
  [[nodiscard]] Status take_in(Instant now, const raft::AddMember& newcomer);
  void join_requested(Instant now, const raft::AddMember& newcomer);
  [[nodiscard]] bool may_be_member(const replica::Hello& theirs) const;
  // As far as a leader knows, the peer is no member any more.
  [[nodiscard]] bool was_removed(NodeId peer) const;
  void forget_the_gone(Instant now);

  // admission.cpp
  [[nodiscard]] static Status was_member(NodeId id);
  [[nodiscard]] replica::Admission judge(const replica::Hello& theirs) const;
  [[nodiscard]] Status check_level(const replica::Hello& theirs) const;
  [[nodiscard]] Status admit(Instant now, const Peer& peer, const replica::Hello& theirs);
  [[nodiscard]] Status let_in(Instant now, Peer& peer, const replica::Hello& theirs);
  void refused_by_us(NodeId id, Peer& peer, const std::string& sentence);

  // peers.cpp
  [[nodiscard]] Status refuse_stranger(Instant now, NodeId id);
  [[nodiscard]] Status check_process(Peer& peer, const replica::Hello& theirs);
  void connect_if_complete(Instant now, Peer& peer);
  void lose(Instant now, NodeId id, Peer& peer, const std::string& why);
  // Lets the replica hear of the peer, or does what must come before that.
  void introduce(Instant now, Peer& peer);
  void welcome(Instant now, Peer& peer);
  // As this node has it applied.
  [[nodiscard]] raft::Configuration committed_configuration() const;
  [[nodiscard]] replica::GenesisOffer offer_for(const replica::Hello& theirs) const;
  // The cluster has agreed on this data directory of the member, as far as this node knows.
  [[nodiscard]] bool is_bound(NodeId member, const raft::Incarnation& incarnation) const;

  Options options_;
  raft::Incarnation incarnation_{};
  replica::ClusterId cluster_id_{};
  std::optional<replica::Predecessor> predecessor_;
  FeatureLevel backup_level_ = kFirstLevel;  // of the backup that this node holds
  PeersHandler& handler_;
  std::string client_address_;
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, Stranger> strangers_;  // bounded
  std::set<NodeId> lost_;

  std::optional<replica::Bootstrap> bootstrap_;
  Instant force_at_ = Instant::max();
  std::optional<replica::Genesis> genesis_;  // of the cluster it is a member of
  bool log_lost_ = false;
  Index log_end_;  // when this node began
  Instant joined_at_;
  bool bound_ = false;  // as is_bound() said of this node when it was last asked
  std::string peer_address_;
  NodeId replaces_;
  std::string join_answer_;               // the last one, while it is empty and waits
  std::string join_refusal_;              // why the last newcomer was not taken in
  std::optional<Instant> removed_since_;  // a leader says that it is no member, and none leads it
  NodeId removed_by_;
  replica::Replica* replica_ = nullptr;
};

}  // namespace kvcluster::node
