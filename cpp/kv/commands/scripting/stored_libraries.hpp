// Stores function libraries in the replicated state. This code never runs Lua.
//
// Invariant: function names are unique, ignoring case.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/commands/scripting/library.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {

// How a load treats existing libraries. The values are part of the on-disk format.
enum class LoadPolicy : std::uint8_t { kAppend = 0, kReplace = 1, kFlush = 2 };

using Libraries = std::map<Bytes, Library, std::less<>>;  // by name

// Function metadata that FCALL can look up without reading the library.
struct StoredFunction {
  Bytes name;  // in its original case
  Bytes library;
  Bytes library_id;
  ScriptFlags flags{};
};

// Returns an ID for a library's source that never collides with the SHA-1 of a script.
[[nodiscard]] Bytes library_id(BytesView source);

// Serializes a library. Stored records and log entries use the same encoding.
[[nodiscard]] Bytes encode_library(const Library& library);
[[nodiscard]] std::optional<Library> decode_library(BytesView encoded);

// Ignores the case of `name`.
[[nodiscard]] std::optional<StoredFunction> find_function(const Keyspace& keyspace, BytesView name);
[[nodiscard]] std::optional<Library> find_library(const Keyspace& keyspace, BytesView name);
void visit_libraries(const Keyspace& keyspace, absl::FunctionRef<void(const Library&)> visitor);

// Stores the libraries atomically. Errors: kInvalidArgument or kLimitExceeded, with the error reply
// as its context.
[[nodiscard]] Status store_libraries(Keyspace& keyspace, const Libraries& added, LoadPolicy policy);
// Returns false if there is no such library.
bool erase_library(Keyspace& keyspace, BytesView name);
void erase_libraries(Keyspace& keyspace);

}  // namespace kvcluster::kv
