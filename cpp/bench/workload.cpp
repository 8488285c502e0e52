#include "bench/workload.hpp"

#include <fmt/format.h>

#include <array>
#include <iterator>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::bench {
namespace {

// As redis-benchmark spells them: "key:" and twelve digits.
constexpr std::size_t kDigits = 12;
constexpr std::size_t kKeyBytes = 4 + kDigits;
constexpr std::size_t kPoolBytes = 1U << 16U;
constexpr std::uint64_t kScores = 1'000'000'000;
constexpr std::string_view kLimiterScript =
    "local n = redis.call('INCR', KEYS[1]) "
    "if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n";
constexpr std::array<std::pair<std::string_view, Update>, 6> kUpdates = {{
    {"set", Update::kSet},
    {"hset", Update::kHashSet},
    {"lpush-rpop", Update::kPushOrPop},
    {"sadd", Update::kSetAdd},
    {"zadd", Update::kSortedSetAdd},
    {"eval", Update::kScript},
}};

void append_key(std::string& out, std::uint64_t key) {
  std::array<char, kDigits> digits;
  for (std::size_t i = kDigits; i-- > 0; key /= 10) digits[i] = static_cast<char>('0' + key % 10);
  out.append("key:").append(digits.data(), digits.size());
}

void append_key_word(std::string& out, std::uint64_t key) {
  static_assert(kKeyBytes == 16);
  append_key(out.append("$16\r\n"), key);
  out.append("\r\n");
}

void append_word(std::string& out, std::string_view word) {
  out.append("$").append(std::to_string(word.size())).append("\r\n").append(word).append("\r\n");
}

std::string noise(std::size_t bytes, Random& random) {
  constexpr std::string_view kAlphabet =
      "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_";
  std::string text(bytes, ' ');
  for (char& c : text) c = kAlphabet[random.below(kAlphabet.size())];
  return text;
}

}  // namespace

Status use_ycsb(char letter, WorkloadOptions& options) {
  options.distribution = letter == 'd' ? Distribution::kLatest : Distribution::kZipfian;
  switch (letter) {
    case 'a':
      options.mix = {.reads = 50, .updates = 50};
      return {};
    case 'b':
      options.mix = {.reads = 95, .updates = 5};
      return {};
    case 'c':
      options.mix = {.reads = 100};
      return {};
    case 'd':
      options.mix = {.reads = 95, .inserts = 5};
      return {};
    case 'e':
      options.mix = {.inserts = 5, .scans = 95};
      return {};
    case 'f':
      options.mix = {.reads = 50, .read_modify_writes = 50};
      return {};
    default:
      return fail(ErrorCode::kInvalidArgument, "YCSB's core workloads are a, b, c, d, e and f");
  }
}

Status use_command(std::string_view name, WorkloadOptions& options) {
  for (const auto& [known, update] : kUpdates) {
    if (name != known) continue;
    options.mix = {.updates = 100};
    options.update = update;
    return {};
  }
  if (name == "get") {
    options.mix = {.reads = 100};
  } else if (name == "mix") {
    options.mix = {.reads = 50, .updates = 50};
  } else if (name == "fill") {
    options.mix = {.updates = 100};
    options.distribution = Distribution::kSequential;
  } else {
    return fail(ErrorCode::kInvalidArgument,
                "the commands are set, get, mix, fill, hset, lpush-rpop, sadd, zadd and eval");
  }
  return {};
}

Workload::Workload(const WorkloadOptions& options)
    : options_(options),
      keys_(options.distribution, options.keys, options.skew, options.seed),
      random_(options.seed + 1),
      pool_(noise(options.value_bytes + kPoolBytes, random_)),
      set_head_(fmt::format("*3\r\n$3\r\nSET\r\n${}\r\n", kKeyBytes)),
      set_middle_(fmt::format("\r\n${}\r\n", options.value_bytes)),
      get_head_(fmt::format("*2\r\n$3\r\nGET\r\n${}\r\n", kKeyBytes)) {
  const Mix& mix = options.mix;
  KV_CHECK(mix.reads + mix.updates + mix.inserts + mix.scans + mix.read_modify_writes == 100,
           "the shares of a mix are percentages of one whole");
}

Asked Workload::append_next(std::string& out) {
  if (modified_) {
    const std::uint64_t key = *modified_;
    modified_.reset();
    return append_set(out, key);
  }
  const Mix& mix = options_.mix;
  if (mix.updates == 100) return append_update(out, keys_.next());
  if (mix.reads == 100) return append_get(out, keys_.next());
  std::uint64_t die = random_.below(100);
  if (die < mix.reads) return append_get(out, keys_.next());
  die -= mix.reads;
  if (die < mix.updates) return append_update(out, keys_.next());
  die -= mix.updates;
  if (die < mix.inserts) return append_set(out, keys_.insert());
  die -= mix.inserts;
  if (die < mix.scans) return append_scan(out, keys_.next());
  modified_ = keys_.next();
  return append_get(out, *modified_);
}

Asked Workload::append_update(std::string& out, std::uint64_t key) {
  switch (options_.update) {
    case Update::kSet:
      return append_set(out, key);
    case Update::kHashSet:
      out.append("*4\r\n$4\r\nHSET\r\n$6\r\nmyhash\r\n");
      append_key_word(out, key);
      append_word(out, value());
      break;
    case Update::kPushOrPop:
      append_push_or_pop(out);
      break;
    case Update::kSetAdd:
      out.append("*3\r\n$4\r\nSADD\r\n$5\r\nmyset\r\n");
      append_key_word(out, key);
      break;
    case Update::kSortedSetAdd:
      out.append("*4\r\n$4\r\nZADD\r\n$6\r\nmyzset\r\n");
      append_word(out, std::to_string(random_.below(kScores)));
      append_key_word(out, key);
      break;
    case Update::kScript:
      out.append("*5\r\n$4\r\nEVAL\r\n");
      append_word(out, kLimiterScript);
      append_word(out, "1");
      append_key_word(out, key);
      append_word(out, "60000");
      break;
  }
  return Asked::kWrite;
}

void Workload::append_push_or_pop(std::string& out) {
  if (list_length_ < options_.keys) {
    ++list_length_;
    out.append("*3\r\n$5\r\nLPUSH\r\n$6\r\nmylist\r\n");
    append_word(out, value());
  } else {
    --list_length_;
    out.append("*2\r\n$4\r\nRPOP\r\n$6\r\nmylist\r\n");
  }
}

Asked Workload::append_set(std::string& out, std::uint64_t key) {
  out.append(set_head_);
  append_key(out, key);
  out.append(set_middle_).append(value()).append("\r\n");
  return Asked::kWrite;
}

Asked Workload::append_get(std::string& out, std::uint64_t key) {
  out.append(get_head_);
  append_key(out, key);
  out.append("\r\n");
  return Asked::kRead;
}

Asked Workload::append_scan(std::string& out, std::uint64_t key) {
  const std::uint64_t limit = random_.between(1, kMaxScan);
  const std::string digits = std::to_string(limit);
  fmt::format_to(std::back_inserter(out), "*5\r\n$8\r\nKV.RANGE\r\n${}\r\n", kKeyBytes);
  append_key(out, key);
  // Up to the first key that is none of ours.
  fmt::format_to(std::back_inserter(out), "\r\n$4\r\nkey;\r\n$5\r\nLIMIT\r\n${}\r\n{}\r\n",
                 digits.size(), digits);
  return Asked::kRead;
}

std::string_view Workload::value() {
  // Low bits of one draw: no division where a value is made a million times a second.
  return std::string_view(pool_).substr(random_.next() % kPoolBytes, options_.value_bytes);
}

}  // namespace kvcluster::bench
