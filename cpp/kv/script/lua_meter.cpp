#include "kv/script/lua_meter.hpp"

#include <algorithm>
#include <bit>
#include <climits>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "kv/script/context.hpp"
#include "kv/script/lua_layout.hpp"

// Begins the function that Lua calls in the place of `symbol`, and declares that as real_<name>.
#define KV_IN_PLACE_OF(symbol, Result, name, ...)               \
  Result real_##name(__VA_ARGS__) asm(symbol);                  \
  [[gnu::used]] Result name(__VA_ARGS__) asm("__wrap_" symbol); \
  Result name(__VA_ARGS__)

namespace kvcluster::kv::lua_layout {

[[noreturn]] void raise(Thread* thread, int status) asm("_Z10luaD_throwP9lua_Statei");

namespace {

// So many links of a chain or values on the stack, or slots of a table, are passed in a step.
constexpr std::uint64_t kLinksOfAStep = 4;
constexpr std::uint64_t kValuesOfAStep = 8;
// No chain in a table of so few nodes is worth counting.
constexpr std::size_t kFewNodes = 8;
constexpr std::size_t kComparedAtOnce = 2 * ScriptWork::kBytesOfAStep;

thread_local ScriptWork* metered = nullptr;
thread_local const Table* growing = nullptr;  // a key is being added to it

// What is used up ends the script within a hundred instructions.
void count(std::uint64_t steps) {
  if (metered != nullptr) static_cast<void>(metered->spend(steps));
}

void surcharge(std::uint64_t steps) {
  if (metered != nullptr) metered->surcharge(steps);
}

// Only where Lua may lack memory, too.
void count_or_stop(Thread* thread, std::uint64_t steps) {
  if (metered != nullptr && !metered->spend(steps)) raise(thread, LUA_ERRMEM);
}

bool has_ended() { return metered != nullptr && metered->has_ended(); }

// From 0; nullopt: no array of so many slots has this key.
std::optional<std::size_t> slot_of(const Value& key, std::size_t slots) {
  if (key.type != LUA_TNUMBER) return std::nullopt;
  const double number = key.number();
  if (!(number >= 1 && number <= static_cast<double>(slots))) return std::nullopt;
  const auto whole = static_cast<std::size_t>(number);
  return static_cast<double>(whole) == number ? std::optional(whole - 1) : std::nullopt;
}

// Where the chain of a key begins among so many nodes.
std::size_t home_of(const Value& key, std::size_t nodes) {
  const auto low = static_cast<std::uint32_t>(key.bits);
  const auto high = static_cast<std::uint32_t>(key.bits >> 32U);
  switch (key.type) {
    case LUA_TSTRING:
      return std::bit_cast<const String*>(key.bits)->hash & (nodes - 1);
    case LUA_TBOOLEAN:
      return low & (nodes - 1);
    case LUA_TNUMBER:
      return key.number() == 0 ? 0 : (low + high) % ((nodes - 1) | 1U);
    default:
      return low % ((nodes - 1) | 1U);
  }
}

std::uint64_t steps_to_find(const Table& table, const Value& key) {
  const auto nodes = table.nodes();
  const bool is_quick = nodes.size() <= kFewNodes || key.is_nil() || slot_of(key, table.slots());
  if (metered == nullptr || is_quick) return 0;
  std::uint64_t links = 0;
  for (const Node* at = &nodes[home_of(key, nodes.size())]; at != nullptr; at = at->next) ++links;
  metered->saw_chain(links);
  return links / kLinksOfAStep;
}

// A new key drives out another one that is at its home, whose chain is then walked, too.
template <typename Add>
Value* add_key(Thread* thread, const Table& table, const Value& key, const Add& add) {
  std::uint64_t steps = steps_to_find(table, key);
  if (metered != nullptr && table.nodes().size() > kFewNodes && !key.is_nil() &&
      !slot_of(key, table.slots())) {
    const Node& home = table.nodes()[home_of(key, table.nodes().size())];
    if (!home.value.is_nil()) steps += steps_to_find(table, home.key);
  }
  count_or_stop(thread, steps);
  struct Growing {
    ~Growing() { growing = nullptr; }
  } const until_it_is_added;
  growing = &table;
  return add();
}

// Keys that lay apart may all collide among another number of nodes.
std::uint64_t steps_to_rehash(const Table& table, std::size_t nodes) {
  std::uint64_t links = table.slots() + table.nodes().size() + nodes;
  if (nodes <= kFewNodes) return links / kLinksOfAStep;
  std::vector<std::uint32_t> chains;
  [&]() noexcept { chains.resize(nodes); }();  // as in append(): context.cpp
  for (const Node& node : table.nodes()) {
    if (node.value.is_nil() || slot_of(node.key, table.slots())) continue;
    links += chains[home_of(node.key, nodes)]++;
  }
  metered->saw_chain(std::ranges::max(chains));
  return links / kLinksOfAStep;
}

// The upper half of an address, and of a boolean, is another one on every node: it must not be held
// against a number.
bool is_same(const Value& stored, const Value& key) {
  constexpr int kCollectedKey = LUA_TTHREAD + 3;
  if (stored.type == kCollectedKey) return key.type >= LUA_TSTRING && stored.bits == key.bits;
  if (stored.type != key.type) return false;
  if (key.type == LUA_TNUMBER) return stored.number() == key.number();
  if (key.type == LUA_TBOOLEAN) return static_cast<std::uint32_t>(stored.bits ^ key.bits) == 0;
  return stored.bits == key.bits;
}

// How many slots and nodes a traversal has passed when it is at this key.
std::size_t passed_at(const Table& table, const Value& key) {
  if (key.is_nil()) return 0;
  if (const auto slot = slot_of(key, table.slots())) return *slot;
  const auto nodes = table.nodes();
  for (const Node* at = &nodes[home_of(key, nodes.size())]; at != nullptr; at = at->next) {
    if (is_same(at->key, key)) return table.slots() + static_cast<std::size_t>(at - nodes.data());
  }
  return 0;
}

std::uint64_t steps_to_compare(BytesView one, BytesView other) {
  std::size_t at = 0;
  while (at + kComparedAtOnce < one.size() &&
         one.substr(at, kComparedAtOnce) == other.substr(at, kComparedAtOnce)) {
    at += kComparedAtOnce;
  }
  return 1 + at / ScriptWork::kBytesOfAStep;
}

// The C library prints a number slowly. Whatever may be one counts as if it had been printed.
std::uint64_t steps_to_have_printed(BytesView text) {
  constexpr std::size_t kLongestNumber = 21;
  constexpr std::uint64_t kStepsOfADigit = 2;
  constexpr std::uint64_t kStepsOfAnExponent = 30;
  const bool may_be_number = !text.empty() && text.size() <= kLongestNumber &&
                             (text[0] == '-' || (text[0] >= '0' && text[0] <= '9'));
  if (!may_be_number) return 0;
  return kStepsOfADigit * text.size() + (text.contains('e') ? kStepsOfAnExponent : 0);
}

// A call clears its frame, two slots in the time that it takes to set a variable.
void look_at_frame(const Function& function) {
  constexpr int kSlotsOfAList = 50;  // any script may have one
  if (metered == nullptr || function.slots <= kSlotsOfAList) return;
  metered->saw_width(static_cast<std::size_t>(function.slots - kSlotsOfAList) / 2);
}

// No call begins once all is spent: a coroutine of few instructions would never be told.
template <typename Call>
int counted_call(Thread* thread, std::uint64_t steps, const Call& call) {
  if (metered == nullptr) return call();
  count_or_stop(thread, steps);
  const std::size_t depth = metered->depth();
  metered->saw_depth(thread->nested_calls);
  const int result = call();
  metered->returned_to(depth);
  return result;
}

// To find its place in the period takes long for a large angle.
double counted_angle(double angle) {
  constexpr double kLarge = 1e8;
  count(std::abs(angle) > kLarge ? 20 : 3);
  return angle;
}

std::uint64_t steps_to_pass(const Thread& thread, const Value* first) {
  return first < thread.top ? static_cast<std::uint64_t>(thread.top - first) / kLinksOfAStep : 0;
}

}  // namespace

// --- tables ---

KV_IN_PLACE_OF("_Z8luaH_getP5TablePK10lua_TValue", const Value*, get, Table* table,
               const Value* key) {
  count(steps_to_find(*table, *key));
  return real_get(table, key);
}

KV_IN_PLACE_OF("_Z11luaH_getnumP5Tablei", const Value*, get_number, Table* table, int key) {
  count(steps_to_find(*table, Value::of(key)));
  return real_get_number(table, key);
}

// Of metamethods: one instruction may follow a hundred of them.
KV_IN_PLACE_OF("_Z11luaH_getstrP5TableP7TString", const Value*, get_name, Table* table,
               const String* key) {
  count(1 + steps_to_find(*table, Value::of(key)));
  surcharge(1);
  return real_get_name(table, key);
}

KV_IN_PLACE_OF("_Z8luaH_setP9lua_StateP5TablePK10lua_TValue", Value*, set, Thread* thread,
               Table* table, const Value* key) {
  return add_key(thread, *table, *key, [&] { return real_set(thread, table, key); });
}

KV_IN_PLACE_OF("_Z11luaH_setnumP9lua_StateP5Tablei", Value*, set_number, Thread* thread,
               Table* table, int key) {
  return add_key(thread, *table, Value::of(key),
                 [&] { return real_set_number(thread, table, key); });
}

KV_IN_PLACE_OF("_Z11luaH_setstrP9lua_StateP5TableP7TString", Value*, set_name, Thread* thread,
               Table* table, const String* key) {
  return add_key(thread, *table, Value::of(key), [&] { return real_set_name(thread, table, key); });
}

// A table that grows takes its new nodes before it moves any key. No array has their size.
KV_IN_PLACE_OF("_Z13luaM_realloc_P9lua_StatePvmm", void*, reallocate, Thread* thread, void* block,
               std::size_t old_bytes, std::size_t bytes) {
  const bool is_for_nodes = block == nullptr && bytes > 0 && bytes % sizeof(Node) == 0;
  if (metered != nullptr && growing != nullptr && is_for_nodes) {
    count_or_stop(thread, steps_to_rehash(*growing, bytes / sizeof(Node)));
  }
  return real_reallocate(thread, block, old_bytes, bytes);
}

// For `{...}` and `{f()}`, whose values are then copied there.
KV_IN_PLACE_OF("_Z16luaH_resizearrayP9lua_StateP5Tablei", void, resize_array, Thread* thread,
               Table* table, int slots) {
  const auto values = static_cast<std::uint64_t>(std::max(slots, 0));
  count(values / 2);
  surcharge(2 * values);
  real_resize_array(thread, table, slots);
}

// It passes over all that was removed.
KV_IN_PLACE_OF("_Z9luaH_nextP9lua_StateP5TableP10lua_TValue", int, next, Thread* thread,
               Table* table, Value* key) {
  if (metered == nullptr) return real_next(thread, table, key);
  count(2 * steps_to_find(*table, *key));
  surcharge(7);
  const std::size_t from = passed_at(*table, *key);
  const int found = real_next(thread, table, key);
  if (found != 0) count(steps_to_find(*table, *key));
  const std::size_t to =
      found != 0 ? passed_at(*table, *key) : table->slots() + table->nodes().size();
  count((std::max(from, to) - from) / kValuesOfAStep);
  return found;
}

// Beyond a full array, Lua doubles an index until nothing is there and then halves the distance. If
// the index overflows, it counts from 1.
KV_IN_PLACE_OF("_Z9luaH_getnP5Table", int, length, Table* table) {
  if (has_ended()) return 0;
  const int found = real_length(table);
  if (metered == nullptr) return found;
  if (found < table->array_size) {  // by a binary search
    count(std::bit_width(table->slots()) / kLinksOfAStep);
    return found;
  }
  std::uint64_t lookups = 1;
  std::int64_t index = table->array_size + 1;
  for (; index <= INT_MAX && !real_get_number(table, static_cast<int>(index))->is_nil(); index *= 2)
    lookups += 3;
  if (index > INT_MAX) lookups += static_cast<std::uint64_t>(found);
  count(lookups * (1 + metered->longest_chain()) / kLinksOfAStep);
  return found;
}

// --- strings ---

// The hash of a long string leaves most of its bytes out.
KV_IN_PLACE_OF("_Z12luaS_newlstrP9lua_StatePKcm", const String*, intern, Thread* thread,
               const char* bytes, std::size_t size) {
  constexpr std::uint64_t kStepsOfAString = 4;
  const String* const made = real_intern(thread, bytes, size);
  if (metered == nullptr) return made;
  const Strings& all = thread->shared->strings;
  std::uint64_t links = 0;
  for (const String* at = all.buckets[made->hash & (all.size - 1)]; at != nullptr; at = at->next) {
    ++links;
    if (at != made && at->length == size) count(steps_to_compare(at->text(), made->text()));
  }
  const std::uint64_t printed = steps_to_have_printed(made->text());
  count(kStepsOfAString + links / kLinksOfAStep + printed);
  if (printed > 0) surcharge(20);
  return made;
}

// Where strings are joined.
KV_IN_PLACE_OF("_Z14luaZ_openspaceP9lua_StateP7Mbufferm", char*, open_space, Thread* thread,
               void* buffer, std::size_t bytes) {
  count_or_stop(thread, bytes / ScriptWork::kBytesOfAStep);
  return real_open_space(thread, buffer, bytes);
}

// For each piece of two strings up to a zero byte.
KV_IN_PLACE_OF("strcoll", int, compare, const char* one, const char* other) {
  if (has_ended()) return 1;
  std::size_t at = 0;
  while (strnlen(one + at, kComparedAtOnce) == kComparedAtOnce &&
         std::strncmp(one + at, other + at, kComparedAtOnce) == 0) {
    at += kComparedAtOnce;
  }
  count(1 + at / (ScriptWork::kBytesOfAStep / 2));
  return real_compare(one + at, other + at);
}

// The collector searches the `__mode` of each table that it meets. Other searches are short.
KV_IN_PLACE_OF("strchr", const char*, search, const char* text, int wanted) {
  constexpr std::size_t kShort = 4 * ScriptWork::kBytesOfAStep;
  const bool counts = metered != nullptr && metered->counting() >= ScriptWork::Counting::kSearches;
  if (!counts || strnlen(text, kShort) < kShort) return real_search(text, wanted);
  if (has_ended()) return nullptr;
  const char* const end = strchrnul(text, wanted);
  count(static_cast<std::uint64_t>(end - text) / kShort);
  return real_search(end, wanted);
}

KV_IN_PLACE_OF("_Z10luaO_str2dPKcPd", int, parse_number, const char* text, double* number) {
  constexpr std::size_t kDigitsOfAStep = 4;
  if (has_ended()) return 0;
  constexpr std::uint64_t kStepsOfAnExponent = 10;
  const BytesView all = text;
  const bool has_exponent = all.find_first_of("eEpP") != BytesView::npos;
  count(2 + all.size() / kDigitsOfAStep + (has_exponent ? kStepsOfAnExponent : 0));
  surcharge(5);
  return real_parse_number(text, number);
}

// To name a variable in an error, Lua goes through the code of the whole function. Each message
// begins with the name of the code.
KV_IN_PLACE_OF("_Z12luaO_chunkidPcPKcm", void, name_code, char* name, const char* source,
               std::size_t bytes) {
  constexpr std::size_t kCodeOfAStep = 8;
  if (metered != nullptr) count((metered->longest_code() + std::strlen(source)) / kCodeOfAStep);
  real_name_code(name, source, bytes);
}

// --- arithmetic ---

KV_IN_PLACE_OF("sin", double, sine, double angle) { return real_sine(counted_angle(angle)); }
KV_IN_PLACE_OF("cos", double, cosine, double angle) { return real_cosine(counted_angle(angle)); }
KV_IN_PLACE_OF("tan", double, tangent, double angle) { return real_tangent(counted_angle(angle)); }

KV_IN_PLACE_OF("pow", double, power, double base, double exponent) {
  count(2);
  return real_power(base, exponent);
}

// --- calls ---

KV_IN_PLACE_OF("_Z12luaD_precallP9lua_StateP10lua_TValuei", int, call, Thread* thread,
               Value* function, int results) {
  const std::uint64_t steps = steps_to_pass(*thread, function);
  surcharge(5 + steps);
  return counted_call(thread, steps, [&] { return real_call(thread, function, results); });
}

KV_IN_PLACE_OF("_Z12luaD_poscallP9lua_StateP10lua_TValue", int, return_from, Thread* thread,
               Value* first) {
  count(steps_to_pass(*thread, first));
  return real_return_from(thread, first);
}

// From C, or for a metamethod.
KV_IN_PLACE_OF("_Z9luaD_callP9lua_StateP10lua_TValuei", void, call_nested, Thread* thread,
               Value* function, int results) {
  surcharge(2);
  counted_call(thread, 1, [&] {
    real_call_nested(thread, function, results);
    return 0;
  });
}

// Of its last instructions nobody is told.
KV_IN_PLACE_OF("_Z14luaE_newthreadP9lua_State", Thread*, make_coroutine, Thread* thread) {
  if (metered != nullptr) count(metered->metered_steps_of(ScriptWork::kInstructionsAtATime));
  return real_make_coroutine(thread);
}

// Every error.
KV_IN_PLACE_OF("__cxa_throw", void, unwind, void* error, void* type, void (*destroy)(void*)) {
  if (metered != nullptr) count(metered->steps_of_unwinding());
  real_unwind(error, type, destroy);
}

// It walks back through so many calls.
KV_IN_PLACE_OF("lua_getstack", int, find_caller, lua_State* thread, int level, lua_Debug* found) {
  count(static_cast<std::uint64_t>(std::clamp(level, 0, LUAI_MAXCALLS)) / kLinksOfAStep);
  return real_find_caller(thread, level, found);
}

// It walks those that were captured above this one.
KV_IN_PLACE_OF("_Z14luaF_findupvalP9lua_StateP10lua_TValue", void*, capture, Thread* thread,
               Value* local) {
  count(steps_to_pass(*thread, local));
  return real_capture(thread, local);
}

// --- the collector: its work was counted with each allocation, but it writes to every object ---

KV_IN_PLACE_OF("_Z9luaC_stepP9lua_State", void, collect_some, lua_State* thread) {
  ScriptContext::of(thread).has_collected = true;
  real_collect_some(thread);
}

KV_IN_PLACE_OF("_Z11luaC_fullgcP9lua_State", void, collect_all, lua_State* thread) {
  ScriptContext::of(thread).has_collected = true;
  real_collect_all(thread);
}

// --- the compiler ---

// A name is looked for among all locals that are in scope, and in each function on the way among
// those that it has captured.
KV_IN_PLACE_OF("_Z9luaX_nextP8LexState", void, read_token, Lexer* lexer) {
  constexpr unsigned kCaptured = 12;
  std::uint64_t locals = 0;
  for (const Function* at = lexer->function; at != nullptr; at = at->enclosing)
    locals += kCaptured + at->locals;
  count(locals / kValuesOfAStep);
  if (metered != nullptr) metered->saw_depth(lexer->thread->nested_calls);
  look_at_frame(*lexer->function);
  real_read_token(lexer);
}

KV_IN_PLACE_OF("_Z16luaK_reserveregsP9FuncStatei", void, reserve, Function* function, int slots) {
  real_reserve(function, slots);
  look_at_frame(*function);
}

// For `local a, b, c = ...` or `= f()`.
KV_IN_PLACE_OF("_Z15luaK_setreturnsP9FuncStateP7expdesci", void, take_values, Function* function,
               void* expression, int values) {
  if (metered != nullptr && values > 0) metered->saw_width(static_cast<std::size_t>(values));
  real_take_values(function, expression, values);
}

// Only print and loadfile use these, and scripts have neither. With the real ones Lua's archive
// could not be linked into the Python module.
[[gnu::used, gnu::visibility("hidden")]] std::FILE* no_input asm("__wrap_stdin") = nullptr;
[[gnu::used, gnu::visibility("hidden")]] std::FILE* no_output asm("__wrap_stdout") = nullptr;
[[gnu::used, gnu::visibility("hidden")]] std::FILE* no_errors asm("__wrap_stderr") = nullptr;

}  // namespace kvcluster::kv::lua_layout

namespace kvcluster::kv {

LuaMeter::LuaMeter(ScriptWork* work) : before_(std::exchange(lua_layout::metered, work)) {}

LuaMeter::~LuaMeter() { lua_layout::metered = before_; }

}  // namespace kvcluster::kv
