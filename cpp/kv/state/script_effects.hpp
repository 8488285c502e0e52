// The writes and reply of a request that only the leader executes. They are logged instead of the
// request. This replicates scripts, and also replies without writes: failed requests, KV.ONCE
// ABORT, and node-local commands in a session's transaction.
//
// The encoded form is a plain request of Operation::kEffects:
//   args: the encoded reply | one encoded plain request for each write
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/meter.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

struct WriteContext;

class ScriptEffects {
 public:
  // Throws LimitExceeded if the writes exceed the request size limit or the memory limit.
  void add(const Request& write, Meter& meter);
  // Appends the encoded form to `out`.
  void encode(const Reply& reply, BytesView user, Bytes& out,
              FeatureLevel level = kFirstLevel) const;

  // Whether a write changed data or published a message.
  [[nodiscard]] bool visible() const { return visible_; }
  void mark_visible() { visible_ = true; }

  // As in Redis, a script's first write decides whether it may run above the quota, unless the
  // script has the flag allow-oom.
  [[nodiscard]] bool denies_oom() const { return denies_oom_.value_or(false); }
  void allow_oom() { denies_oom_ = false; }

 private:
  Bytes writes_;
  std::vector<std::size_t> ends_;  // end offset of each request in writes_
  bool visible_ = false;
  std::optional<bool> denies_oom_;
};

// Runs KV.IMPORT APPLY in a dry run, and appends the request to log to `logged`. That request holds
// only the writes that ran, with effects in place of those that ran Lua (FUNCTION LOAD).
// Defined in commands/import/import_commands.cpp.
[[nodiscard]] Reply evaluate_import_batch(const WriteContext& context, const Request& batch,
                                          Bytes& logged);

}  // namespace kvcluster::kv
