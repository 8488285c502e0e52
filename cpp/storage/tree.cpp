#include "storage/tree.hpp"

#include "storage/flat_tree.hpp"
#include "storage/lmdb_tree.hpp"

namespace kvcluster::storage {

Result<std::unique_ptr<Tree>> make_tree(Disk& disk, const std::string& directory,
                                        std::uint64_t map_bytes) {
  const auto make = disk.path().empty() ? make_flat_tree : make_lmdb_tree;
  return make(disk, directory, map_bytes);
}

Result<std::unique_ptr<Tree>> open_tree(Disk& disk, const std::string& directory,
                                        std::uint64_t commit, std::uint64_t map_bytes) {
  const auto open = disk.path().empty() ? open_flat_tree : open_lmdb_tree;
  return open(disk, directory, commit, map_bytes);
}

}  // namespace kvcluster::storage
