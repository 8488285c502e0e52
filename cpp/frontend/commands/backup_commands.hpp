// KV.BACKUP: streams an online backup of this node's state.
//
//   BEGIN [index]        returns the id, log position and approximate size of a backup that
//                        includes entry `index` and everything that this node has applied
//   READ backup offset   returns the next chunk, which is empty at the end
//   END backup           releases the backup
//   LOG index            returns the next index and committed entries (replica/log_frames.hpp)
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

void run_backup(const CommandCall& call);

}  // namespace kvcluster::frontend
