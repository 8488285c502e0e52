// Skips RDB data that has no equivalent here, so that the rest of a file remains readable.
#pragma once

#include "base/bytes.hpp"
#include "kv/rdb/reader.hpp"

namespace kvcluster::kv::rdb {

// Skips a module's value or global data. Returns the name of the module type.
[[nodiscard]] Bytes skip_module_data(Reader& in);
// Skips the data that modules attach to a key since Redis 8.6.
void skip_key_metadata(Reader& in);
// Skips a value of the array type of Redis 8.8.
void skip_array(Reader& in);

}  // namespace kvcluster::kv::rdb
