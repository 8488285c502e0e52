// Runs one node::ExportJob on a thread of its own, so that neither clients nor checkpoints wait.
#pragma once

#include <functional>
#include <memory>

#include "node/checkpoint/export_job.hpp"
#include "server/export/dump_file.hpp"

namespace kvcluster::server {

// The thread calls `wake` when it has a chunk or a result.
// Errors: kUnavailable if the thread cannot be started.
[[nodiscard]] Result<std::unique_ptr<node::ExportWorker>> start_export_thread(
    node::ExportJob job, DumpFile dump, std::function<void()> wake);

}  // namespace kvcluster::server
