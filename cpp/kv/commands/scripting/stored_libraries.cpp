// Records in Space::kLibrary, keyed by library name:
//   bytes name | bytes source | function...
//   function: bytes name | u8 flags | u8 has_description | [bytes description]
// Records in Space::kFunction, keyed by lower-case function name:
//   bytes name | bytes library | bytes library_id | u8 flags
#include "kv/commands/scripting/stored_libraries.hpp"

#include <fmt/format.h>

#include <set>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/commands/command.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/commands/scripting/sha1.hpp"
#include "kv/commands/scripting/stored_scripts.hpp"

namespace kvcluster::kv {
namespace {

Library decode_library_record(BytesView record, Meter& meter) {
  meter.tick_bytes(record.size());
  auto library = decode_library(record);
  KV_CHECK(library, "stored library is corrupt");
  return *std::move(library);
}

Status check_conflicts(const Keyspace& keyspace, const Libraries& added, LoadPolicy policy) {
  std::set<Bytes> seen;
  for (const auto& [name, library] : added) {
    if (policy == LoadPolicy::kAppend && find_library(keyspace, name)) {
      return invalid_argument(fmt::format("ERR Library {} already exists", name));
    }
    for (const LibraryFunction& function : library.functions) {
      const auto existing = find_function(keyspace, function.name);
      const bool conflicts =
          existing && policy != LoadPolicy::kFlush && !added.contains(existing->library);
      if (conflicts || !seen.insert(lower_case(function.name)).second) {
        return invalid_argument(fmt::format("ERR Function {} already exists", function.name));
      }
    }
  }
  return {};
}

void write_library(Keyspace& keyspace, const Library& library) {
  keyspace.named().put(Space::kLibrary, library.name, encode_library(library));
  const Bytes id = library_id(library.source);
  for (const LibraryFunction& function : library.functions) {
    Bytes record;
    Encoder out(record);
    out.bytes(function.name);
    out.bytes(library.name);
    out.bytes(id);
    out.u8(function.flags.bits);
    keyspace.named().put(Space::kFunction, lower_case(function.name), record);
  }
}

}  // namespace

Bytes library_id(BytesView source) { return '#' + sha1_hex(source); }

Bytes encode_library(const Library& library) {
  Bytes encoded;
  Encoder out(encoded);
  out.bytes(library.name);
  out.bytes(library.source);
  for (const LibraryFunction& function : library.functions) {
    out.bytes(function.name);
    out.u8(function.flags.bits);
    out.boolean(function.description.has_value());
    if (function.description) out.bytes(*function.description);
  }
  return encoded;
}

std::optional<Library> decode_library(BytesView encoded) {
  Decoder in(encoded);
  Library library{.name = Bytes(in.bytes()), .source = Bytes(in.bytes())};
  while (in.ok() && in.remaining() > 0) {
    LibraryFunction& function = library.functions.emplace_back();
    function.name = in.bytes();
    function.flags.bits = in.u8();
    if (in.boolean()) function.description = in.bytes();
  }
  if (!in.finished()) return std::nullopt;
  return library;
}

std::optional<StoredFunction> find_function(const Keyspace& keyspace, BytesView name) {
  const auto record = keyspace.named().get(Space::kFunction, lower_case(name));
  if (!record) return std::nullopt;
  Decoder in(*record);
  return StoredFunction{.name = Bytes(in.bytes()),
                        .library = Bytes(in.bytes()),
                        .library_id = Bytes(in.bytes()),
                        .flags = {in.u8()}};
}

std::optional<Library> find_library(const Keyspace& keyspace, BytesView name) {
  const auto record = keyspace.named().get(Space::kLibrary, name);
  if (!record) return std::nullopt;
  return decode_library_record(*record, keyspace.meter());
}

void visit_libraries(const Keyspace& keyspace, absl::FunctionRef<void(const Library&)> visitor) {
  keyspace.named().scan(Space::kLibrary, [&](BytesView, BytesView record) {
    visitor(decode_library_record(record, keyspace.meter()));
  });
}

Status store_libraries(Keyspace& keyspace, const Libraries& added, LoadPolicy policy) {
  KV_TRY(check_conflicts(keyspace, added, policy));
  std::uint64_t bytes = 0;
  for (const auto& [name, library] : added) {
    bytes += library.source.size();
    // Each function has a record that names its library.
    for (const LibraryFunction& function : library.functions)
      bytes += name.size() + function.name.size();
  }
  KV_TRY(evict_scripts_to_fit(keyspace, bytes));
  if (policy == LoadPolicy::kFlush) erase_libraries(keyspace);
  // Two passes, because a function may move from one library to another.
  for (const auto& [name, library] : added) erase_library(keyspace, name);
  for (const auto& [name, library] : added) write_library(keyspace, library);
  return {};
}

bool erase_library(Keyspace& keyspace, BytesView name) {
  const auto library = find_library(keyspace, name);
  if (!library) return false;
  keyspace.named().erase(Space::kLibrary, name);
  for (const LibraryFunction& function : library->functions) {
    keyspace.named().erase(Space::kFunction, lower_case(function.name));
  }
  return true;
}

void erase_libraries(Keyspace& keyspace) {
  std::vector<Bytes> names;
  visit_libraries(keyspace, [&](const Library& library) { names.push_back(library.name); });
  for (const Bytes& name : names) erase_library(keyspace, name);
}

}  // namespace kvcluster::kv
