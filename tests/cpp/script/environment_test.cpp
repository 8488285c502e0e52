#include "script/environment.hpp"

#include <gtest/gtest.h>

#include <set>

#include "script/context.hpp"

namespace kvcluster::script {
namespace {

// Adds the key types of the table on top of the stack, and of all tables that it reaches.
void collect_key_types(lua_State* lua, std::set<const void*>& visited, std::set<int>& types) {
  if (!lua_istable(lua, -1) || !visited.insert(lua_topointer(lua, -1)).second) return;
  luaL_checkstack(lua, 3, "the tables are nested too deeply");
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    types.insert(lua_type(lua, -2));
    collect_key_types(lua, visited, types);
  }
  if (lua_getmetatable(lua, -1) == 0) return;
  collect_key_types(lua, visited, types);
  lua_pop(lua, 1);
}

// Other keys are hashed by address. The garbage collector's steps, and with them the trace of a
// simulation, would differ between processes.
TEST(Environment, KeysAreStringsOrNumbers) {
  ScriptContext context;
  kv::Meter meter;
  std::set<int> types;
  ASSERT_TRUE(context.run(meter, [&](lua_State* lua) {
    open_environment(lua);
    std::set<const void*> visited;
    for (const int root : {LUA_REGISTRYINDEX, LUA_GLOBALSINDEX}) {
      lua_pushvalue(lua, root);
      collect_key_types(lua, visited, types);
    }
  }));
  types.erase(LUA_TNUMBER);
  EXPECT_EQ(types, std::set{LUA_TSTRING});
}

}  // namespace
}  // namespace kvcluster::script
