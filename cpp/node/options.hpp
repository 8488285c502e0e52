// The configuration of a Node.
#pragma once

#include <cstddef>
#include <cstdint>

#include "kv/machine/state_machine.hpp"
#include "node/checkpoint/checkpoint_scheduler.hpp"
#include "node/log_writer.hpp"
#include "node/quota.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

struct Options {
  replica::Options replica;
  storage::StoreOptions store;
  CheckpointScheduler::Options checkpoints;
  Quota::Options quota;
  LogWriter::Options log;
  std::size_t watch_buffer_bytes = 0;  // size of the watch history; 0 disables it
  std::size_t saved_reply_bytes = std::size_t{16} << 20U;  // see kv::SavedReplies
  std::size_t old_version_bytes = std::size_t{16} << 20U;  // see kv::OldVersions
  Bytes event_classes{};      // see kv::StateMachine::set_default_event_classes()
  Duration dump_interval{};   // see Dumps::request_if_due()
  bool dump_at_stop = false;  // applies only to the sole member of a cluster
  std::uint64_t seed = 0;     // for election timeouts
};

}  // namespace kvcluster::node
