// The interface to a thread that encodes one checkpoint in Redis's RDB format.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "storage/checkpoint/environment.hpp"

namespace kvcluster::node {

enum class ExportTarget : std::uint8_t { kDumpFile, kClient };

struct ExportJob {
  ExportTarget target = ExportTarget::kClient;
  std::shared_ptr<storage::Environment> checkpoint;  // its newest commit is exported
  WallMillis wall_ms = 0;                            // data that has expired by then is omitted
  std::uint64_t min_free_bytes = 0;  // what a dump must leave free on the data directory's disk
  bool is_paced = true;              // see storage::kWritebackBytes
};

struct Exported {
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;
  std::string moved_to{};  // the new path of a dump that this node did not write
  std::string warning{};   // set if some versions of Redis or Valkey cannot load the file
};

// The worker wakes the event loop when it has a chunk or a result. Only the destructor blocks.
class ExportWorker {
 public:
  // Cancels the job and waits for its end.
  virtual ~ExportWorker() = default;

  // Returns the next chunk for a client, or nothing if none is ready.
  [[nodiscard]] virtual Bytes take_chunk() = 0;
  // Makes the job fail with `reason` at its next chunk.
  virtual void cancel(Error reason) = 0;
  // Is set once the job has released its checkpoint, and no chunk is left to take.
  [[nodiscard]] virtual std::optional<Result<Exported>> result() = 0;
};

}  // namespace kvcluster::node
