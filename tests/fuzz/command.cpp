// Runs client commands and encoded peer requests on two state machines. Their replies, digests and
// table contents must be identical. Other inputs check the cost of direct entries (entry_cost.hpp).
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <vector>

#include "base/check.hpp"
#include "fuzz/entry_cost.hpp"
#include "fuzz/fuzz_input.hpp"
#include "fuzz/step_clock.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/saved_replies.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::kv {
namespace {

constexpr Limits kLimits = {.max_request_bytes = 4096};
constexpr WallMillis kStartMs = 1'700'000'000'000;

// Returns false for a SETRANGE with a large offset. The fuzzer would otherwise grow values to 512
// MiB.
bool is_cheap_to_run(BytesView encoded) {
  take_acl_check(encoded);
  const auto cheap = [](const Request& request) {
    return request.operation != find_data_command("setrange")->operation ||
           request.numbers[0] <= 65'536;
  };
  if (const auto once = decode_once(encoded)) return is_cheap_to_run(once->request);
  if (const auto transaction = decode_transaction(encoded)) {
    return std::ranges::all_of(transaction->requests, is_cheap_to_run);
  }
  const auto plain = decode_request(encoded);
  return !plain || cheap(*plain);
}

class ReplicaPair {
 public:
  ReplicaPair() {
    for (StateMachine* machine : {&first_, &second_}) {
      machine->set_progress(&clock_);
      machine->apply_genesis(next_position(*machine), {}, "");
    }
    // Random commands rarely build a group with a pending entry. The generator uses these names.
    run(fuzz::EntryCost::encode({"XADD", "stream", "1-1", "f", "v"}));
    run(fuzz::EntryCost::encode({"XGROUP", "CREATE", "stream", "m", "0"}));
    run(fuzz::EntryCost::encode({"XREADGROUP", "GROUP", "m", "m", "STREAMS", "stream", ">"}));
  }

  // Runs an untrusted encoded request, as received from a peer.
  void run(BytesView encoded) {
    const auto info = inspect_request(encoded);
    if (!info || !is_cheap_to_run(encoded)) return;
    if (!info->is_write) {
      KV_CHECK(first_.read(encoded, now_, {}, &first_scripts_) ==
                   second_.read(encoded, now_, {}, &second_scripts_),
               "read replies must match");
      return;
    }
    apply(prepare_entry(first_, now_, encoded, {}, &first_scripts_));
    check_tag(encoded);
  }

  void advance_time(WallMillis ms) {
    now_ += ms;
    Bytes payload;
    StateMachine::encode_purge_entry(now_, payload);
    apply(payload);
  }

  void check() {
    KV_CHECK(first_.digests() == second_.digests() && first_table_ == second_table_,
             "replica states must match");
    KV_CHECK(first_.recompute_state_digest() == first_.digests().state,
             "incremental hash must match the recomputed hash");
    DataSizes sizes;
    for (const SpaceSpec& spec : kSpaces) {
      if (spec.size == nullptr) continue;
      first_table_.scan(spec.space, {}, [&](BytesView key, BytesView value) {
        sizes.*spec.size += DataSizes::kRecordOverhead + key.size() + value.size();
        return true;
      });
    }
    KV_CHECK(sizes == first_.keyspace().sizes(), "the counted sizes must match the table");
    Bytes meta;
    first_.encode_meta(meta);
    StateMachine restored(second_table_);
    KV_CHECK(restored.restore(meta) && restored.digests() == first_.digests(),
             "state must survive a checkpoint");
  }

 private:
  static StateMachine::LogPosition next_position(const StateMachine& machine) {
    return {.index = machine.applied().next(), .term = Term(1)};
  }

  void check_tag(BytesView encoded) const {
    BytesView rest = encoded;
    const auto tag = take_stream_tag(rest);
    if (!tag) return;
    Bytes again;
    encode(*tag, again);
    KV_CHECK(again.append(rest) == encoded, "a tag must have one encoding");
    const auto saved = second_.saved_replies().find(tag->proxy, tag->stream, UINT64_MAX);
    const bool is_saved = !saved.empty() && saved.back().index == second_.applied();
    KV_CHECK(tag->is_blocking || is_saved != second_.is_fenced(second_.applied()),
             "a write of a proxy must be either refused or saved");
  }

  void apply(BytesView payload) {
    Bytes first_reply;
    encode(first_.apply(next_position(first_), payload), first_reply);
    Bytes second_reply;
    encode(second_.apply(next_position(second_), payload), second_reply);
    KV_CHECK(first_reply == second_reply, "write replies must match");
    KV_CHECK(decode_reply(first_reply), "encoded reply must decode");
  }

  fuzz::StepClock clock_;
  MapTable first_table_;
  MapTable second_table_;
  StateMachine first_{first_table_};
  StateMachine second_{second_table_};
  script::LuaEngine first_scripts_;
  script::LuaEngine second_scripts_;
  WallMillis now_ = kStartMs;
};

// Builds a command from its syntax, which reaches every option, or else from random words. Most of
// these come from a small vocabulary, so commands often share keys.
fuzz::Words generate_words(fuzz::FuzzInput& input) {
  const auto commands = data_commands();
  const std::uint8_t name = input.byte();
  if (name >= 0xD0)
    return fuzz::EntryCost::generate(*commands[input.varint() % commands.size()], input);
  std::vector<BytesView> args = {name < 0xC0 ? commands[name % commands.size()]->name
                                             : input.string()};
  for (unsigned words = input.byte() % 8; words > 0; --words) {
    constexpr std::array<BytesView, 32> kWords = {
        "a",    "b",    "c",       "GET",     "NX",      "XX",     "EX",    "PX",
        "EXAT", "PXAT", "KEEPTTL", "GT",      "LT",      "0",      "1",     "-1",
        "10",   "100",  "LIMIT",   "PERSIST", "SET",     "*",      "[a-c]", "9223372036854775807",
        "-",    "+",    "COUNT",   "BLOCK",   "STREAMS", "STREAM", "$",     "MAXLEN"};
    const std::uint8_t word = input.byte();
    args.push_back(word < 0xC0 ? kWords[word % kWords.size()] : input.string());
  }
  return {args.begin(), args.end()};
}

// Returns an encoded command, or an empty string if the command is invalid.
Bytes generate_command(fuzz::FuzzInput& input) {
  const fuzz::Words words = generate_words(input);
  const std::vector<BytesView> args(words.begin(), words.end());
  Bytes encoded;
  const auto info = encode_request(args, kLimits, encoded);
  if (!info) return {};
  const auto inspected = inspect_request(encoded);
  KV_CHECK(inspected && inspected->is_write == info->is_write,
           "encoded request must pass validation");
  return encoded;
}

void fuzz_transaction(fuzz::FuzzInput& input, ReplicaPair& replicas) {
  std::vector<Bytes> commands;
  for (unsigned count = input.byte() % 10; count > 0; --count) {
    if (Bytes encoded = generate_command(input); !encoded.empty())
      commands.push_back(std::move(encoded));
  }
  std::vector<Watched> watched;
  if (input.flag()) watched.push_back({Bytes(input.string()), input.varint()});
  Bytes request;
  if (encode_transaction(watched, commands, kLimits, request)) replicas.run(request);
}

void fuzz_cost(fuzz::FuzzInput& input) {
  fuzz::EntryCost cost;
  const auto commands = data_commands();
  for (unsigned count = input.byte() % 8; count > 0; --count) {
    const unsigned choice = input.byte();
    fuzz::Words words = fuzz::EntryCost::generate(*commands[choice % commands.size()], input);
    if (input.flag()) words.insert(words.begin(), {"KV.ONCE", "m", std::to_string(input.byte())});
    const auto violation = cost.check(fuzz::EntryCost::encode(words));
    if (violation) fmt::print(stderr, "{}: {}\n", fmt::join(words, " "), *violation);
    KV_CHECK(!violation, "the cost of a direct entry must be bounded");
  }
}

void run(fuzz::FuzzInput input) {
  ReplicaPair replicas;
  while (!input.at_end()) {
    switch (input.byte() % 8) {
      case 0:
        replicas.run(input.string());
        break;
      case 1:
        replicas.advance_time(input.varint());
        break;
      case 2:
        fuzz_transaction(input, replicas);
        break;
      case 3:
        if (input.byte() >= 0xE0) fuzz_cost(input);  // rarely, because it is slow
        break;
      default:
        replicas.run(generate_command(input));
    }
  }
  replicas.check();
}

}  // namespace
}  // namespace kvcluster::kv

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  kvcluster::kv::run({data, size});
  return 0;
}

// Under the sanitizers, building the large state takes longer than one input may run.
extern "C" int LLVMFuzzerInitialize(int* /*argc*/, char*** /*argv*/) {
  const kvcluster::fuzz::EntryCost cost;
  return 0;
}
