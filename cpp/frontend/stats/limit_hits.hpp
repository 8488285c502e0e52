// Counts the requests and connections that hit a limit, and reports them for the log. Libraries
// often hide an error from their users, so the operator must be able to see it on the node.
//
// An error reply names its limit in kv::Reply::limit. Its text proves nothing, because clients and
// scripts can choose it.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "base/bytes.hpp"
#include "base/limit_kind.hpp"

namespace kvcluster::frontend {

struct LimitHit {
  [[nodiscard]] BytesView name() const;

  LimitKind limit;
  BytesView detail;
  BytesView address = {};
  BytesView user = {};     // empty if the client has not authenticated
  BytesView command = {};  // empty if no single command caused the hit
};

class LimitHits {
 public:
  LimitHits();

  // Requires: `hit.limit` is not kNone.
  void add(LimitHit hit);
  // The number of hits of every limit, by name.
  [[nodiscard]] const std::map<BytesView, std::uint64_t>& counts() const { return counts_; }

  std::function<void(const LimitHit&, BytesView setting)> on_hit;  // optional

 private:
  std::map<BytesView, std::uint64_t> counts_;
};

}  // namespace kvcluster::frontend
