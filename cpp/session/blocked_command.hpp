// A command that keeps its client waiting, from its arrival to its reply (session_blocking.cpp).
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"

namespace kvcluster::session {

struct BlockedCommand {
  enum class Step : std::uint8_t {
    kReading,  // a read is under way: XREAD itself, or the probe of a write
    kParked,
    kWriting,  // the write is under way
  };

  std::vector<Bytes> words;  // as the client sent them: its rights may change
  Bytes request;             // encoded
  bool is_write = false;
  bool is_local = false;  // READONLY
  std::uint64_t id = 0;   // of its reply
  Instant deadline{};     // Instant::max(): none
  Step step = Step::kReading;
  Instant asked_at{};      // of the request under way
  Duration took{};         // by its requests; the wait between them does not count
  bool has_claim = false;  // others in line were passed over for the request under way
  // What to ask this node's state: the probe, or the XREAD from where it found nothing.
  Bytes local_read{};
  // The cluster had nothing for it at this index, so an older state is not asked.
  std::optional<Index> empty_at{};
  // The reply, unless the request under way brings a better one.
  std::optional<kv::Reply> ending{};
};

}  // namespace kvcluster::session
