#include "kv/script/interpreter.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <clocale>
#include <new>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "kv/script/constant_objects.hpp"
#include "kv/script/context.hpp"
#include "kv/script/environment.hpp"
#include "kv/script/lua_meter.hpp"
#include "kv/script/values.hpp"

namespace kvcluster::kv {

// The whole state of an interpreter.
struct ScriptImage {
  Bytes memory;  // Arena::content()
  void* joined;  // ScriptContext::joined
  ScriptWork work;
  // All that a run changes, unless it collects garbage or makes more buckets for strings.
  std::vector<Arena::Piece> changing;
  std::size_t string_buckets;
};

namespace {

constexpr int kHookInterval = ScriptWork::kInstructionsAtATime;
// Beyond, the prepared interpreters of older scripts are thrown away.
constexpr std::size_t kMostLoadedBytes = std::size_t{16} << 20U;
// Of an image, for what no run changes: nobody counts that search.
constexpr std::size_t kMostSearchedBytes = std::size_t{64} << 10U;
// To compile takes some twenty nanoseconds a byte.
constexpr std::uint64_t kStepsOfAByte = 2;
// Of memory: to fill it, and to collect it later.
constexpr std::uint64_t kStepsOfABlock = 6;
// Of the image of a library. The first is low to bound the memory that all of them take.
constexpr std::size_t kBytesSavedInAStep = 8;
constexpr std::size_t kBytesRestoredInAStep = 128;

// Numbers are written and read, and strings compared, as the C locale has it, whatever the process
// has set.
class CLocale {
 public:
  CLocale() : before_(uselocale(c_locale())) {}
  ~CLocale() { uselocale(before_); }
  CLocale(const CLocale&) = delete;
  CLocale& operator=(const CLocale&) = delete;

 private:
  static locale_t c_locale() {
    static const locale_t kLocale = newlocale(LC_ALL_MASK, "C", nullptr);
    return kLocale;
  }
  locale_t before_;
};

// What holds while an interpreter works.
struct Running {
  explicit Running(ScriptContext& context)
      : meter(context.is_metered() ? &context.work : nullptr) {}
  CLocale locale;
  LuaMeter meter;
};

void* allocate(void* user, void* block, std::size_t old_bytes, std::size_t bytes) {
  auto& context = *static_cast<ScriptContext*>(user);
  void* const fresh = context.arena.reallocate(block, old_bytes, bytes);
  // What is used up is told by the next instructions: nothing can be raised here.
  static_cast<void>(context.work.spend(bytes / (2 * ScriptWork::kBytesOfAStep)));
  if (bytes > 0) context.work.surcharge(kStepsOfABlock);
  if (bytes > 0 && fresh == nullptr) context.work.end();
  if (!context.makes_string) context.work.saw_block(bytes);
  const bool is_joined = block != nullptr && block == context.joined;
  if (bytes > 0 && (is_joined || bytes == context.watch_for)) {
    context.joined = fresh;
    context.work.saw_joined(bytes);
  }
  return fresh;
}

void count_instructions(lua_State* lua, lua_Debug* /*where*/) {
  ScriptContext& context = ScriptContext::of(lua);
  const auto steps = context.is_metered() ? context.work.metered_steps_of(kHookInterval)
                                          : context.work.steps_of(kHookInterval);
  if (context.work.spend(steps)) return;
  lua_sethook(lua, count_instructions, LUA_MASKCOUNT, 1);  // whoever caught it gets it again
  stop_script(lua);
}

// Lua would end the process: a coroutine that does not run has found no memory for its stack. The
// script has ended by that, and its nearest protected call catches whatever is thrown.
int leave_script(lua_State* /*lua*/) { throw std::bad_alloc(); }

int open_all(lua_State* lua) {
  lua_sethook(lua, count_instructions, LUA_MASKCOUNT, kHookInterval);
  open_environment(lua, *static_cast<const Packages*>(lua_touserdata(lua, 1)));
  return 0;
}

// Otherwise the collector would start early in every run, because images are small.
void postpone_collection(lua_State* lua) {
  constexpr int kUsualPause = 200;  // percent of the memory in use
  constexpr int kFreeKilobytes = 256;
  const int pause = kUsualPause + 100 * kFreeKilobytes / (1 + lua_gc(lua, LUA_GCCOUNT, 0));
  lua_gc(lua, LUA_GCSETPAUSE, pause);
  lua_gc(lua, LUA_GCCOLLECT, 0);
  lua_gc(lua, LUA_GCSETPAUSE, kUsualPause);
}

void push_list(lua_State* lua, std::span<const BytesView> strings) {
  lua_createtable(lua, static_cast<int>(strings.size()), 0);
  for (std::size_t i = 0; i < strings.size(); ++i) {
    push_string(lua, strings[i]);
    lua_rawseti(lua, -2, static_cast<int>(i + 1));
  }
}

void set_lists(lua_State* lua, const ScriptCall& call) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  look_through_view(lua, lua_gettop(lua));
  lua_pushliteral(lua, "KEYS");
  push_list(lua, call.keys);
  lua_rawset(lua, -3);
  lua_pushliteral(lua, "ARGV");
  push_list(lua, call.arguments);
  lua_rawset(lua, -3);
  lua_pop(lua, 1);
}

int compile_script(lua_State* lua) {
  const auto& code = *static_cast<const BytesView*>(lua_touserdata(lua, 1));
  if (!compile_text(lua, code, "@user_script")) return lua_error(lua);
  lua_rawseti(lua, LUA_REGISTRYINDEX, entry_point(0));
  if (ScriptContext::of(lua).level >= kFunctionsLevel) {
    set_lists(lua, {});  // so that no run has to grow the table of globals
    postpone_collection(lua);
  }
  return 0;
}

// What was raised, as the text of a reply.
Bytes raised_text(lua_State* lua, int index) {
  if (!lua_istable(lua, index)) {
    const bool is_text = lua_isstring(lua, index) != 0;
    return fmt::format("ERR {}", is_text ? string_at(lua, index) : luaL_typename(lua, index));
  }
  lua_pushliteral(lua, "err");
  lua_rawget(lua, index);
  return lua_isstring(lua, -1) != 0 ? Bytes(string_at(lua, -1)) : "ERR unknown error";
}

// Raises the text of the reply.
int run_library(lua_State* lua) {
  const auto& code = *static_cast<const BytesView*>(lua_touserdata(lua, 1));
  push_loading_globals(lua);
  exchange_globals(lua);
  if (!compile_text(lua, code, "@user_function")) {
    return luaL_error(lua, "ERR Error compiling function: %s", lua_tostring(lua, -1));
  }
  if (lua_pcall(lua, 0, 0, 0) != 0) {
    push_string(lua, "ERR Error registering functions: " + raised_text(lua, lua_gettop(lua)));
    return lua_error(lua);
  }
  exchange_globals(lua);
  postpone_collection(lua);
  return 0;
}

// Adds where it was raised.
int describe_error(lua_State* lua) {
  Bytes text = raised_text(lua, 1);
  lua_Debug place{};
  ScriptContext& context = ScriptContext::of(lua);
  bool known = false;
  for (int level = 1; !context.work.has_ended(); ++level) {
    constexpr int kCallsOfAStep = 4;  // each level is found from the top
    if (context.is_metered()) {
      static_cast<void>(context.work.spend(static_cast<std::uint64_t>(level / kCallsOfAStep)));
    }
    known = lua_getstack(lua, level, &place) != 0 && lua_getinfo(lua, "Sl", &place) != 0;
    if (!known || *place.source == '@') break;  // else in C, or in the libraries
  }
  text += fmt::format(" script: {}", context.call->program.name);
  if (known) text += fmt::format(", on {}:{}.", place.source, place.currentline);
  push_string(lua, text);
  return 1;
}

int execute(lua_State* lua) {
  auto& reply = *static_cast<Reply*>(lua_touserdata(lua, 1));
  const ScriptCall& call = *ScriptContext::of(lua).call;
  const bool is_function = call.program.library != nullptr;
  if (!is_function) set_lists(lua, call);
  lua_pushcfunction(lua, describe_error);
  const int handler = lua_gettop(lua);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, entry_point(call.program.function));
  if (is_function) {
    push_list(lua, call.keys);
    push_list(lua, call.arguments);
  }
  const int status = lua_pcall(lua, is_function ? 2 : 0, 1, handler);
  reply = status == 0 ? reply_at(lua, -1) : Reply::error(Bytes(string_at(lua, -1)));
  return 0;
}

Reply cut_off() {
  return Reply::error(fmt::format(
      "ERR the script took too long, or more than {} MiB of memory; nothing that it did was kept",
      Arena::kBytes >> 20U));
}

}  // namespace

Interpreter::Interpreter(FeatureLevel level)
    : context_(std::make_unique<ScriptContext>()), lua_(lua_newstate(allocate, context_.get())) {
  KV_CHECK(lua_ != nullptr, "an empty arena has room for an interpreter");
  context_->level = level;
  lua_atpanic(lua_, leave_script);
  blank_ = save();
}

Interpreter::~Interpreter() = default;  // with the arena all is gone

BytesView Interpreter::memory() const { return context_->arena.content(); }

Interpreter::Image Interpreter::save() const {
  std::vector<Arena::Piece> changing = {{.offset = 0, .bytes = memory().size()}};
  if (memory().size() <= kMostSearchedBytes) {
    changing = context_->arena.pieces_beside(constant_objects(lua_));
  }
  return std::make_shared<const ScriptImage>(ScriptImage{.memory = Bytes(memory()),
                                                         .joined = context_->joined,
                                                         .work = context_->work,
                                                         .changing = std::move(changing),
                                                         .string_buckets = string_buckets(lua_)});
}

void Interpreter::restore(const Image& image) {
  ScriptContext& context = *context_;
  const bool is_again = !restored_.owner_before(image) && !image.owner_before(restored_);
  if (is_again && !context.has_collected && image->string_buckets == string_buckets(lua_)) {
    context.arena.restore(image->memory, image->changing);
  } else {
    context.arena.restore(image->memory);
    restored_ = image;
  }
  context.has_collected = false;
  context.joined = image->joined;
  context.work = image->work;
  context.resp3 = false;
  context.json = {};
  context.makes_string = false;
  context.traversals = {};
}

void Interpreter::prepare_globals(BytesView code) {
  Packages packages = packages_for(code);
  Image& image = environments_[packages];
  if (image != nullptr) return restore(image);
  restore(blank_);
  KV_CHECK(lua_cpcall(lua_, open_all, &packages) == 0 && context_->joined != nullptr,
           "an empty interpreter has room for its libraries");
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  context_->work = ScriptWork();
  image = save();
}

Status Interpreter::prepare_script(const Program& script) {
  if (const auto known = scripts_.find(script.code); known != scripts_.end()) {
    restore(known->second);
    return {};
  }
  BytesView code = script.code;
  prepare_globals(code);
  if (context_->is_metered()) {
    static_cast<void>(context_->work.spend(ScriptWork::steps_of_conditions(code)));
  }
  const int status = context_->work.has_ended() ? 0 : lua_cpcall(lua_, compile_script, &code);
  if (context_->is_metered() && context_->work.has_ended()) {
    return fail(ErrorCode::kInvalidArgument, "ERR this script takes too long to compile: split it");
  }
  if (status != 0) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("ERR Error compiling script (new function): {}", string_at(lua_, -1)));
  }
  if (context_->level < kFunctionsLevel) context_->work = ScriptWork();
  Image image = save();
  const std::size_t bytes = script.code.size() + image->memory.size();
  script_bytes_ += bytes;
  if (script_bytes_ > kMostLoadedBytes) {
    scripts_.clear();
    script_bytes_ = bytes;
  }
  scripts_.emplace(script.code, std::move(image));
  return {};
}

std::uint64_t Interpreter::steps_to_compile(const Program& script) const {
  const std::uint64_t usual = kStepsOfAByte * script.code.size();
  if (!context_->is_metered()) return usual;
  return std::max(usual, context_->work.spent());
}

Status Interpreter::check(const Program& script, std::uint64_t& steps) {
  const Running running(*context_);
  Status compiled = prepare_script(script);
  steps = context_->is_metered() ? steps_to_compile(script) : 0;
  return compiled;
}

Status Interpreter::load(Library& library, std::uint64_t most_steps,
                         ScriptWork::Counting counting) {
  const Running running(*context_);
  ScriptContext& context = *context_;
  BytesView code = BytesView(library.text).substr(library.text.find('\n'));
  prepare_globals(code);
  context.work.restart(most_steps, counting);
  context.registered = &library.functions;
  const bool loaded = context.work.spend(kStepsOfAByte * library.text.size() +
                                         ScriptWork::steps_of_conditions(code)) &&
                      lua_cpcall(lua_, run_library, &code) == 0 &&
                      context.work.spend(context.arena.content().size() / kBytesSavedInAStep);
  context.registered = nullptr;
  library.steps = context.work.spent();
  if (context.work.has_ended()) {
    return fail(ErrorCode::kInvalidArgument,
                "ERR Error registering functions: ERR FUNCTION LOAD timeout");
  }
  if (!loaded) return fail(ErrorCode::kInvalidArgument, Bytes(string_at(lua_, -1)));
  library.image = save();
  return {};
}

// What it costs must not depend on what this node has cached.
Status Interpreter::prepare(const ScriptCall& call) {
  const Library* const library = call.program.library;
  if (library != nullptr && library->image == nullptr) {
    Library again{.text = library->text};
    KV_TRY(load(again, ScriptWork::kMostSteps, ScriptWork::Counting::kPlain));
    library->image = std::move(again.image);
  }
  std::uint64_t steps = library != nullptr ? library->image->memory.size() / kBytesRestoredInAStep
                                           : kStepsOfAByte * call.program.code.size();
  if (steps < call.most_steps || context_->level < kFunctionsLevel) {
    if (library != nullptr) {
      restore(library->image);
    } else {
      KV_TRY(prepare_script(call.program));
      steps = steps_to_compile(call.program);
    }
  }
  context_->work.restart(call.most_steps, counting_at(call.level, call.level >= kSurchargeLevel));
  static_cast<void>(context_->work.spend(steps));  // run() sees whether any are left
  return {};
}

ScriptResult Interpreter::run(const ScriptCall& call, ScriptHost& host) {
  const Running running(*context_);
  if (const Status prepared = prepare(call); !prepared) {
    return {.reply = Reply::error(prepared.error().context),
            .steps = steps_to_compile(call.program)};
  }
  ScriptContext& context = *context_;
  context.random = Random(call.seed);
  context.call = &call;
  context.host = &host;
  ScriptResult result;
  const int status = context.work.has_ended() ? 0 : lua_cpcall(lua_, execute, &result.reply);
  result.steps = context.work.spent();
  result.cut_off = context.work.has_ended();
  if (result.cut_off) {
    result.reply = cut_off();
  } else if (status != 0) {
    result.reply = Reply::error(fmt::format("ERR {}", string_at(lua_, -1)));
  }
  return result;
}

}  // namespace kvcluster::kv
