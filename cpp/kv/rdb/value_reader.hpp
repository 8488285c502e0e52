// The decoder for RDB values, which serves both RESTORE and files. Errors are set on the Reader.
// An unknown encoding has the code kVersionMismatch.
#pragma once

#include <cstdint>

#include "kv/rdb/reader.hpp"
#include "kv/rdb/visitor.hpp"

namespace kvcluster::kv::rdb {

// Returns the type number of a value that starts with the byte `first`. Skips any key metadata
// before the type number.
[[nodiscard]] std::uint8_t read_type(Reader& in, std::uint8_t first, std::uint16_t version,
                                     ValueVisitor& visitor);

void read_value(Reader& in, std::uint8_t type, std::uint16_t version, ValueVisitor& visitor);

}  // namespace kvcluster::kv::rdb
