// Counters for client connections and commands.
#pragma once

#include <cstdint>

namespace kvcluster::frontend {

// Totals since startup, except for connections_open.
struct ClientCounters {
  std::uint64_t connections_accepted = 0;
  std::uint64_t connections_open = 0;
  std::uint64_t commands = 0;  // excludes unknown and rejected commands
  std::uint64_t writes = 0;
  std::uint64_t reads = 0;  // linearizable
  std::uint64_t local_reads = 0;
  std::uint64_t errors = 0;     // error replies of any kind
  std::uint64_t uncertain = 0;  // errors that report an unknown outcome
  std::uint64_t protocol_errors = 0;
  std::uint64_t auth_failures = 0;
  std::uint64_t commands_denied = 0;  // by the ACL, like the next two
  std::uint64_t keys_denied = 0;
  std::uint64_t channels_denied = 0;
};

}  // namespace kvcluster::frontend
