// Counts the work inside one instruction of Lua, and inside its compiler.
//
// Lua's hook tells how many instructions ran, but one of them can take milliseconds: it walks a
// chain of colliding keys, compares long strings, or passes a million values on. Lua's source files
// do such work by calling each other, and the linker leads these calls through lua_meter.cpp
// (cmake/MeteredLua.cmake). So the library is the distribution's, unchanged.
//
// Thread-safety: each thread has its own meter.
#pragma once

#include "kv/script/work.hpp"

namespace kvcluster::kv {

// While it lives, what Lua does on this thread is spent from `work`; nullptr: from nothing.
class LuaMeter {
 public:
  explicit LuaMeter(ScriptWork* work);
  ~LuaMeter();
  LuaMeter(const LuaMeter&) = delete;
  LuaMeter& operator=(const LuaMeter&) = delete;

 private:
  ScriptWork* before_;
};

}  // namespace kvcluster::kv
