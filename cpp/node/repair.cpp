#include "node/repair.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "storage/log_start.hpp"

namespace kvcluster::node {
namespace {

constexpr int kMaxRepairs = 3;

}  // namespace

void Repair::want(std::string cause) {
  if (!cause_) cause_ = std::move(cause);
}

Result<std::optional<storage::RepairMark>> Repair::begin(const replica::Replica& replica) {
  if (!cause_) return std::nullopt;
  storage::RepairMark mark;
  mark.floor = replica.core().status().last_log;
  mark.configuration = replica.core().configuration();
  mark.genesis = Bytes(replica.state().genesis_payload());
  auto given = give_up(std::move(mark), *std::exchange(cause_, std::nullopt));
  if (!given) return std::unexpected(std::move(given).error());
  return std::optional(std::move(*given));
}

Result<storage::RepairMark> Repair::give_up(storage::RepairMark mark, std::string cause) {
  cause.resize(std::min(cause.size(), storage::kMaxCauseBytes));
  mark.cause = std::move(cause);
  if (mark_) {
    // What is being replaced is wrong too; what an earlier mark said still binds.
    mark.floor = std::max(mark.floor, mark_->floor);
    mark.configuration = mark_->configuration;
    mark.genesis = mark_->genesis;
  } else {
    KV_TRY(storage::check_has_peers(mark.configuration, self_, true, mark.cause));
  }
  if (++begun_ > kMaxRepairs) {
    return fail(ErrorCode::kCorruption,
                fmt::format("the state was wrong again after it was replaced ({}): this machine "
                            "computes or stores wrongly",
                            mark.cause));
  }
  return mark;
}

// The mark goes when the new state is in a durable checkpoint and the log holds again all that was
// acknowledged.
Repair::Step Repair::review(const replica::Replica& replica, Index checkpoint) {
  if (!mark_ || due()) return Step::kNone;
  if (replica.roots().diverged) {
    want("the state differed from the majority's while it was replaced");
    return Step::kNone;
  }
  const raft::CoreStatus core = replica.core().status();
  if (core.leader == kNoNode || !storage::is_regained(mark_->floor, core)) return Step::kNone;
  return checkpoint == Index{} ? Step::kNeedsCheckpoint : Step::kRegained;
}

void Repair::ended() {
  // Who its peers are, a node that had lost it finds in its new state.
  reopen_ = mark_->genesis.empty();
  mark_.reset();
}

}  // namespace kvcluster::node
