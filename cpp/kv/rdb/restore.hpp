// Builds a stored value from a DUMP payload.
#pragma once

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/record/record.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv::rdb {

struct RestoredValue {
  RecordType type = RecordType::kString;
  Bytes value;  // a string's contents, or the value for a collection's record
};

// Validates the entire payload, then writes the pages of a new collection.
// Errors: kInvalidArgument, with the error reply as its message. Nothing was written.
[[nodiscard]] Result<RestoredValue> restore_value(const WriteContext& context, BytesView payload);

}  // namespace kvcluster::kv::rdb
