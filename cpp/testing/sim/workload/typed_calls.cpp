#include "testing/sim/workload/typed_calls.hpp"

#include <fmt/format.h>

#include <array>
#include <ranges>
#include <string>
#include <utility>

#include "testing/check/words.hpp"

namespace kvcluster::sim {
namespace {

// A command template. The placeholders are #x (key x), ? (a random checked key), %m (a member), %v
// (a unique value), %n (a small number), %b (a bit), %t (milliseconds) and %l (a new version of
// kLibrary).
struct CallPattern {
  BytesView words;
  BytesView repeated{};  // appended one or more times
};

constexpr auto kCheckedKeys =
    std::to_array<BytesView>({"hash", "list", "set", "zset", "bitmap", "estimate", "geo"});

constexpr auto kCheckedInserts = std::to_array<CallPattern>({
    {"HSET #hash", "%m %v"},
    {"LPUSH #list", "%v"},
    {"RPUSH #list", "%v"},
    {"SADD #set", "%m"},
    {"ZADD #zset", "%n %m"},
    {"SETBIT #bitmap %n %b"},
    {"PFADD #estimate", "%m"},
    {"GEOADD #geo", "%b %n %m"},
});

constexpr auto kCheckedUpdates = std::to_array<CallPattern>({
    {"HDEL #hash", "%m"},
    {"HINCRBY #hash count %n"},
    {"LPOP #list"},
    {"RPOP #list %n"},
    {"SREM #set", "%m"},
    {"ZREM #zset", "%m"},
    {"ZINCRBY #zset %n %m"},
    {"ZPOPMIN #zset %n"},
});

constexpr auto kCheckedReads = std::to_array<CallPattern>({
    {"HGET #hash %m"},
    {"HLEN #hash"},
    {"HGETALL #hash"},
    {"LLEN #list"},
    {"LRANGE #list 0 -1"},
    {"SISMEMBER #set %m"},
    {"SCARD #set"},
    {"SMEMBERS #set"},
    {"ZSCORE #zset %m"},
    {"ZRANK #zset %m"},
    {"ZCARD #zset"},
    {"ZRANGE #zset %n -1"},
    {"GETBIT #bitmap %n"},
    {"BITCOUNT #bitmap"},
    {"PFCOUNT #estimate"},
    {"GEOSEARCH #geo FROMLONLAT %b %n BYRADIUS 1 KM"},
});

// Writes only.
constexpr auto kUncheckedCalls = std::to_array<CallPattern>({
    {"COPY ? #any REPLACE"},
    {"RENAME #any #renamed"},
    {"PEXPIRE #any %t"},
    {"SET #any %v"},
    {"HSET #fields", "%m %v"},
    {"HSETEX #fields PX %t FIELDS 4 %m %v %m %v %m %v %m %v"},
    {"HPEXPIRE #fields %t LT FIELDS 8 %m %m %m %m %m %m %m %m"},
    {"HGETEX #fields PERSIST FIELDS 2 %m %m"},
    {"HGETDEL #fields FIELDS 2 %m %m"},
    {"COPY #fields #any REPLACE"},
    {"SUNIONSTORE #pool #pool #set"},
    {"SPOP #pool %n"},
    {"PEXPIRE #pool %t"},
    {"ZUNIONSTORE #ranks 3 #ranks #zset #set WEIGHTS 0.1 0.7 %n"},
    {"ZREMRANGEBYRANK #ranks 1 %n"},
    {"RPUSH #queue", "%m"},
    {"LMOVE #queue #taken LEFT RIGHT"},
    {"LREM #queue 0 %m"},
    {"LTRIM #queue %n -2"},
    {"COPY ? #any DB 1 REPLACE"},
    {"MOVE #any 2"},
    {"SWAPDB 1 2"},
    {"EVAL redis.call('SELECT',2);redis.call('FLUSHDB') 0"},
    {"SORT #set ALPHA LIMIT 0 20 STORE #queue"},
    {"SORT #zset BY nosort STORE #any"},
    {"SETBIT #bits %t 1"},
    {"BITFIELD #bits OVERFLOW SAT", "INCRBY i13 %t %t"},
    {"BITOP XOR #mask #mask #bits"},
    {"PFADD #visitors", "%v"},
    {"PFMERGE #audience #visitors"},
    {"GEOADD #places", "%n %n %m"},
    {"GEOSEARCHSTORE #ranks #places FROMLONLAT %n %n BYRADIUS %t km STOREDIST"},
    {"FCALL push 1 #queue %m"},
});

// Scripts that move or serialize the collection KEYS[1] and restore it. It must remain unchanged.
constexpr auto kRoundTrips = std::to_array<BytesView>({
    "redis.call('RENAME', KEYS[1], 'away') redis.call('RENAME', 'away', KEYS[1])",
    "redis.call('COPY', KEYS[1], 'away') redis.call('RENAME', 'away', KEYS[1])",
    "redis.call('RESTORE', KEYS[1], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')",
});

// Each version writes its own name, so a node that runs a stale version has a different state
// checksum.
constexpr BytesView kLibrary =
    "#!lua name=queues\n"
    "redis.register_function('push', function(keys, args) "
    "return redis.call('RPUSH', keys[1], args[1], '{}', math.random(100)) end)\n"
    "local function call(keys, args) return redis.call(unpack(args)) end\n"
    "redis.register_function('write', call)\n"
    "redis.register_function{{function_name='read', callback=call, flags={{'no-writes'}}}}";

// Behaves like DEL for KEYS[1], but keeps the collection under KEYS[2] until it expires.
constexpr BytesView kSoftDeleteScript =
    "if redis.call('PEXPIRE', KEYS[1], ARGV[1]) == 0 then return 0 end "
    "redis.call('RENAME', KEYS[1], KEYS[2]) return 1";

constexpr std::uint64_t kMemberCount = 60;
constexpr std::uint64_t kMaxRepeats = 40;
// About 10 padded elements overflow the key's inline record, and 20 overflow a page. One element
// with the long padding fills a page.
constexpr std::size_t kElementPadding = 45;
constexpr std::size_t kLongPadding = 1100;

class CallGenerator {
 public:
  CallGenerator(Random& random, const Bytes& suffix, const Bytes& unique)
      : random_(random), suffix_(suffix), unique_(unique) {}

  TypedCall generate() {
    const std::uint64_t choice = random_.below(100);
    if (choice < 30) return write(one_of(kCheckedInserts));
    if (choice < 47) return write(one_of(kCheckedUpdates));
    if (choice < 70) return read(one_of(kCheckedReads));
    if (choice < 75) return removal();
    if (choice < 78) return {.words = expand({"FUNCTION LOAD REPLACE %l"})};
    return {.words = expand(one_of(kUncheckedCalls))};
  }

 private:
  template <typename T, std::size_t N>
  T one_of(const std::array<T, N>& choices) {
    return choices[random_.below(N)];
  }

  TypedCall checked_call(check::ActionKind kind, const CallPattern& pattern) {
    const check::Words words = expand(pattern);
    check::Words command = words;
    command.erase(command.begin() + 1);
    return {words,
            check::Action{.kind = kind, .key = words[1], .argument = check::pack_words(command)}};
  }

  // Wraps the call in a function of kLibrary. The call fails until a client has loaded the library.
  static TypedCall wrap_in_function(BytesView command, BytesView function, TypedCall call) {
    call.words.insert(call.words.begin(), {Bytes(command), Bytes(function), "1", call.words[1]});
    return call;
  }

  TypedCall read(const CallPattern& pattern) {
    TypedCall call = checked_call(check::ActionKind::kReadCollection, pattern);
    return random_.chance(1, 10) ? wrap_in_function("FCALL_RO", "read", std::move(call)) : call;
  }

  TypedCall write(const CallPattern& pattern) {
    TypedCall call = checked_call(check::ActionKind::kWriteCollection, pattern);
    if (random_.chance(1, 20)) return wrap_in_function("FCALL", "write", std::move(call));
    if (!random_.chance(1, 5)) return call;
    const Bytes script = fmt::format(
        "if redis.call('EXISTS', KEYS[1]) == 1 then {} end return redis.call(unpack(ARGV))",
        one_of(kRoundTrips));
    call.words.insert(call.words.begin(), {"EVAL", script, "1", call.words[1]});
    return call;
  }

  TypedCall removal() {
    const Bytes key = expand_token("?");
    const check::Action action{.kind = check::ActionKind::kDelete, .key = key};
    if (random_.chance(1, 2)) return {{"DEL", key}, action};
    return {{"EVAL", Bytes(kSoftDeleteScript), "2", key, expand_token("#any"), expand_token("%t")},
            action};
  }

  check::Words expand(const CallPattern& pattern) {
    check::Words words;
    const auto append = [&](BytesView tokens) {
      for (const auto token : std::views::split(tokens, ' ')) {
        words.push_back(expand_token(BytesView(token.begin(), token.end())));
      }
    };
    append(pattern.words);
    const std::uint64_t repeats = random_.chance(1, 3) ? random_.between(2, kMaxRepeats) : 1;
    for (std::uint64_t i = 0; i < repeats; ++i) append(pattern.repeated);
    return words;
  }

  Bytes expand_token(BytesView token) {
    if (token.starts_with('#')) return Bytes(token.substr(1)) + suffix_;
    if (token == "?") return Bytes(one_of(kCheckedKeys)) + suffix_;
    if (token == "%n") return std::to_string(random_.below(10));
    if (token == "%b") return std::to_string(random_.below(2));
    if (token == "%t") return std::to_string(random_.between(1, 3000));
    if (token == "%v")
      return fmt::format("{}-{}", unique_, ++last_value_id_).append(kElementPadding, '.');
    if (token == "%l") return fmt::format(kLibrary, unique_);
    if (token != "%m") return Bytes(token);
    const std::uint64_t member = random_.below(kMemberCount);
    return fmt::format("m{}", member).append(member == 0 ? kLongPadding : kElementPadding, '.');
  }

  Random& random_;
  const Bytes& suffix_;
  const Bytes& unique_;
  std::uint64_t last_value_id_ = 0;
};

}  // namespace

TypedCall random_typed_call(Random& random, const Bytes& suffix, const Bytes& unique) {
  return CallGenerator(random, suffix, unique).generate();
}

}  // namespace kvcluster::sim
