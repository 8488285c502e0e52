// How long a script may take. It is counted and not measured, so that a script ends at the same
// instruction on every node.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "base/bytes.hpp"
#include "base/long_work.hpp"

namespace kvcluster::kv {

class ScriptWork {
 public:
  // A step is what a usual instruction of Lua takes: some 10 ns. All of them: some 50 ms.
  static constexpr std::uint64_t kMostSteps = 5'000'000;
  // So many bytes are copied, compared or searched in a step.
  static constexpr std::size_t kBytesOfAStep = 32;
  // Lua tells of so many together, for each coroutine by itself.
  static constexpr int kInstructionsAtATime = 100;

  // Each counts what those before it do, and more. A feature level chooses: see interpreter.hpp.
  enum class Counting : std::uint8_t { kPlain, kSurcharges, kSearches };

  explicit ScriptWork(std::uint64_t most_steps = kMostSteps) : left_(most_steps) {}

  // Counts from zero again, but remembers the strings and tables that it saw.
  void restart(std::uint64_t most_steps, Counting counting) {
    left_ = most_steps;
    spent_ = 0;
    counting_ = counting;
  }

  // False: all was spent, or is now. It stays so.
  [[nodiscard]] bool spend(std::uint64_t steps) {
    if (steps >= left_ % kStepsUntold) [[unlikely]] {
      if (steps >= left_) {
        spent_ += std::exchange(left_, 0);
        return false;
      }
      LongWork::goes_on();
    }
    spent_ += steps;
    left_ -= steps;
    return true;
  }
  // Spends what some work was found to take beyond its count; nothing below kSurchargeLevel.
  void surcharge(std::uint64_t steps) {
    if (counting_ >= Counting::kSurcharges) static_cast<void>(spend(steps));
  }
  [[nodiscard]] Counting counting() const { return counting_; }
  // The memory was used up.
  void end() { left_ = 0; }
  [[nodiscard]] bool has_ended() const { return left_ == 0; }
  [[nodiscard]] std::uint64_t spent() const { return spent_; }

  // Lua's compiler walks its list of open jumps for each one that it adds. An upper bound.
  [[nodiscard]] static std::uint64_t steps_of_conditions(BytesView code) {
    const auto is_letter = [](char byte) { return byte >= 'a' && byte <= 'z'; };
    std::uint64_t jumps = 0;
    for (const auto* at = code.begin(); at != code.end();) {
      const auto* const begin = std::find_if(at, code.end(), is_letter);
      at = std::find_if_not(begin, code.end(), is_letter);
      const BytesView word(begin, at);
      if (word == "and" || word == "or" || word == "elseif" || word == "break") ++jumps;
    }
    return jumps * jumps / 4;
  }

  // Below feature level 4, which has LuaMeter, nobody is told which instruction joins or compares
  // long strings, or passes many values on. So where there are such, every instruction counts as
  // more: not as much as the longest would take, but so that all together take no more than a
  // second or two.
  [[nodiscard]] std::uint64_t steps_of(std::uint64_t instructions) const {
    return instructions * (1 + longest_ / (10 * kLongBytes) + second_longest_ / kLongBytes +
                           most_values_ / kManyValues);
  }
  void saw_string(BytesView text) {
    second_longest_ = std::max(second_longest_, std::min(longest_, text.size()));
    longest_ = std::max(longest_, text.size());
    // One that is a number is read as such by whatever computes with it.
    if (text.size() < kLongBytes) return;
    const std::size_t digits = std::min(text.find_first_not_of(kOfNumbers), text.size());
    second_longest_ = std::max(second_longest_, digits);
  }
  // Two strings were joined to one of so many bytes.
  void saw_joined(std::size_t bytes) {
    longest_ = std::max(longest_, bytes);
    second_longest_ = std::max(second_longest_, bytes);
  }
  void saw_values(std::size_t count) { most_values_ = std::max(most_values_, count); }
  // For lua_meter.cpp: keys that collide in a table, and the bytes of what was compiled.
  void saw_chain(std::uint64_t links) { longest_chain_ = std::max(longest_chain_, links); }
  [[nodiscard]] std::uint64_t longest_chain() const { return longest_chain_; }
  void saw_code(std::size_t bytes) { longest_code_ = std::max(longest_code_, bytes); }
  [[nodiscard]] std::size_t longest_code() const { return longest_code_; }

  // One instruction gives values to so many variables at once. Nobody is told when it runs, so all
  // count as more.
  void saw_width(std::size_t variables) { widest_ = std::max(widest_, variables); }
  [[nodiscard]] std::uint64_t metered_steps_of(std::uint64_t instructions) const {
    return instructions * (1 + widest_ / kVariablesOfAStep);
  }
  // So many calls in C are inside each other. An error is an exception of C++, which takes
  // microseconds to leave each; so it is charged with the most since a call last returned.
  void saw_depth(std::size_t calls) { deepest_ = std::max(deepest_, calls); }
  [[nodiscard]] std::size_t depth() const { return deepest_; }
  void returned_to(std::size_t depth) { deepest_ = depth; }
  [[nodiscard]] std::uint64_t steps_of_unwinding() const {
    constexpr std::size_t kUsualDepth = 4;
    constexpr std::uint64_t kStepsOfACall = 300;
    return kStepsOfACall * (1 + std::max(deepest_, kUsualDepth) - kUsualDepth);
  }

  void saw_block(std::size_t bytes) { largest_block_ = std::max(largest_block_, bytes); }

  // A traversal of a table begins, or goes on elsewhere than it was: it may have to pass over all
  // that was removed there. The first thousand times nobody minds.
  [[nodiscard]] std::uint64_t steps_of_jump() {
    constexpr std::uint64_t kFreeJumps = 1000;
    constexpr std::size_t kBytesPassedInAStep = 160;
    return ++jumps_ > kFreeJumps ? 1 + largest_block_ / kBytesPassedInAStep : 1;
  }

 private:
  static constexpr std::uint64_t kStepsUntold = 1U << 16U;
  static constexpr std::size_t kLongBytes = 1024;
  static constexpr std::size_t kManyValues = 64;
  static constexpr std::size_t kVariablesOfAStep = 20;
  static constexpr BytesView kOfNumbers = " \t\n\v\f\r+-.0123456789";

  std::uint64_t left_;
  std::uint64_t spent_ = 0;
  Counting counting_ = Counting::kPlain;
  std::size_t longest_ = 0;
  std::size_t second_longest_ = 0;  // to join or compare strings takes two of them
  std::size_t most_values_ = 0;     // of a call
  std::size_t largest_block_ = 0;   // of what is no string: a table may be as large
  std::uint64_t jumps_ = 0;
  std::uint64_t longest_chain_ = 0;
  std::size_t longest_code_ = 0;
  std::size_t widest_ = 0;
  std::size_t deepest_ = 0;
};

}  // namespace kvcluster::kv
