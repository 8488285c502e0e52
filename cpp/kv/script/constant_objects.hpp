// The objects of a Lua interpreter that no script can write to: its strings, and the functions in C
// that have no upvalues. Only the collector does, and the table of all strings when it grows.
#pragma once

#include <cstddef>
#include <vector>

#include "base/bytes.hpp"

struct lua_State;

namespace kvcluster::kv {

// The memory of each, as it was allocated. None while a collection is under way: then Lua marks
// what it uses.
[[nodiscard]] std::vector<BytesView> constant_objects(const lua_State* lua);
// The size of the table of all strings.
[[nodiscard]] std::size_t string_buckets(const lua_State* lua);

}  // namespace kvcluster::kv
