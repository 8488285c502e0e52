#include "kv/databases.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {

Databases::Databases() {
  auto prefix = std::to_underlying(Partition::kFirstPrefix);
  for (Database database = 1; database < kDatabases; ++database) {
    partitions[database] = Partition{prefix++};
  }
}

std::optional<Database> Databases::owner_of(Partition partition) const {
  const auto* const found = std::ranges::find(partitions, partition);
  if (found == partitions.end()) return std::nullopt;
  return static_cast<Database>(found - partitions.begin());
}

Bytes Databases::encode() const {
  Bytes stored;
  Encoder encoder(stored);
  for (Database database = 0; database < kDatabases; ++database) {
    encoder.u8(std::to_underlying(partitions[database]));
    encoder.varint(replaced_at[database]);
  }
  return stored;
}

void Databases::decode(BytesView stored) {
  Decoder in(stored);
  for (Database database = 0; database < kDatabases; ++database) {
    partitions[database] = Partition{in.u8()};
    replaced_at[database] = in.varint();
  }
  KV_CHECK(in.finished(), "the stored databases are damaged");
}

}  // namespace kvcluster::kv
