// The commands that a script has run, for MONITOR and CLIENT TRACKING.
//
// A script may run on another node than the one that serves its client. That node requests a trace
// with flag::kTraceForMonitor or flag::kTraceForTracking, and receives it as part of the reply:
//   Array::Kind::kTraced: the script's reply | the trace, as a bulk string
//   trace:   u8 flags | varint omitted commands | command...
//   command: u8 database | varint count | count x bytes
#pragma once

#include <cstdint>
#include <vector>

#include "base/bytes.hpp"
#include "kv/arguments.hpp"
#include "kv/database.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

namespace flag {
inline constexpr std::uint8_t kTraceForTracking = 0x02;  // trace only the reads
inline constexpr std::uint8_t kTraceForMonitor = 0x04;
inline constexpr std::uint8_t kTraceFlags = kTraceForTracking | kTraceForMonitor;
}  // namespace flag

class ScriptTracer {
 public:
  // Commands that do not fit are only counted.
  static constexpr std::size_t kMaxBytes = 256U << 10U;

  explicit ScriptTracer(std::uint8_t flags) : flags_(flags) {}

  void add(bool is_readonly, Database database, Arguments args);
  // Returns `reply` unchanged if no trace was requested.
  [[nodiscard]] Reply attach_to(Reply reply) const;

 private:
  std::uint8_t flags_;
  std::uint64_t omitted_ = 0;
  Bytes commands_;
};

struct TracedCommand {
  Database database = 0;
  std::vector<BytesView> args{};  // not empty
};

struct ScriptTrace {
  // `encoded` must outlive the trace. Decoding stops at malformed input.
  explicit ScriptTrace(BytesView encoded);

  std::uint8_t flags = 0;
  std::uint64_t omitted = 0;
  std::vector<TracedCommand> commands;
};

// Removes the encoded traces from the reply of a script or a transaction, and returns them.
[[nodiscard]] std::vector<Bytes> detach_traces(Reply& reply);

}  // namespace kvcluster::kv
