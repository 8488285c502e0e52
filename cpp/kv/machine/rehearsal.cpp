#include "kv/machine/rehearsal.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <span>
#include <tuple>
#include <vector>

#include "kv/big_endian.hpp"
#include "kv/collection/hash.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/machine/running_request.hpp"
#include "kv/state/overflow.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

// Larger work stalls the event loop even when its data is in memory, and must not do so repeatedly.
Limits rehearsal_limits(Limits limits) {
  limits.max_execution_time =
      std::min<Duration>(limits.max_execution_time, std::chrono::milliseconds(50));
  limits.max_memory_bytes = std::min<std::size_t>(limits.max_memory_bytes, 32U << 20U);
  return limits;
}

// The time to ask the kernel about a record, or to copy the state, in bytes of Meter::work().
constexpr std::size_t kRehearsalStepWork = 2048;

using PageNumbers = std::vector<std::uint64_t>;

PageNumbers owned_pages(BytesView bytes) {
  const Page page(bytes);
  PageNumbers owned;
  append_owned_pages(page, 0, page.size(), owned);
  return owned;
}

// The parts of page trees that a command has read.
struct ReadPages {
  explicit ReadPages(const std::map<std::uint64_t, BytesView>& read) : pages(read) {
    for (const auto& [number, bytes] : pages) {
      bool follows_leaf = false;
      for (const std::uint64_t child : owned_pages(bytes)) {
        parents.emplace(child, number);
        const auto found = pages.find(child);
        const bool is_leaf = found != pages.end() && Page(found->second).is_leaf();
        if (std::exchange(follows_leaf, is_leaf) && is_leaf) ++adjacent_leaves;
      }
    }
  }

  // Returns the siblings of a page and of its ancestors. The nearest one is last.
  [[nodiscard]] PageNumbers subtrees_around(std::uint64_t page) const {
    PageNumbers subtrees;
    for (; parents.contains(page); page = parents.at(page)) {
      const PageNumbers row = owned_pages(pages.at(parents.at(page)));
      const auto own = static_cast<std::size_t>(std::ranges::find(row, page) - row.begin());
      for (std::size_t distance = 1; distance < row.size(); ++distance) {
        if (own + distance < row.size()) subtrees.push_back(row[own + distance]);
        if (distance <= own) subtrees.push_back(row[own - distance]);
      }
    }
    std::ranges::reverse(subtrees);
    return subtrees;
  }

  const std::map<std::uint64_t, BytesView>& pages;
  absl::flat_hash_map<std::uint64_t, std::uint64_t> parents;
  std::size_t adjacent_leaves = 0;
};

}  // namespace

Rehearsal::Rehearsal(const StateMachine& state, const Limits& limits, ScriptEngine& scripts)
    : state_(state),
      scripts_(scripts),
      max_request_time_(limits.max_execution_time),
      limits_(rehearsal_limits(limits)) {
  state_.keyspace().usage().set_paused(true);
}

Rehearsal::~Rehearsal() { state_.keyspace().usage().set_paused(false); }

void Rehearsal::within_limits(absl::FunctionRef<void()> work) {
  const Meter::Scope scope(state_.keyspace().meter(), limits_);
  try {
    work();
  } catch (const LimitExceeded&) {
    return;  // the real run waits for any further cold record
  }
}

void Rehearsal::on_copy(absl::FunctionRef<void(Executor&)> work) {
  state_.keyspace().meter().tick_bytes(kRehearsalStepWork);
  pages_.clear();
  DryRun copy = state_.dry_run_on(*this, &scripts_);
  skip_if_cold([&] { work(copy.executor_); });
  for (const SpaceSpec& spec : kSpaces) {
    for (const auto& [key, value] : copy.overlay().changes(spec.space)) {
      if (!value) request(spec.space, key, Access::kErase);
    }
  }
}

void Rehearsal::run(absl::FunctionRef<void(Keyspace&)> work) {
  within_limits([&] { on_copy([&](Executor& executor) { work(executor.keyspace()); }); });
}

// --- requests ---

void Rehearsal::run_request(BytesView encoded, std::uint64_t random_seed) {
  draws_ = {.seed = random_seed, .is_fixed = true};
  take_past_tag(encoded);  // most of the records that it reads are still in the table
  run_entry(state_.applied().next(), {.request = encoded});
}

void Rehearsal::run_entry(Index index, const CommandEntry& entry) {
  index_ = index;
  time_ = entry.time;
  BytesView encoded = entry.request;
  if (encoded.empty() || encoded.size() > limits_.max_memory_bytes) return;
  const RunningRequest::Scope running(encoded, max_request_time_);
  take_acl_check(encoded);
  within_limits([&] { run_parts(encoded); });
}

// Each command runs on its own copy of the state, so that a cold record holds up no other.
void Rehearsal::run_parts(BytesView encoded) {
  const Operation operation = validated(peek_operation(encoded));
  if (operation == Operation::kOnce) {
    const OnceRequest once = validated(decode_once(encoded));
    bool will_run = true;
    on_copy([&](Executor& executor) {
      const std::optional<Bytes> session = executor.session_of(once);
      will_run = session && !executor.reply_to_duplicate(*session, once);
      if (will_run) executor.run_in_session(*session, once, [](BytesView) { return Reply::nil(); });
    });
    if (will_run) run_parts(once.request);
    return;
  }
  if (operation == Operation::kTransaction) {
    const TransactionRequest transaction = validated(decode_transaction(encoded));
    for (const auto& watched : transaction.watched) request_key(watched.database, watched.key);
    for (const BytesView part : transaction.requests) run_parts(part);
    return;
  }
  const auto command = decode_request(encoded);
  if (!command) return;
  if (operation == Operation::kEffects) {
    for (const BytesView part : std::span(command->args).subspan(1)) run_parts(part);
  } else if (operation == Operation::kImportApply) {
    for (const BytesView part : import_writes(*command)) run_parts(part);
  } else if (request_keys(*command)) {
    run_command(*command);
  }
}

void Rehearsal::run_command(const Request& command) {
  on_copy([&](Executor& executor) {
    Keyspace& copy = executor.keyspace();
    const std::uint64_t garbage = copy.garbage_count();
    executor.begin_entry(index_, {.time = time_}, /*needs_reply=*/true);
    ScriptEffects effects;
    WriteContext context = executor.begin_command();
    context.draws = draws_;
    context.scripts = &scripts_;
    if (find_operation(command.operation)->runs_lua) context.effects = &effects;
    std::ignore = call_handler(WriteContext(context), command);
    draws_ = context.draws;
    // An entry starts to free the collections that it has deleted.
    if (copy.garbage_count() > garbage)
      reclaim(copy, /*time=*/0, Executor::kEntryBudget + 2 * copy.records().write_cost());
  });
}

bool Rehearsal::request_key(Database database, BytesView key) const {
  const TableKey position(state_.keyspace().databases().partitions[database], key);
  return request(Space::kData, position.view(), Access::kGet);
}

// The command itself would find one cold key in each rehearsal.
bool Rehearsal::request_keys(const Request& command) const {
  bool are_present = true;
  if (calls_script(command.operation)) {
    const auto keys = std::span(command.args)
                          .subspan(kScriptArgs.min, static_cast<std::size_t>(command.numbers[0]));
    for (const BytesView key : keys) are_present &= request_key(command.database, key);
  }
  const KeyPositions positions = find_operation(command.operation)->args.keys;
  for (std::size_t i = 0; i < command.args.size(); ++i) {
    if (command.operation == Operation::kEvict) {
      are_present &= request(Space::kData, command.args[i], Access::kGet);
    } else if (command.operation == Operation::kRevisions ||
               is_key_at(positions, i, command.args.size())) {
      are_present &= request_key(command.database, command.args[i]);
    }
  }
  return are_present;
}

// --- expired keys and garbage ---

void Rehearsal::run_reclaim(WallMillis time, std::uint64_t budget) {
  run([&](Keyspace& copy) { reclaim(copy, std::max(time, state_.cluster_time()), budget); });
}

// Frees one item at a time, and drops those that are cold, because the others do not depend on
// them.
void Rehearsal::reclaim(Keyspace& copy, WallMillis time, std::uint64_t budget) const {
  if (time < copy.import_state().holds_expiry_until()) time = 0;
  Bytes last_key;  // a hash is due once for each field
  for (std::uint64_t total = 0; total < budget;) {
    const std::uint64_t writes = copy.writes();
    const auto due = copy.expiry_index().first_due(time);
    if (!due || std::exchange(last_key, due->key) != due->key) pages_.clear();
    std::uint64_t cost = record_cost(due ? 0 : Page::kMaxBytes);  // an estimate, for a cold item
    const bool is_freed = (!due || request(Space::kData, due->key, Access::kGet)) &&
                          skip_if_cold([&] { cost = copy.reclaim(time, 1, MutableHash::purge); });
    // Garbage has already left its stack.
    if (due && !is_freed) copy.expiry_index().update(due->key, due->time, 0);
    if (copy.writes() == writes) {
      if (copy.sessions().deadline(time) <= time) request_oldest_sessions(budget - total);
      return;
    }
    total += cost;
  }
}

void Rehearsal::request_oldest_sessions(std::uint64_t budget) const {
  std::size_t count = 0;
  scan(Space::kSessionUse, {}, [&](BytesView entry, BytesView) {
    request(Space::kSession, entry.substr(sizeof(WallMillis)), Access::kGet);
    return ++count * record_cost(0) < budget;
  });
}

// --- the table of the copies ---

bool Rehearsal::request(Space space, BytesView key, Access access) const {
  std::pair record(space, Bytes(key));
  if (access == Access::kGet && present_.contains(record)) return true;
  state_.keyspace().meter().tick_bytes(kRehearsalStepWork);
  if (!state_.table().request(space, key, access)) {
    met_cold_record_ = true;
    return false;
  }
  ++records_in_memory_;
  present_.insert(std::move(record));
  return true;
}

std::optional<BytesView> Rehearsal::get(Space space, BytesView key) const {
  const std::uint64_t page = space == Space::kPage ? read_big_endian(key) : 0;  // 0 is not a page
  if (!request(space, key, Access::kGet)) {
    if (page != 0) request_sibling_pages(page);
    throw ColdRecord();
  }
  const std::optional<BytesView> value = state_.table().get(space, key);
  if (page != 0 && value) pages_.emplace(page, *value);
  return value;
}

void Rehearsal::scan(Space space, BytesView from, const Visitor& visitor) const {
  const auto count_and_visit = [&](BytesView key, BytesView value) {
    ++records_in_memory_;
    return visitor(key, value);
  };
  if (state_.table().try_scan(space, from, count_and_visit)) return;
  met_cold_record_ = true;
  throw ColdRecord();
}

// The window grows with the number of adjacent leaves that were read, so a range takes few
// rehearsals and a lookup requests no other page.
void Rehearsal::request_sibling_pages(std::uint64_t cold_page) const {
  constexpr std::size_t kWindowPerLeaf = 4;
  const ReadPages read(pages_);
  std::size_t window = kWindowPerLeaf * read.adjacent_leaves;
  if (window == 0) return;
  for (PageNumbers stack = read.subtrees_around(cold_page); !stack.empty() && window > 0;) {
    const Bytes key = big_endian_bytes(stack.back());
    if (!pages_.contains(stack.back())) --window;
    stack.pop_back();
    if (!request(Space::kPage, key, Access::kGet)) continue;
    if (const auto page = state_.table().get(Space::kPage, key))
      std::ranges::reverse_copy(owned_pages(*page), std::back_inserter(stack));
  }
}

}  // namespace kvcluster::kv
