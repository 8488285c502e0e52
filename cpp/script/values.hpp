// Converts between Lua values and replies, following Redis's rules.
#pragma once

#include <lua5.1/lua.hpp>

#include "kv/reply.hpp"

namespace kvcluster::script {

// Converts the value at `index` to a reply. A table with an err, ok, double, map or set field
// becomes that type, and one with a big_number or verbatim_string field becomes a bulk string. Any
// other table becomes an array that ends at the first nil. Excessive nesting produces an error
// reply.
[[nodiscard]] kv::Reply reply_at(lua_State* lua, int index);

// Pushes a reply as a Lua value. Types that Lua lacks become single-field tables. Nil becomes false
// unless the script has selected RESP3.
void push_reply(lua_State* lua, const kv::Reply& reply);

// Pushes a field of the table at the positive `index` if it has this type, else returns false.
[[nodiscard]] bool push_field(lua_State* lua, int index, const char* name, int type);

// Returns the part of an error's text that Redis keeps: no zero byte, and no final line breaks.
[[nodiscard]] BytesView error_line(BytesView text);

// Raises {err = error} unless the condition holds.
void require(lua_State* lua, bool condition, BytesView error);

// Pushes a single-field table, such as {err = text}.
void push_tagged(lua_State* lua, const char* field, BytesView text);

}  // namespace kvcluster::script
