#pragma once

// Detects missing syncs that would lose data in a power failure: a file that is renamed before its
// contents are synced, or a directory change that is relied on before the directory is synced.
// Thread-safe.
//
// Each distinct finding is appended as one line to a report next to the control file. Its four
// fields are separated by tabs, and are those of SyncViolation in kvcluster.testing.disk_faults.
// Numbers in file names are replaced with '#'. The test decides which findings are bugs, since
// disposable files need no sync.
namespace kvcluster::faults {

// Called after the corresponding operation succeeds on a file under the target directory.
void on_write(int fd);
void on_sync(int fd);
void on_rename(int to_dir_fd, const char* to);
void on_remove(int dir_fd, const char* path);

// Called before `path` is unlinked or replaced. Its contents no longer need to be durable.
void untrack(int dir_fd, const char* path);

}  // namespace kvcluster::faults
