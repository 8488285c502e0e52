// The times that decide what a read sees of keys and hash fields with a TTL.
//
// A linearizable read may treat a key as expired only by the timestamp of a committed entry. By any
// later time, an uncommitted PEXPIRE could revive a key that was reported missing. But the read
// must not return a key whose deadline has passed on the leader's clock either. Such a key is
// *due*, and a read that meets it must run again after the leader has logged a later time.
#pragma once

#include <cstdint>

#include "base/time.hpp"

namespace kvcluster::kv {

// Each is a cluster time. A time before that of the last applied entry has no effect.
struct ReadTime {
  WallMillis expired_by = 0;      // deadlines up to this time have expired
  WallMillis due_by = 0;          // later deadlines up to this time are due
  WallMillis estimate = 0;        // of the present; only makes reported TTLs more accurate
  std::uint64_t random_seed = 0;  // that of its rehearsal (machine/rehearsal.hpp), or 0
};

}  // namespace kvcluster::kv
