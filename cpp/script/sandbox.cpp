#include "script/sandbox.hpp"

#include <algorithm>
#include <clocale>
#include <cstdlib>
#include <utility>

#include "kv/commands/scripting/library.hpp"

namespace kvcluster::script {
namespace {

// Switches to the C locale for a scope. Lua's number conversion and string comparison depend on the
// locale, which an embedding process may have changed.
class CLocale {
 public:
  CLocale() : previous_(uselocale(c_locale())) {}
  ~CLocale() { uselocale(previous_); }
  CLocale(const CLocale&) = delete;
  CLocale& operator=(const CLocale&) = delete;

 private:
  static locale_t c_locale() {
    static const locale_t kLocale = newlocale(LC_ALL_MASK, "C", nullptr);
    return kLocale;
  }
  locale_t previous_;
};

constexpr std::size_t with_malloc_overhead(std::size_t size) { return size == 0 ? 0 : size + 16; }

}  // namespace

Status Sandbox::run(kv::Meter& meter, Body body) {
  const auto call_body = [](lua_State* lua) {
    constexpr std::size_t kMaxIdleGarbageBytes = 1U << 20U;
    (*static_cast<Body*>(lua_touserdata(lua, 1)))(lua);
    lua_settop(lua, 0);
    Sandbox& self = of(lua);
    if (self.heap_bytes_ > 2 * self.live_bytes_ + kMaxIdleGarbageBytes) self.collect_garbage();
    return 0;
  };
  const CLocale locale;
  meter.charge(heap_bytes_);
  meter_ = &meter;
  limit_hit_ = LimitKind::kNone;
  largest_block_ = std::min(largest_block_, heap_bytes_);
  limit_instructions(INT64_MAX, "");
  if (main_ == nullptr) open();
  switch_to(main_);
  Status status;
  if (abort_ == nullptr && lua_cpcall(main_, call_body, &body) != 0) {
    const bool has_text = lua_type(main_, -1) == LUA_TSTRING;
    status = fail(ErrorCode::kInvalidArgument, has_text ? lua_tostring(main_, -1) : "unknown error",
                  limit_hit_);
    lua_pop(main_, 1);
  }
  if (abort_ != nullptr) close();  // while the meter can still report progress
  std::exchange(meter_, nullptr)->release(heap_bytes_);
  if (abort_ != nullptr) std::rethrow_exception(abort_);
  return status;
}

void Sandbox::open() {
  main_ = lua_newstate(allocate, this);
  if (main_ == nullptr) return;
  // Lua panics if it cannot allocate for a coroutine that is about to be resumed.
  lua_atpanic(main_, [](lua_State* lua) -> int {
    Sandbox& self = of(lua);
    self.running_ = self.previous_;
    self.raise_abort();
  });
}

void Sandbox::close() {
  running_ = nullptr;
  if (main_ != nullptr) lua_close(std::exchange(main_, nullptr));
}

void Sandbox::raise_abort() {
  lua_gc(running_, LUA_GCSTOP, 0);
  // This allocation is made to fail. Lua's API has no other way to raise a memory error.
  lua_newuserdata(running_, 1);
  std::abort();
}

// --- memory ---

void* Sandbox::allocate(void* self, void* block, std::size_t old_size, std::size_t new_size) {
  Sandbox& sandbox = *static_cast<Sandbox*>(self);
  const std::size_t before = with_malloc_overhead(old_size);
  const std::size_t after = with_malloc_overhead(new_size);
  if (after > before) return sandbox.grow(block, new_size, after - before);
  sandbox.heap_bytes_ -= before - after;
  sandbox.live_bytes_ = std::min(sandbox.live_bytes_, sandbox.heap_bytes_);
  if (kv::Meter* const meter = sandbox.meter_) {
    meter->release(before - after);
    sandbox.run_catching([&] { meter->tick(); });
  }
  if (new_size == 0) {
    std::free(block);
    return nullptr;
  }
  void* const shrunk = std::realloc(block, new_size);
  return shrunk != nullptr ? shrunk : block;  // Lua assumes that shrinking never fails
}

void* Sandbox::grow(void* block, std::size_t size, std::size_t added) {
  void* grown = nullptr;
  const auto reallocate = [&] {
    meter_->charge(added);
    meter_->tick_bytes(size);
    grown = std::realloc(block, size);
    if (grown != nullptr) return;
    throw kv::LimitExceeded(
        LimitKind::kRequestMemory,
        "the node ran out of memory. Nothing was changed. Lower max-request-memory-bytes.");
  };
  if (abort_ != nullptr || !run_catching(reallocate)) return nullptr;
  heap_bytes_ += added;
  if (size > largest_block_ || needs_collection()) {
    largest_block_ = std::max(largest_block_, size);
    set_hook();
  }
  return grown;
}

// Lua 5.1 cannot collect inside a failing allocation, so garbage is collected ahead of the limit:
// whenever half of the headroom has been used. The minimum avoids thrashing close to the limit.
bool Sandbox::needs_collection() const {
  return heap_bytes_ - live_bytes_ > std::max(meter_->available(), heap_bytes_ / 16);
}

// Works in steps, so that progress is reported. The cycle in progress may miss recent garbage.
void Sandbox::collect_garbage() {
  for (int cycles = 0; cycles < 2; cycles += lua_gc(running_, LUA_GCSTEP, 0)) tick();
  live_bytes_ = heap_bytes_;
}

// --- time ---

void Sandbox::check_time() {
  constexpr std::size_t kTicks = 16;  // about one interval of the hook
  guard([&] {
    meter_->tick(kTicks);  // the tick count determines when the node yields
    meter_->check_time();
  });
}

// One instruction can scan a whole string or table, so large ones shorten the hook's interval.
void Sandbox::set_hook() {
  constexpr std::size_t kMaxInterval = 256;
  constexpr std::size_t kMaxBytesPerInterval = 128U << 20U;
  if (running_ == nullptr) return;
  const bool is_urgent = abort_ != nullptr || needs_collection();
  const std::size_t interval = is_urgent ? 1 : kMaxBytesPerInterval / (largest_block_ + 1);
  const auto count = static_cast<int>(std::clamp<std::size_t>(interval, 1, kMaxInterval));
  if (count != lua_gethookcount(running_)) {
    lua_sethook(running_, on_instructions, LUA_MASKCOUNT, count);
  }
}

void Sandbox::on_instructions(lua_State* lua, lua_Debug* /*position*/) {
  Sandbox& self = of(lua);
  self.check_time();
  self.instructions_left_ -= lua_gethookcount(lua);
  if (self.instructions_left_ < 0) {
    self.record_limit(LimitKind::kLibraryLoad);
    lua_pushstring(lua, self.instructions_error_);
    lua_error(lua);
  }
  if (self.needs_collection()) self.collect_garbage();
  self.set_hook();
}

void Sandbox::switch_to(lua_State* thread) {
  previous_ = std::exchange(running_, thread);
  set_hook();
}

void Sandbox::limit_instructions(std::int64_t count, const char* error) {
  instructions_left_ = count;
  instructions_error_ = error;
}

// --- compiling ---

bool Sandbox::compile(BytesView source, const char* name) {
  // Lua does not verify bytecode.
  if (source.starts_with(LUA_SIGNATURE[0])) {
    lua_pushliteral(running_, "compiled code cannot be loaded");
    return false;
  }
  if (source.size() > kv::kMaxSourceBytes) {
    record_limit(LimitKind::kLuaSource);
    lua_pushfstring(running_, "source code is longer than %d bytes",
                    static_cast<int>(kv::kMaxSourceBytes));
    return false;
  }
  // Compilation can take quadratic time and calls no hook, so feed it small chunks and check the
  // time for each.
  const auto read = [](lua_State* lua, void* unread, std::size_t* size) {
    constexpr std::size_t kPieceBytes = 128;
    of(lua).check_time();
    BytesView& rest = *static_cast<BytesView*>(unread);
    *size = std::min(rest.size(), kPieceBytes);
    return std::exchange(rest, rest.substr(*size)).data();
  };
  // The parser does not protect the chunk's name from the collector (CVE-2025-49844).
  lua_gc(running_, LUA_GCSTOP, 0);
  const int status = lua_load(running_, read, &source, name);
  if (abort_ != nullptr) raise_abort();
  lua_gc(running_, LUA_GCRESTART, 0);
  // The parser has no code for this error. A message that quotes the source ends with a quote.
  if (status == LUA_ERRSYNTAX &&
      BytesView(lua_tostring(running_, -1)).ends_with("too many syntax levels")) {
    record_limit(LimitKind::kLuaStack);
  }
  return status == 0;
}

}  // namespace kvcluster::script
