// Test fixture that runs client commands against a state machine backed by an in-memory table.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <ctime>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "kv/commands/encode_request.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/omitted_reply.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::kv {

using Words = std::vector<std::string>;

inline constexpr WallMillis kStartMs = 1'700'000'000'000;

inline HashKey test_key() {
  HashKey key{};
  for (std::size_t i = 0; i < key.size(); ++i) key[i] = static_cast<std::uint8_t>(i + 1);
  return key;
}

inline Result<RequestInfo> encode_words(const Words& words, Bytes& out, const Limits& limits = {},
                                        const Caller& caller = {}) {
  const std::vector<BytesView> args(words.begin(), words.end());
  return encode_request(args, limits, out, caller);
}

inline Words split_command(const std::string& line) {
  std::istringstream in(line);
  Words words;
  for (std::string word; in >> word;) words.push_back(word);
  return words;
}

inline std::string reply_string(const Reply& reply);

// Formats a reply on one line, in a notation similar to redis-cli's.
struct ReplyFormatter {
  std::string operator()(const Nil&) const { return "nil"; }
  std::string operator()(const SimpleString& simple) const { return "+" + simple.text; }
  std::string operator()(const ErrorReply& error) const { return "-" + error.text; }
  std::string operator()(std::int64_t number) const { return std::to_string(number); }
  std::string operator()(bool value) const { return value ? "true" : "false"; }
  std::string operator()(double number) const { return std::to_string(number); }
  std::string operator()(const DecimalNumber& number) const { return number.text; }
  std::string operator()(const BulkString& bulk) const { return '"' + bulk.bytes + '"'; }
  std::string operator()(const Array& array) const {
    std::string text = "[";
    for (const Reply& item : array.items) text += (text.size() > 1 ? " " : "") + reply_string(item);
    return text + "]";
  }
  std::string operator()(const Map& map) const {
    std::string text = "{";
    for (const auto& [key, value] : map.items) {
      text += (text.size() > 1 ? " " : "") + reply_string(key) + ":" + reply_string(value);
    }
    return text + "}";
  }
};

inline std::string reply_string(const Reply& reply) {
  return std::visit(ReplyFormatter{}, reply.value);
}

template <typename TableType>
class BasicMachine : ProgressReporter {
 public:
  virtual ~BasicMachine() = default;
  BasicMachine() : BasicMachine(kSupportedLevels.newest) {}
  explicit BasicMachine(FeatureLevel level) {
    state.set_progress(this);
    state.apply_genesis({.index = next_index(), .term = Term(1)}, test_key(), "genesis", level);
  }

  // Runs a command and returns the formatted reply. A write is applied as a log entry with
  // timestamp `clock_ms`. A read bypasses the log.
  std::string run(const Words& words) {
    Bytes encoded;
    const auto info = encode_words(words, encoded, {}, {.database = database});
    if (!info) return "-" + info.error().context;
    return reply_string(run_encoded(encoded, info->is_write));
  }
  std::string run_line(const std::string& line) { return run(split_command(line)); }

  Reply run_encoded(BytesView encoded, bool is_write) {
    if (!is_write) return state.read(encoded, clock_ms, limits, &scripts);
    if (!needs_dry_run(encoded)) return apply_request(encoded);
    const Evaluation evaluation =
        state.dry_run(&scripts).evaluate({.time = clock_ms, .request = encoded}, limits);
    Reply reply = apply_request(evaluation.request);
    if (is_omitted(evaluation.reply)) return reply;
    EXPECT_EQ(reply_string(reply), reply_string(evaluation.reply))
        << "the applied entry and its dry run returned different replies";
    return reply;
  }

  Reply apply_request(BytesView encoded) {
    Bytes payload;
    StateMachine::encode_entry(clock_ms, encoded, payload);
    return apply(payload);
  }

  Reply apply(BytesView payload) {
    return state.apply({.index = next_index(), .term = Term(1)}, payload);
  }

  // Returns what WATCH would record for `key`.
  Watched watch(BytesView key) {
    Bytes request;
    encode_revisions(std::span(&key, 1), request, database);
    Watched watched{.key = Bytes(key), .database = database};
    EXPECT_TRUE(decode_revisions(state.read(request), std::span(&watched, 1)));
    return watched;
  }

  // Queues the commands as MULTI would and runs them as one entry.
  std::string run_transaction(const std::vector<Words>& commands,
                              const std::vector<Watched>& watched = {}) {
    Bytes request;
    EXPECT_TRUE(encode_transaction(watched, encode_all(commands), {}, request));
    return reply_string(run_encoded(request, true));
  }
  // Like run_transaction(), but commits with `KV.ONCE client sequence EXEC`.
  std::string run_transaction_once(BytesView client, BytesView sequence,
                                   const std::vector<Words>& commands,
                                   const std::vector<Watched>& watched = {}) {
    Bytes request;
    EXPECT_TRUE(
        encode_transaction_once(client, sequence, watched, encode_all(commands), {}, request));
    return reply_string(run_encoded(request, true));
  }
  static std::vector<Bytes> encode_all(const std::vector<Words>& commands) {
    std::vector<Bytes> encoded(commands.size());
    for (std::size_t i = 0; i < commands.size(); ++i) {
      EXPECT_TRUE(encode_words(commands[i], encoded[i]));
    }
    return encoded;
  }

  // Advances cluster time by applying a purge entry, as the leader does.
  void advance_time(WallMillis ms) {
    clock_ms += ms;
    Bytes payload;
    StateMachine::encode_purge_entry(clock_ms, payload);
    apply(payload);
  }

  [[nodiscard]] std::uint64_t index() const { return state.applied().value(); }
  [[nodiscard]] bool hash_is_consistent() const {
    return state.recompute_state_digest() == state.digests().state;
  }

  TableType table;
  StateMachine state{table};
  script::LuaEngine scripts;
  Limits limits;
  Database database = 0;  // database used by run()
  WallMillis clock_ms = kStartMs;

 private:
  // Uses processor time, so that other processes cannot make a request exceed its time limit.
  Instant report_progress() override {
    static_assert(CLOCKS_PER_SEC == std::micro::den);
    return Instant(std::chrono::microseconds(std::clock()));
  }
  [[nodiscard]] Index next_index() const { return state.applied().next(); }
};
using Machine = BasicMachine<MapTable>;

}  // namespace kvcluster::kv
