#include "kv/script/constant_objects.hpp"

#include <span>

#include "kv/script/lua_layout.hpp"

namespace kvcluster::kv {
namespace {

const lua_layout::Shared& shared_of(const lua_State* lua) {
  return *reinterpret_cast<const lua_layout::Thread*>(lua)->shared;
}

}  // namespace

std::vector<BytesView> constant_objects(const lua_State* lua) {
  const lua_layout::Shared& shared = shared_of(lua);
  std::vector<BytesView> objects;
  if (shared.is_collecting()) return objects;
  const auto add = [&objects](const auto* object, std::size_t bytes_behind) {
    objects.emplace_back(reinterpret_cast<const char*>(object), sizeof(*object) + bytes_behind);
  };
  for (const lua_layout::String* at : std::span(shared.strings.buckets, shared.strings.size)) {
    for (; at != nullptr; at = at->next) add(at, at->length + 1);
  }
  for (const lua_layout::Object* at = shared.objects; at != nullptr; at = at->next) {
    if (at->type != LUA_TFUNCTION) continue;
    const auto* const closure = reinterpret_cast<const lua_layout::Closure*>(at);
    if (closure->is_in_c != 0 && closure->upvalues == 0) add(closure, 0);
  }
  return objects;
}

std::size_t string_buckets(const lua_State* lua) { return shared_of(lua).strings.size; }

}  // namespace kvcluster::kv
