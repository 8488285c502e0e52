// Decides when the dump file is written: for SAVE and BGSAVE, periodically, and at a stop. One dump
// runs at a time. A request that the running dump does not cover waits for the next one.
#pragma once

#include <memory>
#include <optional>

#include "node/checkpoint/exports.hpp"
#include "node/checkpoint/saves.hpp"

namespace kvcluster::node {

class Dumps {
 public:
  // The references must outlive this object.
  Dumps(const JobContext& node, Exports& exports);

  // Begins a dump if one is requested. Call it before Exports::process().
  void begin_if_requested();
  // Completes the requests of a dump that has ended. Call it after Exports::process().
  void finish_if_done();
  // Requests a dump if `interval` has passed and the data has changed since the last dump. An
  // interval of zero never passes.
  void request_if_due(Instant now, Duration interval);
  // Disconnects the clients, and dumps the whole log. Call it until it returns true or an error.
  // Requires: the node is the only member, and accepts no more connections.
  [[nodiscard]] Result<bool> advance_final_dump();

  [[nodiscard]] Saves& saves() { return saves_; }

 private:
  const JobContext& node_;
  Exports& exports_;
  Instant last_attempt_;  // initially the time of startup
  Saves saves_;
  std::shared_ptr<Export> running_;
  Index running_index_;                          // the running dump includes at least this entry
  std::optional<std::uint64_t> dumped_version_;  // of the table when the last dump began
  Instant started_at_;
  std::optional<Index> final_index_;  // no later entry is acknowledged
  bool final_dump_requested_ = false;
};

}  // namespace kvcluster::node
