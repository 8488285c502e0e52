// A Lua state whose memory and time are charged to the Meter of the current request.
//
// Exceeding a limit aborts the sandbox permanently: every later allocation, instruction and host
// call raises Lua's memory error. That error bypasses xpcall handlers. If a script catches it, the
// next instruction raises it again. run() then rethrows the original exception.
//
// Lua is linked in its C++ build, so its errors unwind the stack and run destructors. Other
// exceptions must not pass through Lua, which would swallow them: see guard().
//
// Thread-safety: not thread-safe.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <exception>
#include <lua5.1/lua.hpp>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/meter.hpp"

namespace kvcluster::script {

class Sandbox {
 public:
  Sandbox() = default;
  ~Sandbox() { close(); }
  Sandbox(const Sandbox&) = delete;
  Sandbox& operator=(const Sandbox&) = delete;

  [[nodiscard]] static Sandbox& of(lua_State* lua) {
    void* sandbox = nullptr;
    lua_getallocf(lua, &sandbox);
    return *static_cast<Sandbox*>(sandbox);
  }

  // Calls `body` in protected mode. Errors: kInvalidArgument, with the string that it raised.
  // Throws LimitExceeded or CorruptRecord, after which the sandbox can only be destroyed.
  using Body = absl::FunctionRef<void(lua_State*)>;
  [[nodiscard]] Status run(kv::Meter& meter, Body body);

  [[nodiscard]] std::size_t heap_bytes() const { return heap_bytes_; }

  // Records that this run has hit a limit whose error the script can catch. If the script then
  // fails, its error is attributed to that limit.
  void record_limit(LimitKind limit) { limit_hit_ = limit; }
  [[nodiscard]] LimitKind limit_hit() const { return limit_hit_; }

  // --- only inside run(); failures are raised as Lua errors ---

  // Calls `work`, which must not use Lua. An exception aborts the sandbox.
  void guard(const auto& work) {
    if (abort_ != nullptr || !run_catching(work)) raise_abort();
  }
  void tick(std::size_t bytes = 0) {
    guard([&] { meter_->tick_bytes(bytes); });
  }
  // Checks the time limit immediately. Use it for steps of unknown cost.
  void check_time();
  // Accounts for memory outside the Lua heap.
  void charge(std::size_t bytes) {
    collect_unless_available(bytes);
    guard([&] { meter_->charge(bytes); });
    tick(bytes);
  }
  [[nodiscard]] kv::Meter& meter() const { return *meter_; }

  void collect_garbage();
  void collect_unless_available(std::size_t bytes) {
    if (bytes > meter_->available()) collect_garbage();
  }

  // Pushes the compiled function, or pushes an error message and returns false.
  [[nodiscard]] bool compile(BytesView source, const char* name);
  // Must be called whenever another coroutine starts to run.
  void switch_to(lua_State* thread);
  // Raises `error` after about `count` more instructions of this run.
  void limit_instructions(std::int64_t count, const char* error);

 private:
  static void* allocate(void* self, void* block, std::size_t old_size, std::size_t new_size);
  static void on_instructions(lua_State* lua, lua_Debug* position);

  bool run_catching(const auto& work) {
    try {
      work();
      return true;
    } catch (...) {  // rethrown by run()
      if (abort_ == nullptr) abort_ = std::current_exception();
      set_hook();
      return false;
    }
  }
  [[noreturn]] void raise_abort();
  void* grow(void* block, std::size_t size, std::size_t added);
  void set_hook();
  [[nodiscard]] bool needs_collection() const;
  void open();
  void close();

  lua_State* main_ = nullptr;
  lua_State* running_ = nullptr;   // the main thread or a coroutine
  lua_State* previous_ = nullptr;  // running_ before the last switch
  kv::Meter* meter_ = nullptr;     // only during run()
  std::exception_ptr abort_;
  LimitKind limit_hit_ = LimitKind::kNone;
  std::size_t heap_bytes_ = 0;
  std::size_t live_bytes_ = 0;     // the smallest heap since the last full collection
  std::size_t largest_block_ = 0;  // upper bound on the size of any one allocation
  std::int64_t instructions_left_ = 0;
  const char* instructions_error_ = nullptr;
};

}  // namespace kvcluster::script
