#include "client/retry_policy.hpp"

#include <algorithm>
#include <utility>

#include "client/error_kind.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::client {
namespace {

using std::chrono::milliseconds;

constexpr Duration kInitialBackoff = milliseconds(10);
constexpr Duration kMaxBackoff = milliseconds(200);
constexpr int kMaxDoublings = 5;  // enough to reach kMaxBackoff
// How long other nodes are preferred after a failure to connect.
constexpr Duration kUnreachablePeriod = std::chrono::seconds(5);
// Extra time that a busy node may need to send a refusal.
constexpr Duration kRefusalMargin = milliseconds(50);
// Further redirects back off, because two nodes may each believe that the other is the leader.
constexpr int kMaxImmediateRedirects = 3;
// Large commands get more time. On a slow link, a retry would only queue behind the first attempt.
constexpr std::size_t kBytesPerAttempt = 256U << 10U;

}  // namespace

RetriedCall::RetriedCall(CommandKind kind, std::size_t bytes, Timeouts timeouts,
                         Directory& directory, Instant now)
    : kind_(kind),
      bytes_(bytes),
      timeouts_(timeouts),
      directory_(directory),
      deadline_(now + timeouts.call),
      attempt_start_(now) {}

RetriedCall::Step RetriedCall::next(Instant now) {
  if (!std::holds_alternative<Attempt>(next_)) return std::exchange(next_, Attempt{});
  directory_.expire_unreachable(now);
  if (is_out_of_time(now)) {
    return fail(maybe_applied_ ? ErrorCode::kTimeout : ErrorCode::kUnavailable, failure_reason());
  }
  attempt_start_ = now;
  const Duration remaining = deadline_ - now;
  const Duration attempt = std::min(remaining, timeouts_.attempt);
  const Duration scaled = attempt * static_cast<int>(1 + (bytes_ / kBytesPerAttempt));
  const Duration timeout = std::max(attempt, std::min(scaled, remaining / 2));
  // Use all the remaining time if the command cannot be retried on another node.
  const bool is_last = !is_idempotent() || directory_.size() == 1;
  return Attempt{.connect_timeout = attempt, .total_timeout = is_last ? remaining : timeout};
}

// A node without a leader holds a command for a while before refusing it. A write that times out
// during that wait has an unknown outcome. So give up early, while the write is known not to be
// applied, if too little time remains for another refusal.
bool RetriedCall::is_out_of_time(Instant now) const {
  const bool risks_unknown_outcome = kind_ != CommandKind::kRead && !maybe_applied_;
  return deadline_ - now <= (risks_unknown_outcome ? refusal_time_ : Duration{});
}

// Lists every node, so that a node that is down does not hide the TLS errors of the others.
std::string RetriedCall::failure_reason() const {
  std::string reason = error_reply_;
  for (const auto& [node, error] : connection_errors_) {
    reason.append(reason.empty() ? "" : "; ").append(error);
  }
  return reason.empty() ? "the command was not sent" : reason;
}

void RetriedCall::on_reply(kv::Reply reply, Instant now) {
  if (reply.is_error() && kind_ == CommandKind::kScript)
    return handle_script_error(std::move(reply));
  if (reply.is_error()) return handle_error(std::move(reply), now);
  directory_.record_success();
  finish(std::move(reply));
}

void RetriedCall::handle_error(kv::Reply reply, Instant now) {
  const std::string& error = std::get<kv::ErrorReply>(reply.value).text;
  const ErrorKind error_kind = classify_error(error);
  std::string reason = directory_.current().text() + ": " + error;
  switch (error_kind) {
    case ErrorKind::kNotAdmitted:
      return reject_attempt(std::move(reply));
    case ErrorKind::kRefused:
    case ErrorKind::kApplied:
      return finish(std::move(reply));
    case ErrorKind::kUnknown:
      mark_outcome_unknown(reason);
      pause(now);
      break;
    case ErrorKind::kRetryable:
    case ErrorKind::kRedirect: {
      refusal_time_ = now - attempt_start_ + kRefusalMargin;
      const auto leader = redirect_address(error);
      if (!leader || *leader == directory_.current()) {
        directory_.record_failure();
      } else {
        directory_.follow(*leader);
        if (++redirections_ <= kMaxImmediateRedirects) break;
      }
      pause(now);
    }
  }
  error_reply_ = std::move(reason);
}

// Ends the call with an error that says nothing about earlier attempts.
void RetriedCall::reject_attempt(kv::Reply reply) {
  if (!maybe_applied_) return finish(std::move(reply));
  const std::string& error = std::get<kv::ErrorReply>(reply.value).text;
  finish(fail(ErrorCode::kTimeout, directory_.current().text() + ": " + error));
}

// A script can return any error text, even after writing, so an error such as TRYAGAIN does not
// make a retry safe. The error only affects which node the next call uses.
void RetriedCall::handle_script_error(kv::Reply reply) {
  const std::string& error = std::get<kv::ErrorReply>(reply.value).text;
  if (error == kv::kNoScript) return finish(std::move(reply));
  mark_outcome_unknown(directory_.current().text() + ": " + error);
  const ErrorKind error_kind = classify_error(error);
  if (const auto leader = redirect_address(error)) {
    directory_.follow(*leader);
  } else if (error_kind == ErrorKind::kRetryable || error_kind == ErrorKind::kRedirect) {
    directory_.record_failure();
  }
}

void RetriedCall::on_connection_error(const std::string& reason, bool sent, Instant now) {
  if (sent) mark_outcome_unknown(reason);
  // If the call's deadline cut the attempt short, the timeout does not show that the node has
  // failed.
  const bool was_shortened = now >= deadline_ && deadline_ - attempt_start_ < timeouts_.attempt;
  std::string& last_error = connection_errors_[directory_.current()];
  if (!was_shortened || last_error.empty()) last_error = reason;
  directory_.record_failure(sent ? std::nullopt : std::optional(now + kUnreachablePeriod));
  pause(now);
}

void RetriedCall::mark_outcome_unknown(const std::string& reason) {
  if (kind_ == CommandKind::kRead) return;
  maybe_applied_ = true;
  if (!is_idempotent()) finish(fail(ErrorCode::kTimeout, reason));
}

void RetriedCall::pause(Instant now) {
  if (!std::holds_alternative<Attempt>(next_) || now >= deadline_) return;
  const Duration pause = kInitialBackoff * (1 << std::min(pauses_++, kMaxDoublings));
  next_ = Pause{std::min({pause, kMaxBackoff, Duration(deadline_ - now)})};
}

}  // namespace kvcluster::client
