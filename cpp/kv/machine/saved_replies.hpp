// The replies to the recent writes of proxies, from which a stream continues after its node has
// failed. Every node saves them in memory as it applies the writes. They are not replicated state.
//
// Each proxy has its own list. When the memory is full, the longest list loses its oldest replies,
// so that busy proxies do not displace the replies of one that is moving.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "kv/codec/request_format.hpp"
#include "kv/state/deadlines.hpp"

namespace kvcluster::kv {

struct SavedReply {
  Index index;
  std::uint64_t position = 0;  // see StreamTag, also for the next two
  bool is_blocking = false;
  Bytes user;
  bool in_session = false;
  Deadlines deadlines{};
  Reply reply{};
  bool was_too_large = false;  // so that `reply` is an APPLIED error
};

class SavedReplies {
 public:
  void set_max_bytes(std::size_t bytes) { max_bytes_ = bytes; }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

  // `deadlines.index` is ignored unless `in_session`, where it may be that of an earlier write.
  void add(const StreamTag& tag, Index index, WallMillis now, const Reply& reply,
           const Deadlines& deadlines, bool in_session);
  // Forgets a write that has been undone.
  void erase(Index index);
  // Forgets everything, because the entries through `applied` were skipped.
  void restart(Index applied);

  // Returns true if every write of the proxy after `since` has its reply here.
  [[nodiscard]] bool is_complete(BytesView proxy, Index since) const;
  // Returns the stream's last write at or before `position`, and all later ones, oldest first.
  [[nodiscard]] std::vector<SavedReply> find(BytesView proxy, std::uint64_t stream,
                                             std::uint64_t position) const;

 private:
  struct Write {
    Index index;
    std::uint64_t stream = 0;
    std::uint64_t previous = 0;  // the number of the stream's previous write, or 0
    Bytes encoded;               // empty if the write was undone
  };
  struct Writes {
    std::deque<Write> list;
    std::uint64_t first = 1;                                 // the number of list.front()
    absl::flat_hash_map<std::uint64_t, std::uint64_t> last;  // by stream; never iterated
    Index dropped_through;
    WallMillis used_at = 0;
    std::size_t bytes = 0;
  };

  void shrink(WallMillis now);
  void drop_oldest(Writes& writes);

  std::map<Bytes, Writes, std::less<>> proxies_;
  Index dropped_through_;  // applies to all proxies
  std::size_t bytes_ = 0;
  std::size_t max_bytes_ = std::size_t{16} << 20U;
};

}  // namespace kvcluster::kv
