// Checks the rule that makes a write safe to log without a dry run: the bytes that its entry reads,
// writes and allocates are bounded by its size, a constant, and what it removes. The state holds
// long values and large collections, so that a write that copies or scans one breaks the bound.
//
// This header replaces operator new, so only one source file of a program may include it.
#pragma once

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <cstdlib>
#include <new>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/check.hpp"
#include "fuzz/fuzz_input.hpp"
#include "kv/commands/command_syntax.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::fuzz {
inline thread_local std::uint64_t touched_bytes = 0;  // read, written or allocated
}  // namespace kvcluster::fuzz

// NOLINTBEGIN(misc-definitions-in-headers,cppcoreguidelines-no-malloc)
[[gnu::noinline]] void* operator new(std::size_t bytes, const std::nothrow_t& /*tag*/) noexcept {
  kvcluster::fuzz::touched_bytes += bytes;
  return std::malloc(bytes);
}
[[gnu::noinline]] void* operator new(std::size_t bytes) {
  if (void* const memory = operator new(bytes, std::nothrow)) return memory;
  throw std::bad_alloc();
}
[[gnu::noinline]] void operator delete(void* memory) noexcept { std::free(memory); }
[[gnu::noinline]] void operator delete(void* memory, std::size_t /*bytes*/) noexcept {
  std::free(memory);
}
// NOLINTEND(misc-definitions-in-headers,cppcoreguidelines-no-malloc)

namespace kvcluster::fuzz {

using Words = std::vector<Bytes>;

// Counts the bytes of the records that are read. The writes allocate, so operator new counts them.
class CountingTable final : public kv::Table {
 public:
  explicit CountingTable(const kv::Table& base) : table_(base, meter_) {}

  [[nodiscard]] std::optional<BytesView> get(kv::Space space, BytesView key) const override {
    const auto found = table_.get(space, key);
    touched_bytes += key.size() + (found ? found->size() : 0);
    return found;
  }
  void scan(kv::Space space, BytesView from, const Visitor& visitor) const override {
    table_.scan(space, from, [&](BytesView key, BytesView value) {
      touched_bytes += key.size() + value.size();
      return visitor(key, value);
    });
  }
  void put(kv::Space space, BytesView key, BytesView value) override {
    table_.put(space, key, value);
  }
  [[nodiscard]] bool edit(kv::Space space, BytesView key, const Edit& edit) override {
    return table_.edit(space, key, edit);
  }
  void erase(kv::Space space, BytesView key) override { table_.erase(space, key); }
  void clear() override { table_.clear(); }

 private:
  kv::Meter meter_;
  kv::OverlayTable table_;
};

// Applies requests to a private copy of the large state.
class EntryCost {
 public:
  // `is_late` applies the requests after the fields of the hash "expiring" have expired.
  explicit EntryCost(bool is_late = false) : now_(kNowMs + (is_late ? 100 : 0)) {
    KV_CHECK(state_.restore(large_state().meta), "the large state must load");
  }

  // Builds a command from its syntax. Its arguments mostly name what exists in the large state.
  static Words generate(const kv::Command& command, FuzzInput& input) {
    Words words = {Bytes(command.name)};
    for (const kv::Argument& argument : kv::command_arguments(command))
      append(argument, command.group, input, words);
    return words;
  }

  // Returns an empty string for an invalid command. A pop is encoded as a client would send it.
  static Bytes encode(const Words& words) {
    Bytes encoded;
    const auto info = kv::encode_blocking_request(
        std::vector<BytesView>(words.begin(), words.end()), {}, encoded, {.node = NodeId(1)});
    return info && info->is_write ? encoded : Bytes();
  }

  // Applies a direct write as a follower would, and describes the bound that it broke, if any.
  // Ignores other requests.
  [[nodiscard]] std::optional<std::string> check(BytesView request, std::size_t commands = 1) {
    const auto max_growth = request.empty() ? std::nullopt : kv::max_direct_growth(request);
    if (!max_growth) return std::nullopt;
    Bytes payload;
    kv::StateMachine::encode_entry(now_, request, payload);
    const kv::DataSizes before = state_.keyspace().sizes();
    const std::uint64_t writes = state_.keyspace().writes();
    touched_bytes = 0;
    const kv::Reply reply = apply(state_, payload);
    const std::uint64_t cost = touched_bytes;
    const std::uint64_t grown = state_.keyspace().sizes().total();
    if (!reply.is_error() || state_.keyspace().writes() != writes)
      succeeded.insert(kv::summarize_request(request).operation);

    payload.clear();
    kv::StateMachine::encode_purge_entry(kNowMs, payload);
    // Garbage counts as removed. Expired fields do not, and a purge would free those first.
    while (now_ == kNowMs && state_.keyspace().is_freeing()) apply(state_, payload);
    const kv::DataSizes& after = state_.keyspace().sizes();
    std::uint64_t removed = 0;
    for (const auto kind : {&kv::DataSizes::keys, &kv::DataSizes::pending_pops,
                            &kv::DataSizes::sessions, &kv::DataSizes::scripts}) {
      removed += before.*kind - std::min(before.*kind, after.*kind);
    }
    // Each copy of a value is allocated, and usually read again.
    constexpr std::uint64_t kCopies = 16;
    const std::uint64_t bound = commands * kLongBytes / 2 + kCopies * (request.size() + removed);
    if (cost > bound) return fmt::format("the cost of {} bytes exceeds {}", cost, bound);
    // A settlement only moves records, which changes their overhead.
    if (*max_growth > 0 && grown > before.total() + *max_growth) {
      return fmt::format("the growth of {} bytes exceeds {}", grown - before.total(), *max_growth);
    }
    return std::nullopt;
  }

  std::set<kv::Operation> succeeded;

 private:
  static constexpr WallMillis kNowMs = 1'700'000'000'000;
  static constexpr std::size_t kLongBytes = 1U << 20U;
  static constexpr int kManyItems = 20'000;
  // Each key is named after the command group of its type.
  static constexpr auto kKeys =
      std::to_array<BytesView>({"string", "bitmap", "hyperloglog", "list", "hash", "set",
                                "sorted-set", "stream", "inline", "number", "missing"});

  static kv::Reply apply(kv::StateMachine& state, BytesView payload) {
    return state.apply({state.applied().next(), Term(1)}, payload, /*needs_reply=*/false);
  }

  static void append(const kv::Argument& argument, BytesView group, FuzzInput& input,
                     Words& words) {
    constexpr auto kNumbers =
        std::to_array<BytesView>({"1", "0", "-1", "2", "10000", "30000", "250000", "100000000"});
    constexpr auto kStrings = std::to_array<BytesView>(
        {"m", "1", "g", "*", ">", "$", "0", "1-1", "+", "-", "new", "stream"});
    const auto pick = [&input](const auto& choices) {
      return choices[input.byte() % choices.size()];
    };
    if (argument.optional && input.byte() % 3 != 0) return;
    if (!argument.token.empty()) words.push_back(argument.token);
    if (argument.type == "oneof") {
      append(pick(argument.arguments), group, input, words);
    } else if (argument.type == "block") {
      for (const kv::Argument& part : argument.arguments) append(part, group, input, words);
    } else if (argument.type == "key") {
      words.emplace_back(input.flag() ? group : pick(kKeys));
    } else if (argument.name.starts_with("num")) {
      words.emplace_back("1");
    } else if (argument.type == "string" || argument.type == "pattern") {
      words.emplace_back(input.flag() ? "m" : pick(kStrings));
    } else if (argument.type != "pure-token") {
      words.emplace_back(pick(kNumbers));
    }
  }

  struct LargeState {
    LargeState() {
      kv::StateMachine state(table);
      script::LuaEngine scripts;
      state.apply_genesis({Index(1), Term(1)}, {}, "");
      const auto run = [&](const Words& words) {
        const kv::Reply reply =
            apply(state, kv::prepare_entry(state, kNowMs, encode(words), {}, &scripts));
        KV_CHECK(!reply.is_error(), "a command that builds the large state failed");
      };
      const auto fill = [&](const Bytes& name, const Bytes& value, const Bytes& score) {
        run({"RPUSH", "list", value});
        run({"HSET", "hash", name, value});
        run({"SADD", "set", name});
        run({"ZADD", "sorted-set", score, name});
        run({"XADD", "stream", "1-*", "f", value});
      };
      const Bytes text(kLongBytes, 'x');
      fill("m" + text, text, "0");
      fill("m", text, "1");
      for (int i = 0; i < kManyItems; ++i) fill(std::to_string(i), Bytes(50, 'v'), "2");
      fill("z" + text, text, "3");
      run({"XGROUP", "CREATE", "stream", "many", "0"});
      for (int i = 0; i < kManyItems; ++i) {
        const Bytes name = std::to_string(i) + Bytes(50, 'n');
        run({"XGROUP", "CREATECONSUMER", "stream", "many", name});
        run({"XGROUP", "CREATE", "stream", name, "0"});
        run({"HSETEX", "expiring", "PX", "10", "FIELDS", "1", name, "v"});
        run({"KV.ONCE", name, "1", "DEL", "missing"});
      }
      run({"HSET", "expiring", "m", "1"});
      run({"HEXPIRE", "hash", "1000", "FIELDS", "2", "m", "m" + text});
      run({"XGROUP", "CREATE", "stream", "g", "0"});
      run({"XREADGROUP", "GROUP", "g", "m", "COUNT", std::to_string(kManyItems), "STREAMS",
           "stream", ">"});
      run({"XGROUP", "CREATECONSUMER", "stream", "g", "m" + text});
      run({"XGROUP", "CREATE", "stream", "g" + text, "0"});
      run({"MSET", "string", text, "bitmap", text, "inline", Bytes(32'000, '1'), "number", "1",
           text, "v"});
      run({"PFADD", "hyperloglog", "a", "b"});
      run({"SCRIPT", "LOAD", "return 1 --" + text});
      run({"KV.ONCE", "m", "1", "GET", "string"});
      run({"RPUSH", "popped", text});
      run({"BLPOP", "popped", "0"});
      state.encode_meta(meta);
    }
    kv::MapTable table;
    Bytes meta;
  };
  static const LargeState& large_state() {
    static const LargeState kState;
    return kState;
  }

  WallMillis now_;
  CountingTable table_{large_state().table};
  kv::StateMachine state_{table_};
};

}  // namespace kvcluster::fuzz
