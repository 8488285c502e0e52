// The earliest expiry times that one write has set. Its reply may grant or renew a lock, so it must
// not report success long after them (replica/apply/delayed_reply.hpp).
#pragma once

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::kv {

struct Deadlines {
  [[nodiscard]] bool empty() const { return of_new_key == 0 && of_renewal == 0; }

  Index index{};              // of the write
  WallMillis set_at = 0;      // the cluster time of the write
  WallMillis of_new_key = 0;  // 0 if it has created no key with a TTL
  WallMillis of_renewal = 0;  // 0 if it has given no existing key another TTL
};

}  // namespace kvcluster::kv
