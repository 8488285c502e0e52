// The parts of the node that the checkpoint worker's jobs use, and the counters of those jobs.
#pragma once

#include <cstdint>

#include "kv/machine/state_machine.hpp"
#include "node/change_ring.hpp"
#include "node/log_writer.hpp"
#include "node/ports.hpp"
#include "node/quota.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

// The referenced objects must outlive every copy of the context.
struct JobContext {
  const Ports& ports;
  storage::Store& store;
  LogWriter& log;
  kv::StateMachine& state;
  replica::Replica& replica;
  ChangeRing& changes;
  const Quota& quota;
};

struct CheckpointCounters {
  Index checkpoint_index;
  std::uint64_t checkpoints = 0;
  std::uint64_t write_stalls = 0;  // times that writes had to wait for a checkpoint
  std::uint64_t snapshots_sent = 0;
  std::uint64_t snapshots_installed = 0;
  std::uint64_t scrubs = 0;  // completed scrubs of the whole file
  std::uint64_t scrubbed_bytes = 0;
};

}  // namespace kvcluster::node
