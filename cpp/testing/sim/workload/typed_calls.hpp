// Generates commands for the data types other than strings and streams.
//
// Most calls operate on hashes, lists, sets and sorted sets and are checked for linearizability.
// The rest use commands that the checker does not model, and write only to separate keys. They
// verify that all nodes reach the same state checksum, including after log replay or a snapshot.
#pragma once

#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/random.hpp"
#include "testing/check/history.hpp"

namespace kvcluster::sim {

struct TypedCall {
  std::vector<Bytes> words;
  std::optional<check::Action> action = std::nullopt;  // nullopt if the call is not checked
};

// Generates a random call whose keys end with `suffix`. `unique` must differ for each call. The
// call may be sent to any database except 1 and 2, which the workload swaps and flushes.
[[nodiscard]] TypedCall random_typed_call(Random& random, const Bytes& suffix, const Bytes& unique);

}  // namespace kvcluster::sim
