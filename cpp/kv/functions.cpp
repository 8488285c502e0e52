// Each library is a record of the keyspace's own, under '#' and its name:
//   varint steps | bytes text | functions to the end
//   function: bytes name | u8 flags | u8 whether it has a description | bytes description, if so
#include "kv/functions.hpp"

#include <fmt/format.h>

#include <set>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/command.hpp"
#include "kv/parse_command.hpp"
#include "kv/script/work.hpp"

namespace kvcluster::kv {
namespace {

constexpr char kLibraryPrefix = '#';

Bytes encode_library(const Library& library) {
  Bytes record;
  Encoder out(record);
  out.varint(library.steps);
  out.bytes(library.text);
  for (const LibraryFunction& function : library.functions) {
    out.bytes(function.name);
    out.u8(function.flags);
    out.boolean(function.description.has_value());
    if (function.description) out.bytes(*function.description);
  }
  return record;
}

Library decode_library(BytesView name, BytesView record) {
  Decoder in(record);
  Library library{.name = Bytes(name), .steps = in.varint()};
  library.text = in.bytes();
  while (in.remaining() > 0) {
    LibraryFunction& function = library.functions.emplace_back();
    function.name = in.bytes();
    function.flags = in.u8();
    if (in.boolean()) function.description = in.bytes();
  }
  KV_CHECK(in.finished(), "a stored library is damaged");
  return library;
}

}  // namespace

const Program* Functions::find(BytesView name) const {
  const auto found = functions_.find(lower_case(name));
  return found == functions_.end() ? nullptr : &found->second;
}

Status Functions::check_names(const Libraries& added, LoadPolicy policy) const {
  const auto stays = [&](const Program* old) {
    return old != nullptr && policy != LoadPolicy::kFlush && !added.contains(old->library->name);
  };
  std::set<Bytes> seen;
  for (const auto& [name, library] : added) {
    if (policy == LoadPolicy::kAppend && libraries_.contains(name)) {
      return invalid_argument(fmt::format("ERR Library {} already exists", name));
    }
    for (const LibraryFunction& function : library.functions) {
      if (stays(find(function.name)) || !seen.insert(lower_case(function.name)).second) {
        return invalid_argument(fmt::format("ERR Function {} already exists", function.name));
      }
    }
  }
  return {};
}

Status Functions::check_size(const Libraries& added, LoadPolicy policy) const {
  const bool flushes = policy == LoadPolicy::kFlush;
  std::uint64_t steps = flushes ? 0 : steps_;
  for (const auto& [name, library] : added) {
    steps += library.steps;
    const auto replaced = libraries_.find(name);
    if (!flushes && replaced != libraries_.end()) steps -= replaced->second.steps;
  }
  if (steps < ScriptWork::kMostSteps) return {};
  return limit_exceeded(
      "ERR all libraries together would take too long to load: see FUNCTION DELETE");
}

Status Functions::add(Libraries added, LoadPolicy policy) {
  KV_TRY(check_names(added, policy));
  KV_TRY(check_size(added, policy));
  if (policy == LoadPolicy::kFlush) flush();
  // All of them first: a function may move from one library to another.
  for (const auto& [name, library] : added) remove(name);
  for (auto& [name, library] : added) {
    keyspace_.write_own_record(kLibraryPrefix + name, encode_library(library));
    index(std::move(library));
  }
  return {};
}

void Functions::index(Library library) {
  Library& kept = libraries_[library.name];
  kept = std::move(library);
  steps_ += kept.steps;
  for (std::size_t i = 0; i < kept.functions.size(); ++i) {
    const BytesView name = kept.functions[i].name;
    functions_[lower_case(name)] = {.name = name, .library = &kept, .function = i};
  }
}

bool Functions::remove(BytesView library) {
  const auto found = libraries_.find(library);
  if (found == libraries_.end()) return false;
  keyspace_.erase_own_record(kLibraryPrefix + found->first);
  for (const auto& function : found->second.functions) functions_.erase(lower_case(function.name));
  steps_ -= found->second.steps;
  libraries_.erase(found);
  return true;
}

void Functions::flush() {
  while (!libraries_.empty()) remove(libraries_.begin()->first);
}

void Functions::restore() {
  functions_.clear();
  libraries_.clear();
  steps_ = 0;
  keyspace_.scan_own_records([this](BytesView name, BytesView record) {
    if (name.starts_with(kLibraryPrefix)) index(decode_library(name.substr(1), record));
  });
}

}  // namespace kvcluster::kv
