// Tracks the requests of SAVE and BGSAVE, and the figures that LASTSAVE and INFO report. A save is
// a dump if the node has a dump file, and a checkpoint otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"

namespace kvcluster::node {

class Clients;

struct SaveStatus {
  // When the last save completed. Initially the time of the dump file, or else that of startup.
  WallMillis completed_at = 0;
  std::optional<Duration> last_duration{};
  std::optional<Instant> running_since{};  // set while a save is being written
  std::size_t pending = 0;                 // requests that wait for a save

  // These describe the dumps since startup.
  Index dumped_index{};
  Index unchanged_index{};  // the entries after the last dump change no data up to this index
  std::uint64_t dumps = 0;
  std::string dump_error{};  // empty unless the last dump failed
};

class Saves {
 public:
  static constexpr std::size_t kMaxPending = 1024;

  // `clients` must outlive this object.
  Saves(Clients& clients, WallMillis now) : clients_(clients), status_{.completed_at = now} {}

  // Requests a save that includes `applied`. If `reply_id` is set, it receives OK once that
  // save is durable. Requires: fewer than kMaxPending requests are pending.
  void request(Index applied, std::optional<std::uint64_t> reply_id);
  // Completes the requests that the durable `checkpoint` covers.
  void complete(Index checkpoint, WallMillis now);

  void on_started(Instant now) { status_.running_since = now; }
  // `elapsed` is nullopt if the checkpoint was received as a snapshot.
  void on_checkpoint_finished(WallMillis now, std::optional<Duration> elapsed);
  // These two complete the requests up to `index`.
  void on_dumped(Index index, WallMillis now, Duration elapsed);
  void on_dump_failed(Index index, const std::string& reason);
  void on_dump_current(Index applied) { status_.unchanged_index = applied; }

  [[nodiscard]] const SaveStatus& status() const { return status_; }

 private:
  struct PendingSave {
    Index index;
    std::optional<std::uint64_t> reply_id;
  };

  void reply_up_to(Index index, const kv::Reply& reply);

  Clients& clients_;
  SaveStatus status_;
  std::deque<PendingSave> pending_;  // in index order
};

}  // namespace kvcluster::node
