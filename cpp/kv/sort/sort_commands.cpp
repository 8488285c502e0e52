// SORT: the elements of a list, set or sorted set, ordered by themselves or by other keys.
//
// A request has the destination, if any, the key, and then the client's options as words.
#include <algorithm>
#include <compare>
#include <expected>
#include <tuple>

#include "kv/collection/collection.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/command_table.hpp"
#include "kv/sort/sort_options.hpp"
#include "kv/user.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// So many bytes are sorted, hashed or stored in the time of a look at one record.
constexpr std::size_t kSortedBytesOfARecord = 256;

struct SortEntry {
  BytesView element;
  std::size_t place;                // before sorting: breaks ties
  double number = 0;                // its weight
  std::optional<BytesView> text{};  // its weight with ALPHA
};
using SortEntries = std::vector<SortEntry>;
// Views into the keyspace; nullopt: GET found nothing.
using SortedValues = std::vector<std::optional<BytesView>>;

// Counts its work; the caller asks the budget whether it may go on.
std::optional<BytesView> look_up_pattern(const Reading& reading, const SortPattern& pattern,
                                         BytesView element) {
  if (pattern.kind == SortPattern::Kind::kElement) return element;
  if (pattern.kind == SortPattern::Kind::kNothing) return std::nullopt;
  const Bytes key = Bytes(pattern.prefix).append(element).append(pattern.suffix);
  const Slot slot = reading.find(key);
  reading.budget.spend(1 + pattern.field.size() / kSortedBytesOfARecord +
                       (slot.live ? slot.record.value.size() : 0) / ReplyBudget::kBytesOfARecord);
  const RecordType wanted = pattern.field.empty() ? RecordType::kString : RecordType::kHash;
  if (!slot.live || slot.record.type != wanted) return std::nullopt;
  if (pattern.field.empty()) return slot.record.value;
  const Sequence::Place place =
      find_name(Sequence(reading.keyspace, slot.record.value), pattern.field);
  return place.found ? std::optional(place.item.value) : std::nullopt;
}

bool may_sort_bytes(ReplyBudget& budget, std::optional<BytesView> value) {
  return budget.afford(value.value_or("").size() / kSortedBytesOfARecord);
}

// Unlike a score, a weight may be empty or begin with spaces.
std::optional<double> parse_sort_weight(BytesView text) {
  if (text.empty()) return 0;
  return parse_score(text.substr(std::min(text.find_first_not_of(" \t\n\v\f\r"), text.size())));
}

Part part_within_limit(const SortOptions& options, std::uint64_t size) {
  const std::uint64_t first =
      std::min(static_cast<std::uint64_t>(std::max<std::int64_t>(options.offset, 0)), size);
  const std::uint64_t most = options.count < 0 ? size : static_cast<std::uint64_t>(options.count);
  return {.first = first, .count = std::min(most, size - first)};
}

std::expected<SortEntries, Reply> read_sort_entries(const Reading& reading, const Record& record,
                                                    Direction direction, Part part) {
  if (!reading.budget.afford(part.count)) return std::unexpected(too_many_items());
  SortEntries entries;
  if (part.count == 0) return entries;
  entries.reserve(part.count);
  const Sequence items(reading.keyspace, record.value);
  items.visit(direction, part.first, [&](const Item& item) {
    BytesView element = item.value;
    if (record.type == RecordType::kSet) element = name_of(items, item);
    if (record.type == RecordType::kSortedSet) element = scored(item).member;
    if (!may_sort_bytes(reading.budget, element)) return false;
    entries.push_back({element, entries.size()});
    return entries.size() < part.count;
  });
  if (entries.size() < part.count) return std::unexpected(too_many_items());
  return entries;
}

std::expected<void, Reply> sort_by_weight(const Reading& reading, const SortOptions& options,
                                          SortEntries& entries) {
  for (SortEntry& entry : entries) {
    const auto weight = look_up_pattern(reading, options.by, entry.element);
    if (!may_sort_bytes(reading.budget, weight)) return std::unexpected(too_many_items());
    if (options.alphabetic) {
      entry.text = weight;
    } else if (const auto number = parse_sort_weight(weight.value_or(""))) {
      entry.number = *number;
    } else {
      return std::unexpected(Reply::error("ERR One or more scores can't be converted into double"));
    }
  }
  std::ranges::sort(entries, [&](const SortEntry& a, const SortEntry& b) {
    const std::partial_ordering order =
        options.alphabetic ? a.text <=> b.text
                           : std::tie(a.number, a.element) <=> std::tie(b.number, b.element);
    if (std::is_eq(order)) return a.place < b.place;
    return std::is_lt(order) != options.descending;
  });
  return {};
}

// Those within LIMIT, in order.
std::expected<SortEntries, Reply> sorted_entries(const Reading& reading, const Record& record,
                                                 const SortOptions& options) {
  const Part part = part_within_limit(options, items_of(record));
  if (options.by.kind == SortPattern::Kind::kNothing) {
    return read_sort_entries(reading, record,
                             options.descending ? Direction::kBackward : Direction::kForward, part);
  }
  auto entries =
      read_sort_entries(reading, record, Direction::kForward, {.count = items_of(record)});
  if (!entries) return entries;
  KV_TRY(sort_by_weight(reading, options, *entries));
  const auto kept = std::span(*entries).subspan(part.first, part.count);
  return SortEntries(kept.begin(), kept.end());
}

// The key, then the options.
Arguments sort_words(const Request& request) {
  return std::span(request.args).subspan(is_write(request.operation) ? 1 : 0);
}

Result<SortOptions> sort_options_of(const Request& request) {
  return parse_sort_options(sort_words(request).subspan(1));
}

std::expected<SortedValues, Reply> sorted_values(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(sort_words(request).front());
  if (!slot.live) return SortedValues();
  const RecordType type = slot.record.type;
  if (type != RecordType::kList && type != RecordType::kSet && type != RecordType::kSortedSet) {
    return std::unexpected(wrong_type());
  }
  SortOptions options = *sort_options_of(request);
  if (type == RecordType::kSet && options.by.kind == SortPattern::Kind::kNothing) {
    options.by = {};  // a set has no order to keep
    options.alphabetic = true;
  }
  const auto entries = sorted_entries(reading, slot.record, options);
  if (!entries) return std::unexpected(entries.error());
  if (!may_look_at(reading.budget, entries->size() * options.get.size()))
    return std::unexpected(too_many_items());
  SortedValues values;
  for (const SortEntry& entry : *entries) {
    if (options.get.empty()) values.emplace_back(entry.element);
    for (const SortPattern& pattern : options.get) {
      values.push_back(look_up_pattern(reading, pattern, entry.element));
      if (!may_sort_bytes(reading.budget, values.back())) return std::unexpected(too_many_items());
    }
  }
  return values;
}

Reply sort_and_answer(const Reading& reading, const Request& request) {
  const auto values = sorted_values(reading, request);
  if (!values) return values.error();
  std::vector<Reply> replies;
  for (const auto& value : *values) {
    if (value && !reading.budget.take(value->size())) return reply_too_large();
    replies.push_back(value ? Reply::bulk(*value) : Reply::nil());
  }
  return Reply::array(std::move(replies));
}

// Requires: an empty list.
void fill_list(ChangingSequence& list, const std::vector<Bytes>& elements) {
  std::vector<Item> items;
  std::size_t bytes = 0;
  for (const Bytes& element : elements)
    bytes += encoded_bytes(items.emplace_back(BytesView(), element));
  if (bytes >= Sequence::kOwnPageBytes) return list.assign_pages(items);
  for (const Item& item : items) list.insert(list.at(list.size()), item);
}

Reply sort_and_store(const Writing& writing, const Request& request) {
  const auto values = sorted_values(writing.reading(), request);
  if (!values) return values.error();
  if (!may_change(writing.budget, values->size() / kItemsBuiltAsOne)) return too_many_items();
  std::vector<Bytes> elements;  // the views end with the first change
  for (const auto& value : *values) elements.emplace_back(value.value_or(""));
  replace_all(writing, request.args[0]);
  if (elements.empty()) return Reply::integer(0);
  ChangingSequence list(writing.keyspace, {});
  fill_list(list, elements);
  store(writing, request.args[0], RecordType::kList, list);
  return Reply::integer(std::ssize(elements));
}

Status parse_sort(Call& call, Request& request) {
  const auto options = parse_sort_options(call.args.subspan(2));
  if (!options) return std::unexpected(options.error());
  if (options->destination && !is_write(request.operation)) return syntax_error();
  KV_TRY(parse_as_given(call, request));
  if (options->destination) {
    request.args.insert(request.args.begin(), *options->destination);
  } else {
    request.operation = Operation::kSort;
  }
  return {};
}

bool sort_fits(const Request& request) { return sort_options_of(request).has_value(); }

// With GET even a short list can make a long reply: it counts as the longest MGET.
std::size_t sort_reply_values(const Request& request) {
  return sort_options_of(request)->get.empty() ? RequestInfo::kWholeReply
                                               : Limits().max_transaction_commands;
}

std::vector<KeyUse> sort_source_key(Arguments args) { return {{args[1], access::kRead}}; }

std::vector<KeyUse> sort_keys(Arguments args) {
  std::vector<KeyUse> uses = sort_source_key(args);
  const auto options = parse_sort_options(args.subspan(2));
  if (options && options->destination) uses.push_back({*options->destination, access::kWrite});
  return uses;
}

constexpr OperationSpec kSortOperations[] = {
    {.number = Operation::kSort,
     .read = sort_and_answer,
     .args = kKeyAndAnyValues,
     .fits = sort_fits,
     .values = sort_reply_values},
    {.number = Operation::kSortStore,
     .write = sort_and_store,
     .args = {2, kAnyCount, KeyPositions::kFirstTwo},
     .fits = sort_fits},
};

constexpr DataCommand kSortRows[] = {
    with_keys(
        sort_keys,
        {"sort",
         "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC|DESC] [ALPHA] "
         "[STORE destination]",
         kWrite | kDenyOom | kMovableKeys | kDangerous | kSorts, "list",
         "Sorts the elements of a list, set or sorted set; answers them, or stores them as a list.",
         Operation::kSortStore, parse_sort}),
    with_keys(
        sort_source_key,
        {"sort_ro",
         "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC|DESC] [ALPHA]",
         kReadonly | kMovableKeys | kDangerous | kSorts, "list", "SORT without STORE.",
         Operation::kSort, parse_sort}),
};

}  // namespace

constinit const CommandFamily kSortCommands = {kSortRows, kSortOperations};

}  // namespace kvcluster::kv
