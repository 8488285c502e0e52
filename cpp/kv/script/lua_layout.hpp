// As much of Lua's private structures as lua_meter.cpp and constant_objects.cpp read; nothing is
// written. They are those of Lua 5.1.5, the last release of its series.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <lua5.1/lua.hpp>
#include <span>
#include <string_view>

#include "base/bytes.hpp"

namespace kvcluster::kv::lua_layout {

static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5" && sizeof(void*) == 8);

struct String {
  const String* next;  // in its bucket of the table of all strings
  std::uint8_t type, marked, reserved;
  std::uint32_t hash;
  std::size_t length;

  [[nodiscard]] BytesView text() const { return {reinterpret_cast<const char*>(this + 1), length}; }
};

struct Value {
  std::uint64_t bits;  // a double, an address, or a boolean in the lower half
  int type;

  [[nodiscard]] static Value of(double number) {
    return {std::bit_cast<std::uint64_t>(number), LUA_TNUMBER};
  }
  [[nodiscard]] static Value of(const String* string) {
    return {std::bit_cast<std::uint64_t>(string), LUA_TSTRING};
  }
  [[nodiscard]] bool is_nil() const { return type == LUA_TNIL; }
  [[nodiscard]] double number() const { return std::bit_cast<double>(bits); }
};

struct Node {
  Value value;
  Value key;
  const Node* next;  // with a key that belongs in the same place
};

struct Table {
  const void* next;
  std::uint8_t type, marked, flags, log_of_nodes;
  const Table* metatable;
  const Value* array;
  const Node* node;
  const Node* last_free;
  const void* gray;
  int array_size;

  [[nodiscard]] std::span<const Node> nodes() const {
    return {node, std::size_t{1} << log_of_nodes};
  }
  [[nodiscard]] std::size_t slots() const { return static_cast<std::size_t>(array_size); }
};

// What all but strings begin with.
struct Object {
  const Object* next;  // among all of an interpreter
  std::uint8_t type;
};

// Of a function in C, before its upvalues.
struct Closure {
  const Object* next;
  std::uint8_t type, marked, is_in_c, upvalues;
  const void* gray;
  const Table* environment;
  lua_CFunction function;
};

// The table of all strings.
struct Strings {
  const String* const* buckets;
  std::uint32_t count;
  std::uint32_t size;  // a power of two
};

// What all threads of an interpreter share.
struct Shared {
  Strings strings;
  const void* allocator[2];
  std::uint8_t white, collector_state;
  int swept_buckets;
  const Object* objects;

  [[nodiscard]] bool is_collecting() const { return collector_state != 0; }
};

struct Thread {
  const void* next;
  std::uint8_t type, marked, status;
  const Value* top;
  const Value* base;
  const Shared* shared;
  const void* stacks[6];
  int sizes[2];
  std::uint16_t nested_calls;  // in C; the compiler counts its recursion here, too
};

// One that is being compiled.
struct Function {
  const void* code[2];
  const Function* enclosing;
  const void* parser[3];
  int jumps[3];
  int slots;  // of its stack frame that are in use
  int counts[2];
  std::int16_t declared_locals;
  std::uint8_t locals;  // in scope
};

struct Lexer {
  int place[3];
  std::uint64_t tokens[4];
  const Function* function;
  const Thread* thread;
};

}  // namespace kvcluster::kv::lua_layout
