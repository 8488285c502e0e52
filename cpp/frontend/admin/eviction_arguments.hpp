// Ends a quota or an eviction setting that CONFIG SET has stored before this node started, if the
// node was given an argument that evicts less.
//
// Without the stored value, each member uses its own. The value therefore stays for as long as a
// member would evict more. Until then, the argument bounds only what this node evicts as the leader
// (replica/writes/agreed_quota.hpp). A later CONFIG SET ends that bound.
//
// Thread-safety: none.
#pragma once

#include <vector>

#include "frontend/handler/parts.hpp"
#include "frontend/own_writes.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "frontend/reports/member_report.hpp"
#include "node/event_log.hpp"

namespace kvcluster::frontend {

class EvictionArguments {
 public:
  static constexpr std::uint64_t kRequestId = kReplyNumberMask - 1;

  // The arguments must outlive this object.
  EvictionArguments(Parts& parts, node::EventLog& log);

  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const { return writes_.next_poll(!parts_.bounds.empty()); }
  [[nodiscard]] OwnWrites& writes() { return writes_; }

 private:
  Parts& parts_;
  OwnWrites writes_;
  node::EventLog& log_;
};

// Returns what a backup records of the settings that are not stored (see SETTINGS in
// docs/internals/format.md). Each limit has the members' value that evicts least.
[[nodiscard]] Bytes settings_for_backup(const settings::NodeOptions& options,
                                        std::vector<SettingValues> peers = {});

}  // namespace kvcluster::frontend
