// Lua 5.1 for scripts: the same script, keys, arguments and answers of the host give the same
// result on every node. Each run begins with a fresh interpreter, has no files, processes or
// clocks, and ends by itself after a counted amount of work.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "base/result.hpp"
#include "kv/reply.hpp"
#include "kv/script/library.hpp"
#include "kv/script/work.hpp"

struct lua_State;

namespace kvcluster::kv {

struct ScriptContext;

// Brought functions, read-only globals and more commands to scripts, and counts more of their work.
inline constexpr FeatureLevel kFunctionsLevel = 4;
// Counts calls, new objects and some functions higher while a script runs. To compile one
// counts as before.
inline constexpr FeatureLevel kSurchargeLevel = 6;
// And while FUNCTION LOAD runs a library. Not when a node loads it again after a start: it may be
// of an older level, and what counts less ends no sooner.
inline constexpr FeatureLevel kLoadSurchargeLevel = 7;
// Counts, in both, the collector's search of a long `__mode`; in a script also the words of
// redis.acl_check_cmd() and the pages that commands free.
inline constexpr FeatureLevel kSearchesLevel = 10;

// `surcharges`: by kSurchargeLevel for a script, by kLoadSurchargeLevel for a library.
[[nodiscard]] constexpr ScriptWork::Counting counting_at(FeatureLevel level, bool surcharges) {
  using enum ScriptWork::Counting;
  if (level >= kSearchesLevel) return kSearches;
  return surcharges ? kSurcharges : kPlain;
}

// What a script can ask for.
class ScriptHost {
 public:
  // redis.call(): a command and its arguments. `steps`: out, what it took (ScriptWork).
  [[nodiscard]] virtual Reply call(std::span<const BytesView> words, std::uint64_t& steps) = 0;
  // redis.acl_check_cmd(). Errors: the reply is one.
  [[nodiscard]] virtual Reply may_call(std::span<const BytesView> words, std::uint64_t& steps) = 0;

 protected:
  ~ScriptHost() = default;
};

// A script, or a function of a library.
struct Program {
  BytesView name{};  // of a script: its SHA-1, in lower case
  BytesView code{};  // of a script
  const Library* library = nullptr;
  std::size_t function = 0;  // which of the library's
};

struct ScriptCall {
  Program program;
  std::span<const BytesView> keys;
  std::span<const BytesView> arguments;
  std::uint64_t seed = 0;  // of its random numbers
  std::uint64_t most_steps = 0;
  FeatureLevel level = kFirstLevel;  // of the cluster
};

struct ScriptResult {
  Reply reply;
  std::uint64_t steps = 0;
  bool cut_off = false;  // it took too long, or too much memory: what it changed is to be undone
};

class Interpreter {
 public:
  // Behaves as every node does at this level.
  explicit Interpreter(FeatureLevel level);
  ~Interpreter();
  Interpreter(const Interpreter&) = delete;
  Interpreter& operator=(const Interpreter&) = delete;

  [[nodiscard]] ScriptResult run(const ScriptCall& call, ScriptHost& host);
  // Compiles a script. `steps`: out, what counts for it. Errors: kInvalidArgument, with the text of
  // the reply.
  [[nodiscard]] Status check(const Program& script, std::uint64_t& steps);
  // Runs the text of a library, and fills in the other members but its name. Errors: as check();
  // `steps` is set then, too.
  [[nodiscard]] Status load(Library& library, std::uint64_t most_steps,
                            ScriptWork::Counting counting);

  // All that it holds at the moment. After check() that is the same for the same script.
  [[nodiscard]] BytesView memory() const;

 private:
  using Image = std::shared_ptr<const ScriptImage>;
  [[nodiscard]] Image save() const;
  void restore(const Image& image);
  // These put the interpreter into the state in which code is compiled, or a program starts.
  void prepare_globals(BytesView code);
  [[nodiscard]] Status prepare_script(const Program& script);
  [[nodiscard]] Status prepare(const ScriptCall& call);
  // After prepare_script(); the same whether that found it compiled or not.
  [[nodiscard]] std::uint64_t steps_to_compile(const Program& script) const;

  std::unique_ptr<ScriptContext> context_;
  lua_State* lua_;
  std::weak_ptr<const ScriptImage> restored_;   // last
  Image blank_;                                 // without any globals
  std::map<std::uint8_t, Image> environments_;  // by their Packages
  // Compiled, ready to be called. By their code: two can have the same SHA-1, and what a node runs
  // must not depend on which of them it saw first.
  std::map<Bytes, Image, std::less<>> scripts_;
  std::size_t script_bytes_ = 0;
};

}  // namespace kvcluster::kv
