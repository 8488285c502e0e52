#include "kv/entry_work.hpp"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "kv/operation.hpp"
#include "kv/request_format.hpp"

namespace kvcluster::kv {
namespace {

// Follows the lengths of the values along the commands.
class ChangedValues {
 public:
  ChangedValues(const Keyspace& keyspace, WallMillis now) : keyspace_(keyspace), now_(now) {}

  // False: enough was changed before.
  [[nodiscard]] bool take(const Request& request) {
    const OperationSpec& operation = *find_operation(request.operation);
    const KeyPositions keys = operation.args.keys;
    if (request.operation == Operation::kSwapDatabases) {
      std::swap(partitions_[static_cast<Database>(request.numbers[0])],
                partitions_[static_cast<Database>(request.numbers[1])]);
    }
    if (operation.write == nullptr || keys == KeyPositions::kNone) return true;
    database_ = request.database;
    if (request.operation == Operation::kRename || request.operation == Operation::kCopy) {
      const std::uint64_t length = length_of(request.args[0]);
      const bool moves = request.operation == Operation::kRename;
      return change(request.args[1], length) && (!moves || change(request.args[0], 0));
    }
    if (request.operation == Operation::kMove || request.operation == Operation::kCopyToDatabase) {
      const std::uint64_t length = length_of(request.args[0]);
      database_ = static_cast<Database>(request.numbers[0]);
      return change(request.args.back(), length);
    }
    if (request.operation == Operation::kBitCombine) {
      std::uint64_t longest = 0;
      for (const BytesView key : request.args) longest = std::max(longest, length_of(key));
      unhashed_ = std::min(unhashed_, longest / 2);  // the sources are only read
      return change(request.args[0], longest);
    }
    for (std::size_t i = 0; i < request.args.size(); ++i) {
      if (!is_key_at(keys, i, request.args.size())) continue;
      const std::uint64_t old = length_of(request.args[i]);
      std::uint64_t length = old;
      if (operation.length != nullptr) length = operation.length(request, old);
      if (keys == KeyPositions::kEverySecond) length = request.args[i + 1].size();
      if (!change(request.args[i], length)) return false;
    }
    return true;
  }

 private:
  std::uint64_t& length_of(BytesView key) {
    const auto [at, is_new] = lengths_.try_emplace(std::pair(partitions_[database_], key), 0);
    if (is_new) {
      at->second =
          keyspace_.find(*keyspace_.databases().owner_of(partitions_[database_]), key, now_)
              .record.value.size();
      // Its hash may have to be computed once more, which is half of what a change takes.
      unhashed_ += at->second / 2;
    }
    return at->second;
  }
  bool change(BytesView key, std::uint64_t length) {
    length_of(key) = length;
    const std::uint64_t more = length + std::exchange(unhashed_, 0);
    const bool enough = more > 0 && bytes_ > kMaxChangedBytes;
    bytes_ += more;
    return !enough;
  }

  const Keyspace& keyspace_;
  WallMillis now_;
  Database database_ = 0;  // of the key at hand
  std::array<Partition, kDatabases> partitions_ = keyspace_.databases().partitions;
  absl::flat_hash_map<std::pair<Partition, BytesView>, std::uint64_t> lengths_;
  std::uint64_t unhashed_ = 0;  // of the next change
  std::uint64_t bytes_ = 0;
};

// Whatever the length of the value was.
bool may_reach_far(Operation operation) {
  return operation == Operation::kSetRange || operation == Operation::kSetBit ||
         operation == Operation::kIncrementFloat || operation == Operation::kWriteBitFields ||
         operation == Operation::kSketchAdd || operation == Operation::kSketchMerge;
}

// Where no value is long, nor can become so, there is no need to look at each. Nearly always.
bool is_surely_little(const Keyspace& keyspace, std::span<const Request> requests) {
  const std::uint64_t longest = keyspace.longest_value();
  std::uint64_t brought = 0;
  std::uint64_t old = 0;
  std::uint64_t rewritten = 0;  // values, of which an unknown part is old
  for (const Request& request : requests) {
    const OperationSpec& operation = *find_operation(request.operation);
    if (operation.write == nullptr) continue;
    if (may_reach_far(request.operation)) return false;
    for (const BytesView argument : request.args) brought += argument.size();
    old += request.args.size() * longest / 2;
    const bool brings = operation.length != nullptr && request.operation != Operation::kAppend;
    if (!brings && operation.args.keys != KeyPositions::kEverySecond) ++rewritten;
  }
  return brought + old + rewritten * (longest + brought) <= kMaxChangedBytes;
}

}  // namespace

bool changes_too_much(const Keyspace& keyspace, WallMillis now, std::span<const Request> requests) {
  const bool is_one = requests.size() == 1 && requests.front().args.size() <= 2;
  if (is_one || is_surely_little(keyspace, requests)) return false;
  ChangedValues values(keyspace, now);
  return !std::ranges::all_of(requests,
                              [&](const Request& request) { return values.take(request); });
}

Reply too_much_changed() {
  return Reply::error(fmt::format(
      "ERR this would keep the other clients waiting: the values that it changes come to more than "
      "{} MiB, each counted as often as it is changed; send fewer commands, or keys, at a time",
      kMaxChangedBytes >> 20U));
}

}  // namespace kvcluster::kv
