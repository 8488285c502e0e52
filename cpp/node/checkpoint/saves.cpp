#include "node/checkpoint/saves.hpp"

#include "base/check.hpp"
#include "node/ports.hpp"

namespace kvcluster::node {

void Saves::request(Index applied, std::optional<std::uint64_t> reply_id) {
  KV_CHECK(pending_.size() < kMaxPending, "too many pending saves");
  KV_CHECK(pending_.empty() || pending_.back().index <= applied, "saves must be in index order");
  pending_.push_back({applied, reply_id});
  status_.pending = pending_.size();
}

void Saves::complete(Index checkpoint, WallMillis now) {
  // Scripts poll LASTSAVE after BGSAVE, so it must advance even if nothing had to be written.
  if (!pending_.empty() && pending_.front().index <= checkpoint) status_.completed_at = now;
  reply_up_to(checkpoint, kv::Reply::ok());
}

void Saves::reply_up_to(Index index, const kv::Reply& reply) {
  while (!pending_.empty() && pending_.front().index <= index) {
    const std::optional<std::uint64_t> reply_id = pending_.front().reply_id;
    pending_.pop_front();
    if (!reply_id) continue;
    clients_.complete({.id = *reply_id,
                       .outcome = replica::Completion::Outcome::kReplied,
                       .index = {},
                       .reply = reply});
  }
  status_.pending = pending_.size();
}

void Saves::on_checkpoint_finished(WallMillis now, std::optional<Duration> elapsed) {
  // A client takes a new LASTSAVE time as proof that its BGSAVE has finished. This checkpoint may
  // have started before a pending request, so only complete() sets the time while one is pending.
  if (pending_.empty()) status_.completed_at = now;
  status_.last_duration = elapsed;
  status_.running_since.reset();
}

void Saves::on_dumped(Index index, WallMillis now, Duration elapsed) {
  status_.dumped_index = index;
  ++status_.dumps;
  status_.dump_error.clear();
  reply_up_to(index, kv::Reply::ok());
  // The file lacks the writes before a request that is still pending.
  if (pending_.empty()) status_.completed_at = now;
  status_.last_duration = elapsed;
  status_.running_since.reset();
}

void Saves::on_dump_failed(Index index, const std::string& reason) {
  status_.dump_error = reason;
  status_.running_since.reset();
  reply_up_to(index, kv::Reply::error("ERR the dump failed: " + reason));
}

}  // namespace kvcluster::node
