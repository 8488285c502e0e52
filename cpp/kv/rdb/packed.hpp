// The encodings in which Redis packs a small collection into one string.
#pragma once

#include <functional>

#include "base/bytes.hpp"

namespace kvcluster::kv::rdb {

// Gets each element, integers as decimal text. Returns false to stop.
using ElementVisitor = std::function<bool(BytesView element)>;

// False: the bytes are malformed, or the visitor stopped.
[[nodiscard]] bool unpack_listpack(BytesView packed, const ElementVisitor& visitor);
[[nodiscard]] bool unpack_ziplist(BytesView packed, const ElementVisitor& visitor);  // before 7.0
[[nodiscard]] bool unpack_intset(BytesView packed, const ElementVisitor& visitor);

}  // namespace kvcluster::kv::rdb
