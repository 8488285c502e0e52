// Ends a quota or an eviction setting that CONFIG SET has stored, if the node was restarted with a
// changed argument that evicts less.
//
// Without the stored value, each member uses its own. The value therefore stays if a member would
// evict more. In a rolling restart, the member that is restarted last then ends it.
//
// The node records its arguments only afterwards, so that a crash repeats the step.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <optional>

#include "frontend/handler/parts.hpp"
#include "frontend/own_writes.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "node/event_log.hpp"

namespace kvcluster::frontend {

class ChangedArguments {
 public:
  using Save = std::function<void(BytesView record)>;

  static constexpr std::uint64_t kRequestId = kReplyNumberMask - 1;

  // The arguments must outlive this object.
  ChangedArguments(Parts& parts, node::EventLog& log)
      : parts_(parts), writes_(parts.view, parts.batch, kRequestId), log_(log) {}

  // `saved` is the last record that an earlier process has passed to `save`, if there is one.
  void open(const std::optional<Bytes>& saved, Save save);

  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const { return writes_.next_poll(save_ != nullptr); }
  [[nodiscard]] OwnWrites& writes() { return writes_; }

 private:
  Parts& parts_;
  OwnWrites writes_;
  node::EventLog& log_;
  Save save_;  // set while the record is out of date
};

}  // namespace kvcluster::frontend
