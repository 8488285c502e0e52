// SORT: orders the elements of a list, set or sorted set by their own values or by external keys.
//
// The request holds the destination (if any), the source key and the raw options.
#include <algorithm>
#include <compare>
#include <expected>
#include <forward_list>
#include <tuple>

#include "kv/acl/user.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/hash.hpp"
#include "kv/collection/item_buffer.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/sort_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kSortCode{153};

struct SortEntry {
  BytesView element;
  std::size_t original_index;       // breaks ties
  double number = 0;                // numeric sort weight
  std::optional<BytesView> text{};  // sort weight with ALPHA
};
using SortEntries = std::vector<SortEntry>;
// Owns contiguous copies of the chunked strings read by pattern lookups.
using StringCopies = std::forward_list<Bytes>;
// Views into the keyspace or StringCopies. An entry is nullopt if its GET pattern found no value.
using SortedValues = std::vector<std::optional<BytesView>>;

std::optional<BytesView> look_up_pattern(const ReadContext& context, const SortPattern& pattern,
                                         BytesView element, StringCopies& copies) {
  if (pattern.kind == SortPattern::Kind::kElement) return element;
  if (pattern.kind == SortPattern::Kind::kNone) return std::nullopt;
  const Bytes key = Bytes(pattern.prefix).append(element).append(pattern.suffix);
  KeyLookup lookup;
  skip_if_cold([&] { lookup = context.find(key); });
  context.meter().tick_bytes(key.size() + pattern.field.size());
  if (!lookup.live) return std::nullopt;
  if (pattern.field.empty()) {
    if (is_wrong_type(lookup)) return std::nullopt;
    const StringValue value(context.keyspace, lookup);
    if (const auto bytes = value.inline_bytes()) return bytes;
    return copies.emplace_front(value.read());
  }
  if (lookup.record.type != RecordType::kHash) return std::nullopt;
  const Sequence::Position place =
      Hash(context.keyspace, lookup.record.value, context.now).find(pattern.field);
  return place.found ? std::optional(place.item.value) : std::nullopt;
}

// Unlike a score, a weight may be empty or begin with spaces.
std::optional<double> parse_sort_weight(BytesView text) {
  if (text.empty()) return 0;
  return parse_score(text.substr(std::min(text.find_first_not_of(" \t\n\v\f\r"), text.size())));
}

RankRange limit_range(const SortOptions& options, std::uint64_t size) {
  const std::uint64_t first =
      std::min(static_cast<std::uint64_t>(std::max<std::int64_t>(options.offset, 0)), size);
  const std::uint64_t limit = options.count < 0 ? size : static_cast<std::uint64_t>(options.count);
  return {.first = first, .count = std::min(limit, size - first)};
}

SortEntries read_sort_entries(const ReadContext& context, const Record& record, Direction direction,
                              RankRange part) {
  auto entries = metered_reserve<SortEntry>(context.meter(), part.count);
  const Sequence items(context.keyspace, record.value);
  items.for_each(direction, part.first, part.count, [&](const Item& item) {
    BytesView element = item.value;
    if (record.type == RecordType::kSet) element = name_of(items, item);
    if (record.type == RecordType::kSortedSet) element = decode_scored_member(item).member;
    metered_push(context.meter(), entries, {element, entries.size()});
  });
  return entries;
}

std::expected<void, Reply> sort_by_weight(const ReadContext& context, const SortOptions& options,
                                          SortEntries& entries) {
  StringCopies copies;
  for (SortEntry& entry : entries) {
    const auto weight = look_up_pattern(context, options.by, entry.element, copies);
    context.meter().tick_bytes(weight.value_or("").size());
    if (options.alphabetic) {
      entry.text = weight;
    } else if (const auto number = parse_sort_weight(weight.value_or(""))) {
      entry.number = *number;
    } else {
      return std::unexpected(Reply::error("ERR One or more scores can't be converted into double"));
    }
  }
  std::ranges::sort(entries, [&](const SortEntry& a, const SortEntry& b) {
    context.meter().tick_bytes(
        std::min(a.text.value_or(a.element).size(), b.text.value_or(b.element).size()));
    const std::partial_ordering order =
        options.alphabetic ? a.text <=> b.text
                           : std::tie(a.number, a.element) <=> std::tie(b.number, b.element);
    if (std::is_eq(order)) return a.original_index < b.original_index;
    return std::is_lt(order) != options.descending;
  });
  return {};
}

// Returns the sorted entries selected by LIMIT.
std::expected<SortEntries, Reply> sorted_entries(const ReadContext& context, const Record& record,
                                                 const SortOptions& options) {
  const RankRange part = limit_range(options, record_item_count(record));
  if (options.by.kind == SortPattern::Kind::kNone) {
    return read_sort_entries(context, record,
                             options.descending ? Direction::kBackward : Direction::kForward, part);
  }
  SortEntries entries =
      read_sort_entries(context, record, Direction::kForward, {.count = record_item_count(record)});
  KV_TRY(sort_by_weight(context, options, entries));
  entries.resize(part.first + part.count);
  entries.erase(entries.begin(), entries.begin() + static_cast<std::ptrdiff_t>(part.first));
  return entries;
}

// Returns the source key followed by the options.
Arguments sort_args(const Request& request) {
  return std::span(request.args).subspan(is_write(request.operation) ? 1 : 0);
}

Result<SortOptions> sort_options_of(const Request& request) {
  return parse_sort_options(sort_args(request).subspan(1));
}

std::expected<SortedValues, Reply> sorted_values(const ReadContext& context, const Request& request,
                                                 StringCopies& copies) {
  const KeyLookup lookup = context.find(sort_args(request).front());
  if (!lookup.live) return SortedValues();
  const RecordType type = lookup.record.type;
  if (type != RecordType::kList && type != RecordType::kSet && type != RecordType::kSortedSet) {
    return std::unexpected(wrong_type());
  }
  SortOptions options = *sort_options_of(request);
  if (type == RecordType::kSet && options.by.kind == SortPattern::Kind::kNone) {
    options.by = {};  // a set has no order to preserve
    options.alphabetic = true;
  }
  const auto entries = sorted_entries(context, lookup.record, options);
  if (!entries) return std::unexpected(entries.error());
  const std::size_t count = entries->size() * std::max<std::size_t>(options.get.size(), 1);
  context.meter().charge(count * sizeof(SortedValues::value_type));
  SortedValues values;
  values.reserve(count);
  for (const SortEntry& entry : *entries) {
    if (options.get.empty()) values.emplace_back(entry.element);
    for (const SortPattern& pattern : options.get) {
      context.meter().tick();
      values.push_back(look_up_pattern(context, pattern, entry.element, copies));
    }
  }
  return values;
}

Reply sort_ro(const ReadContext& context, const Request& request) {
  StringCopies copies;
  const auto values = sorted_values(context, request, copies);
  if (!values) return values.error();
  Meter& meter = context.meter();
  std::vector<Reply> replies = metered_reserve(meter, values->size());
  for (const auto& value : *values) {
    replies.push_back(value ? meter.bulk(*value) : charged(meter, Reply::nil()));
  }
  return Reply::array(std::move(replies));
}

Reply sort_store(const WriteContext& context, const Request& request) {
  StringCopies copies;
  const auto values = sorted_values(context.read_context(), request, copies);
  if (!values) return values.error();
  ItemBuffer elements(context.meter(), values->size());
  for (const auto& value : *values) elements.add({{}, value.value_or("")});
  MutableSequence list(context.keyspace, {});
  list.assign(elements.items());
  return store_result(context, request.args[0], RecordType::kList, list);
}

Status parse_sort(Call& call, Request& request) {
  const auto options = parse_sort_options(call.args.subspan(2));
  if (!options) return std::unexpected(options.error());
  if (options->destination && !is_write(request.operation)) return syntax_error();
  KV_TRY(parse_verbatim(call, request));
  if (options->destination) {
    request.args.insert(request.args.begin(), *options->destination);
  } else {
    request.operation = kSortCode;
  }
  return {};
}

bool is_valid_sort(const Request& request) { return sort_options_of(request).has_value(); }

std::vector<KeyAccess> sort_source_key(Arguments args) { return {{args[1], access::kRead}}; }

std::vector<KeyAccess> sort_keys(Arguments args) {
  std::vector<KeyAccess> accesses = sort_source_key(args);
  const auto options = parse_sort_options(args.subspan(2));
  if (options && options->destination) accesses.push_back({*options->destination, access::kWrite});
  return accesses;
}

}  // namespace

constexpr CommandFamily kSortCommands = {
    {{.code = kSortCode, .read = sort_ro, .args = kKeyAndAnyValues, .validate = is_valid_sort},
     {with_key_finder(sort_source_key, {"sort_ro",
                                        "key [BY pattern] [LIMIT offset count] [GET pattern [GET "
                                        "pattern ...]] [ASC|DESC] [ALPHA]",
                                        kReadonly | kMovableKeys | kDangerous | kSorts, "list",
                                        "Like SORT, but read-only.", parse_sort})}},
    {{.code = Operation{93},
      .write = sort_store,
      .args = {2, kAnyCount, KeyPositions::kFirstTwo},
      .validate = is_valid_sort,
      .events = {'l', "sortstore"}},
     {with_key_finder(
         sort_keys, {"sort",
                     "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] "
                     "[ASC|DESC] [ALPHA] [STORE destination]",
                     kWrite | kDenyOom | kMovableKeys | kDangerous | kSorts | kOverwrites, "list",
                     "Sorts a list, set or sorted set. Returns the result or stores it as a list.",
                     parse_sort})}},
};

}  // namespace kvcluster::kv
