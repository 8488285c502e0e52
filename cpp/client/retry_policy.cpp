#include "client/retry_policy.hpp"

#include <algorithm>
#include <utility>

#include "client/error_meaning.hpp"

namespace kvcluster::client {
namespace {

using std::chrono::milliseconds;

constexpr Duration kFirstPause = milliseconds(10);
constexpr Duration kLongestPause = milliseconds(200);
constexpr int kDoublings = 5;  // from the first pause to beyond the longest
// Nobody connects again for so long where no connection came about, if another node answers.
constexpr Duration kOutOfReach = std::chrono::seconds(5);
// A node that refuses at once may take so long to say it when its machine is busy.
constexpr Duration kLateRefusal = milliseconds(50);
// Two nodes may each believe that the other leads.
constexpr int kRedirectionsAtOnce = 3;
// A command that is repeated while it is still on a slow line only waits behind itself.
constexpr std::size_t kBytesPerAttempt = 256U << 10U;

}  // namespace

RetriedCall::RetriedCall(CommandKind kind, std::size_t bytes, Patience patience,
                         Directory& directory, Instant now)
    : kind_(kind),
      bytes_(bytes),
      patience_(patience),
      directory_(directory),
      deadline_(now + patience.call),
      asked_(now) {}

RetriedCall::Step RetriedCall::next(Instant now) {
  if (!std::holds_alternative<Ask>(next_)) return std::exchange(next_, Ask{});
  directory_.retry(now);
  if (is_late(now)) {
    return fail(maybe_applied_ ? ErrorCode::kTimeout : ErrorCode::kUnavailable, reason_);
  }
  asked_ = now;
  const Duration left = deadline_ - now;
  const Duration attempt = std::min(left, patience_.attempt);
  const Duration for_its_size = attempt * static_cast<int>(1 + (bytes_ / kBytesPerAttempt));
  const Duration share = std::max(attempt, std::min(for_its_size, left / 2));
  // Where nobody else could be asked, or may be, the answer is worth all the time.
  const bool is_last = kind_ == CommandKind::kWrite || directory_.size() == 1;
  return Ask{.connect = attempt, .answer = is_last ? left : share};
}

// A node that knows no leader keeps a command for a while before it refuses. A write that is cut
// off meanwhile may be applied after all; before it is sent, it is certain that it is not.
bool RetriedCall::is_late(Instant now) const {
  const bool may_end_unknown = kind_ != CommandKind::kRead && !maybe_applied_;
  return deadline_ - now <= (may_end_unknown ? refusal_time_ : Duration{});
}

void RetriedCall::answered(kv::Reply reply, Instant now) {
  if (reply.is_error()) return take_error(std::move(reply), now);
  directory_.served();
  end(std::move(reply));
}

void RetriedCall::take_error(kv::Reply reply, Instant now) {
  const std::string& error = std::get<kv::ErrorReply>(reply.value).text;
  const Meaning meaning = meaning_of(error);
  std::string reason = directory_.current().text() + ": " + error;
  switch (meaning) {
    case Meaning::kNothingTaken:
      if (maybe_applied_) return end(fail(ErrorCode::kTimeout, std::move(reason)));
      [[fallthrough]];
    case Meaning::kRefused:
    case Meaning::kApplied:
      return end(std::move(reply));
    case Meaning::kUnknown:
      is_unknown(reason);
      pause(now);
      break;
    case Meaning::kElsewhere:
    case Meaning::kLeaderElsewhere: {
      refusal_time_ = now - asked_ + kLateRefusal;
      const auto leader = leader_named_by(error);
      if (!leader || *leader == directory_.current()) {
        directory_.failed();
      } else {
        directory_.follow(*leader);
        if (++redirections_ <= kRedirectionsAtOnce) break;
      }
      pause(now);
    }
  }
  reason_ = std::move(reason);
  node_explained_ = meaning != Meaning::kLeaderElsewhere;
}

void RetriedCall::lost(const std::string& reason, bool sent, Instant now) {
  if (sent) is_unknown(reason);
  directory_.failed(sent ? std::nullopt : std::optional(now + kOutOfReach));
  // What a node said of itself explains more than the connections that fail after it: those of
  // other nodes that are down, and the one that is cut off because the time is over.
  if (!node_explained_) reason_ = reason;
  pause(now);
}

void RetriedCall::is_unknown(const std::string& reason) {
  if (kind_ == CommandKind::kRead) return;
  maybe_applied_ = true;
  if (kind_ == CommandKind::kWrite) end(fail(ErrorCode::kTimeout, reason));
}

void RetriedCall::pause(Instant now) {
  if (!std::holds_alternative<Ask>(next_) || now >= deadline_) return;
  const Duration pause = kFirstPause * (1 << std::min(pauses_++, kDoublings));
  next_ = Pause{std::min({pause, kLongestPause, Duration(deadline_ - now)})};
}

}  // namespace kvcluster::client
