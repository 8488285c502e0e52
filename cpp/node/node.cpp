#include "node/node.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "base/mutant.hpp"

namespace kvcluster::node {

Node::Node(Options options, const Ports& ports)
    : options_(std::move(options)),
      ports_(ports),
      changes_(options_.watch_buffer_bytes),
      disk_space_(options_.checkpoints.min_free_disk_bytes),
      repair_(options_.store.node) {
  options_.store.members_of = [](BytesView genesis) {
    const auto decoded = replica::decode_genesis(genesis);
    return decoded ? decoded->configuration : raft::Configuration{};
  };
  next_deadline_ = next_housekeeping_ = now();
}

Node::~Node() { close_store(); }

// A failed write or sync is never tried again: the page may count as clean although it never
// reached the disk (docs/architecture.md, "Storage").
void Node::fail(Error error) {
  if (phase_ == Phase::kEnded) return;
  ports_.log.critical("the node ends: " + error.message(), {{"event", "failed"}});
  failure_ = std::move(error);
  phase_ = Phase::kEnded;
}

void Node::log_written(const LogWritten& written) {
  if (phase_ == Phase::kEnded) return;
  if (written.error) return fail(*written.error);
  const std::uint64_t durable = log_->written(written);
  if (durable != 0 && engine_) engine_->replica.persisted(now(), durable);
  if (log_->disk_full() != refusing_writes_ || log_ran_short()) judge_disk_space();
}

void Node::worked(CheckpointerReport report) {
  if (phase_ == Phase::kEnded || !engine_) return;
  const Status done = engine_->checkpoints.reported(now(), std::move(report));
  if (done && store_->table().full()) judge_disk_space();  // entries wait for the room it made
  if (done) return;
  if (done.error().code != ErrorCode::kCorruption) return fail(done.error());
  ports_.log.critical("damaged: " + done.error().context, {{"event", "damaged"}});
  want_repair(done.error().context);
}

void Node::connection_closed(std::uint64_t connection) {
  if (engine_) engine_->replica.connection_closed(connection);
}

void Node::set_limits(const kv::Limits& limits) {
  options_.replica.limits = limits;
  if (engine_) engine_->replica.set_limits(limits);
}

void Node::transfer_leadership(NodeId to) {
  if (!engine_) return;
  engine_->replica.transfer_leadership(now(), to);
  busy_ = true;
}

Result<raft::Configuration> Node::change_members(const raft::MemberChange& change, bool dry_run) {
  if (!engine_) return kvcluster::fail(ErrorCode::kUnavailable, "this node has no cluster yet");
  if (const auto* const raise = std::get_if<raft::RaiseLevel>(&change)) {
    const Upgrade upgrade = ports_.peers.upgrade();
    const bool known = upgrade.missing.empty() && raise->level <= upgrade.next;
    if (!known && !mutated(Mutant::kUpgradeTooEarly)) {
      return kvcluster::fail(ErrorCode::kInvalidArgument,
                             upgrade.missing.empty()
                                 ? fmt::format("no member knows feature level {}", raise->level)
                                 : fmt::format("{}", fmt::join(upgrade.missing, "; ")));
    }
  }
  busy_ = true;
  return engine_->replica.change_members(now(), change, dry_run);
}

void Node::want_checkpoint() {
  if (engine_) engine_->checkpoints.want();
}

Instant Node::next_turn() const {
  return busy_ ? now() : std::min(next_deadline_, next_housekeeping_);
}

// After a damaged record what changed may be wrong, until the storage is opened anew.
const replica::ChangeRing* Node::changes() const {
  return store_ && damaged() ? nullptr : &changes_;
}

CheckpointCounters Node::checkpoints() const {
  return engine_ ? engine_->checkpoints.counters() : CheckpointCounters();
}

replica::Condition Node::why() const {
  if (failure_) return {false, "the node has failed: " + failure_->message()};
  replica::Condition condition =
      engine_ ? engine_->replica.why(now()) : replica::Condition{false, ports_.peers.why()};
  if (std::string lost = ports_.peers.explain_lost_quorum(); !lost.empty()) {
    condition = {false, std::move(lost)};
  }
  if (repair_.mark()) condition = {false, explain_repair() + "; " + condition.sentence};
  return condition;
}

}  // namespace kvcluster::node
