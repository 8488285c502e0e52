// Counts the requests and connections that hit a limit, and reports them for the log. Libraries
// often hide an error from their users, so the operator must be able to see it on the node.
//
// A limit is recognized by the text of its error reply, on the node that sends the reply. The code
// that enforces a limit therefore needs only a row in limit_hits.cpp, even if it runs on the
// leader.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "base/bytes.hpp"

namespace kvcluster::frontend {

struct LimitHit {
  BytesView limit;  // a name from the table in limit_hits.cpp
  BytesView detail;
  BytesView address = {};
  BytesView user = {};     // empty if the client has not authenticated
  BytesView command = {};  // empty if no single command caused the hit
};

// Returns the limit that an error reply reports. `detail` is a view into `error`.
[[nodiscard]] std::optional<LimitHit> find_limit_hit(BytesView error);

class LimitHits {
 public:
  LimitHits();

  // Requires: `hit.limit` is the name of a limit.
  void add(const LimitHit& hit);
  // The number of hits of every limit, by name.
  [[nodiscard]] const std::map<BytesView, std::uint64_t>& counts() const { return counts_; }

  std::function<void(const LimitHit&, BytesView setting)> on_hit;  // optional

 private:
  std::map<BytesView, std::uint64_t> counts_;
};

}  // namespace kvcluster::frontend
