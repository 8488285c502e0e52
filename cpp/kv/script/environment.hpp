// The global variables that a script starts with.
//
// Every run begins with a copy of the interpreter's memory, so that memory should be small. From
// kFunctionsLevel on, it only holds the packages that the text of the script can reach.
//
// Debian's Lua has no read-only tables. Scripts get views instead: empty tables that look things up
// in the real one. Views only make scripts fail as they do in Redis. Safety does not depend on
// them, because no change outlasts a run.
#pragma once

#include <cstdint>
#include <lua5.1/lua.hpp>

#include "base/bytes.hpp"

namespace kvcluster::kv {

// One bit for each optional package.
using Packages = std::uint8_t;
// May include more than the code uses, but never less.
[[nodiscard]] Packages packages_for(BytesView code);

// In a new interpreter. Below kFunctionsLevel there are always all packages.
void open_environment(lua_State* lua, Packages packages);

// Replaces the table on top of the stack by a view of it.
void make_view(lua_State* lua);
// Replaces a view by its table, and leaves other values alone. Requires: a positive index.
void look_through_view(lua_State* lua, int index);
// From now on, reading a field that the table on top of the stack lacks is an error.
void refuse_missing_fields(lua_State* lua);
// Exchanges the table on top of the stack with the one in which scripts find their globals.
void exchange_globals(lua_State* lua);

}  // namespace kvcluster::kv
