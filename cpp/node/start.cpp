// How a node comes up: from its data directory, or from nothing with its first members.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/meta.hpp"
#include "node/node.hpp"
#include "storage/restored_directory.hpp"

namespace kvcluster::node {
namespace {

// "2@127.0.0.1:9002,3@127.0.0.1:9003", as --peers takes them; "none" for a node alone.
std::string peers_of(const std::vector<raft::Member>& members, NodeId self) {
  std::string peers;
  for (const raft::Member& member : members) {
    if (member.id == self) continue;
    peers += fmt::format("{}{}@{}", peers.empty() ? "" : ",", member.id.value(), member.address);
  }
  return peers.empty() ? "none" : peers;
}

// A node that went on with the members of its directory would leave those of its command line
// waiting for ever, and take writes that they never get. Addresses may change, members may not.
Status check_told_members(const storage::StoreOptions& options,
                          const std::vector<raft::Member>& known) {
  const std::vector<raft::Member>& told = options.told_members.members;
  if (std::ranges::equal(told, known, {}, &raft::Member::id, &raft::Member::id)) return {};
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("{} belongs to a cluster with other members: the peers of node {} there "
                          "are {}, and it was started with {}. To go on with that cluster, start "
                          "it with those peers; for a new one, give another --data-dir",
                          options.path, options.node.value(), peers_of(known, options.node),
                          peers_of(told, options.node)));
}

// As PersistOrder counts them.
std::uint64_t bytes_after(Index checkpoint, const std::vector<raft::Entry>& entries) {
  std::uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) {
    if (entry.index > checkpoint)
      bytes += entry.payload.size() + storage::PersistOrder::kEntryOverhead;
  }
  return bytes;
}

}  // namespace

Status Node::open() {
  auto opened = open_store();
  if (!opened) return std::unexpected(std::move(opened).error());
  raft::Restored& restored = opened->restored;
  const storage::Identity& identity = store_->identity();
  ports_.peers.identify(identity.incarnation, identity.cluster);
  if (restored.applied == Index{} && restored.entries.empty() && !repair_.mark()) {
    if (identity.cluster == replica::kNoCluster) return {};
    return kvcluster::fail(
        ErrorCode::kCorruption,
        fmt::format("{}: the directory belongs to a cluster but its log and checkpoint are gone; "
                    "restore them, or see 'A dead node' in the operations guide",
                    options_.store.path));
  }
  if (identity.cluster == replica::kNoCluster && !opened->state_machine_meta.empty()) {
    return hold_backup(opened->state_machine_meta);
  }
  KV_TRY(begin(std::move(restored), opened->state_machine_meta));
  // Without its genesis the node knows of its members only what it was told. Once members were
  // added or removed, what it was told is out of date. What a repair has regained may be older than
  // its mark.
  const auto& mark = repair_.mark();
  const std::vector<raft::Member>& members = mark && !mark->configuration.members.empty()
                                                 ? mark->configuration.members
                                                 : engine_->replica.core().configuration().members;
  const raft::Configuration* const first = ports_.peers.first_members();
  if (first != nullptr && !ports_.peers.joins() &&
      std::ranges::equal(first->members, members, {}, &raft::Member::id, &raft::Member::id)) {
    KV_TRY(check_told_members(options_.store, members));
  }
  if (opened->changes) changes_.refill(*opened->changes);
  return {};
}

Result<storage::OpenedStore> Node::open_store() {
  auto opened = storage::Store::open(options_.store);
  if (!opened) return opened;
  store_ = std::move(opened->store);
  repair_.opened(opened->mark);
  if (!opened->damage.empty()) {
    ports_.log.critical("damaged: " + opened->damage, {{"event", "damaged"}});
  }
  const raft::Restored& restored = opened->restored;
  std::string sentence = "new data directory " + options_.store.path;
  if (!opened->fresh) {
    sentence = fmt::format(
        "data directory {} opened: term {}, a checkpoint at index {} and {} entries of the log",
        options_.store.path, restored.hard_state.current_term.value(), restored.applied.value(),
        restored.entries.size());
  }
  if (opened->torn_bytes > 0) {
    sentence += fmt::format("; {} bytes of an unfinished write were cut", opened->torn_bytes);
  }
  ports_.log.info(sentence, {{"event", "opened"},
                             {"term", restored.hard_state.current_term},
                             {"applied", restored.applied},
                             {"entries", std::uint64_t{restored.entries.size()}},
                             {"torn_bytes", opened->torn_bytes}});
  ports_.workers.begin(*store_);
  log_.emplace(store_->wal(), ports_.workers, ports_.machine, options_.log);
  return opened;
}

// Who works on the store ends before it goes.
void Node::close_store() {
  if (engine_) {
    ports_.network.left();
    ports_.peers.left();
    engine_.reset();
  }
  log_.reset();
  ports_.workers.end();
  store_.reset();
}

Node::Engine::Engine(Node& node, std::unique_ptr<kv::StateMachine> machine, raft::Restored restored,
                     std::uint64_t log_bytes)
    : feed(node.changes_, node.ports_.log),
      state(std::move(machine)),
      replica(node.options_.replica, std::move(restored), *state, node.options_.seed, node.now()),
      checkpoints(
          node.options_.checkpoints,
          {node.ports_, *node.store_, *node.log_, *state, replica, node.changes_, node.disk_space_},
          log_bytes) {
  feed.restored(state->applied());
  state->observe(&feed);
  state->set_progress(&node);
}

raft::PersistBatch first_batch(const replica::Genesis& genesis) {
  raft::Entry entry;
  entry.term = Term{1};
  entry.index = Index{1};
  entry.kind = raft::EntryKind::kGenesis;
  Bytes payload;
  replica::encode(genesis, payload);
  entry.payload = Slice::of(std::move(payload));
  raft::PersistBatch batch;
  batch.hard_state = raft::HardState{Term{1}, kNoNode, Index{1}};
  batch.entries.push_back(std::move(entry));
  return batch;
}

// The genesis is durable before this node votes or acknowledges anything.
Status Node::form(const replica::Genesis& genesis) {
  raft::PersistBatch batch = first_batch(genesis);
  KV_TRY(store_->wal().append(batch));
  KV_TRY(store_->wal().sync());
  ports_.log.info(
      fmt::format("a new cluster is formed; members: {}", genesis.configuration.members.size()),
      {{"event", "formed"},
       {"cluster", replica::to_hex(genesis.cluster_id)},
       {"members", genesis.configuration.members.size()}});
  raft::Restored restored;
  restored.hard_state = *batch.hard_state;
  restored.entries = std::move(batch.entries);
  return begin(std::move(restored), {});
}

Status Node::hold_backup(BytesView state_machine_meta) {
  auto state = kv::decode_meta(state_machine_meta);
  if (!state) return std::unexpected(std::move(state).error());
  auto genesis = replica::decode_genesis(state->meta.genesis.value_or(Bytes()));
  if (!genesis) return std::unexpected(std::move(genesis).error());
  const auto min_revision = store_->min_revision();
  if (!min_revision) return std::unexpected(min_revision.error());
  // A cluster averages less than one entry per microsecond, so the wall clock is ahead of every
  // revision issued so far, including those of an earlier restore of the same backup.
  const Index wall_us = std::min(Index(ports_.machine.wall() * 1000), storage::kMaxFirstRevision);
  backup_ = Bytes(state_machine_meta);
  const raft::EntryId last{state->meta.term, state->meta.index};
  ports_.peers.hold_backup({genesis->cluster_id, last, std::max(wall_us, *min_revision)},
                           state->hash.key(), store_->identity().level);
  ports_.log.info(fmt::format("the data directory holds a backup at index {}: a new cluster begins "
                              "with it as soon as its first members are there, who begin empty",
                              last.index.value()),
                  {{"event", "holds_backup"}, {"index", last.index}});
  return {};
}

// The genesis follows the backup's last entry. It is stored in a checkpoint, and the log begins
// behind it, as behind a snapshot. After a crash in between the directory holds a backup still.
Status Node::form_with_backup(const replica::Genesis& genesis) {
  storage::CheckpointMeta meta;
  {
    kv::StateMachine state(store_->table());
    KV_TRY(state.restore(backup_));
    if (const std::string wrong = judge_state(state); !wrong.empty()) {
      return kvcluster::fail(
          ErrorCode::kCorruption,
          fmt::format("{}: restore the backup again, into a new directory", wrong));
    }
    Bytes payload;
    replica::encode(genesis, payload);
    meta.applied = genesis.entry();
    state.apply_genesis({meta.applied.index, meta.applied.term}, genesis.hash_key, payload);
    state.encode_meta(meta.state_machine);
  }
  meta.configuration = genesis.configuration;
  meta.installed = true;
  KV_TRY(store_->write_checkpoint(store_->begin_checkpoint(std::move(meta)), {}));
  backup_.clear();
  ports_.log.info(fmt::format("a new cluster is formed, with the backup up to index {}; revisions "
                              "continue at {}; members: {}",
                              genesis.predecessor->last.index.value(),
                              genesis.entry().index.value(), genesis.configuration.members.size()),
                  {{"event", "formed"},
                   {"cluster", replica::to_hex(genesis.cluster_id)},
                   {"members", genesis.configuration.members.size()},
                   {"index", genesis.predecessor->last.index}});
  return reopen();
}

// Requires: `restored` is not empty, or a repair is under way.
Status Node::begin(raft::Restored restored, BytesView state_machine_meta) {
  std::optional<replica::Genesis> genesis;  // none: lost with a damaged log
  auto state = std::make_unique<kv::StateMachine>(store_->table(), options_.little_unsettled);
  if (!state_machine_meta.empty()) {
    KV_TRY(state->restore(state_machine_meta));
    if (std::string wrong = judge_state(*state); !wrong.empty()) {
      ports_.log.critical("damaged: " + wrong, {{"event", "damaged"}});
      storage::RepairMark mark;
      mark.floor = store_->wal().last();
      mark.configuration = std::move(restored.configuration);
      mark.genesis = Bytes(state->genesis_payload());
      state.reset();
      return give_up(std::move(mark), std::move(wrong));
    }
  }
  const auto& mark = repair_.mark();
  const BytesView payload = mark                         ? BytesView(mark->genesis)
                            : state_machine_meta.empty() ? restored.entries.front().payload.view()
                                                         : state->genesis_payload();
  if (!payload.empty()) {
    auto decoded = replica::decode_genesis(payload);
    if (!decoded) return std::unexpected(std::move(decoded).error());
    genesis = std::move(*decoded);
    if (restored.configuration.members.empty()) restored.configuration = genesis->configuration;
    // The log is durable before the cluster's id is noted; a crash between the two is made good
    // here.
    KV_TRY(store_->set_cluster(genesis->cluster_id));
  }
  if (mark) KV_TRY(announce_repair());

  ports_.observer.on_begin(restored);
  const std::uint64_t log_bytes = bytes_after(state->applied(), restored.entries);
  engine_ = std::make_unique<Engine>(*this, std::move(state), std::move(restored), log_bytes);
  KV_TRY(store_->set_level(engine_->replica.core().configuration().level));
  ports_.network.joined(engine_->replica,
                        ports_.peers.joined(now(), store_->identity().cluster, std::move(genesis),
                                            engine_->replica, mark.has_value()));
  phase_ = mark ? Phase::kRepairing : Phase::kServing;
  refusing_writes_ = false;  // the new replica has not been told yet
  // The log may hold all since the checkpoint before.
  engine_->replica.checkpointed(now(), engine_->state->applied());
  next_deadline_ = now();
  return {};
}

}  // namespace kvcluster::node
