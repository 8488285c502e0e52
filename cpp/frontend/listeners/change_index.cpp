#include "frontend/listeners/change_index.hpp"

#include <algorithm>

namespace kvcluster::frontend {
namespace {

// Limits the ranges that a reader stores, and how often one scan marks the readers of one key or
// prefix. Beyond it, the readers also read the revisions in between. 64 marks cost about as much as
// sending one message.
constexpr std::size_t kMaxMarks = 64;

// Visits each name in `table` that `key` starts with.
void for_each_prefix(const ChangeIndex::Table& table, BytesView key, const auto& visit) {
  for (auto after = table.upper_bound(key); after != table.begin();
       after = table.upper_bound(key)) {
    const BytesView name = std::prev(after)->first;
    auto length = static_cast<std::size_t>(std::ranges::mismatch(name, key).in1 - name.begin());
    if (length == name.size()) {
      visit(name);
      if (length-- == 0) return;
    }
    key = key.substr(0, length);
  }
}

}  // namespace

void ChangeIndex::scan(const node::ChangeRing& ring) {
  if (readers_.empty()) unscanned_ = {.next = ring.last().next()};
  if (unscanned_.next > ring.last()) return;
  if (unscanned_.next < ring.oldest()) {  // The lost changes may concern any reader.
    for (ChangeReader* const reader : readers_) reader->mark({unscanned_, ring.oldest().prev()});
    unscanned_ = {.next = ring.oldest()};
  }
  struct Match {
    Table::const_iterator begin;
    Table::const_iterator end;
    bool is_last;  // marks the rest of this scan
  };
  std::vector<Match> matches;
  std::map<const Table::value_type*, std::size_t> counts;  // by the first entry of a name
  const auto match = [&](const Table& table, BytesView name) {
    const auto [begin, end] = table.equal_range(name);
    if (begin == end) return;
    const std::size_t count = ++counts[&*begin];
    if (count <= kMaxMarks) matches.push_back({begin, end, count == kMaxMarks});
  };
  const node::ChangeRing::Visitor visit = [&](const kv::Change& change) {
    match(keys_, change.key);
    for_each_prefix(prefixes_, change.key, [&](BytesView prefix) { match(prefixes_, prefix); });
  };
  for (auto first = unscanned_; const auto revision = ring.read(unscanned_, visit);
       first = unscanned_) {
    first.next = *revision;
    for (const Match& found : matches) {
      for (auto entry = found.begin; entry != found.end; ++entry)
        entry->second->mark({first, found.is_last ? ring.last() : *revision});
    }
    matches.clear();
  }
}

ChangeReader::ChangeReader(ChangeIndex& index, const node::ChangeRing& ring,
                           std::uint64_t connection, Index from)
    : cursor{.next = from}, index_(index), connection_(connection) {
  index_.scan(ring);
  index_.readers_.insert(this);
  rewind();
}

void ChangeReader::follow_prefix(BytesView prefix) {
  const auto [entry, is_new] = prefixes_.try_emplace(Bytes(prefix));
  if (is_new) entry->second.emplace(index_.prefixes_, entry->first, this);
}

void ChangeReader::rewind() {
  if (cursor.next >= index_.unscanned_.next) return;
  marks_.clear();
  mark({cursor, index_.unscanned_.next.prev()});
  index_.rewound_ = true;
}

void ChangeReader::mark(const Range& range) {
  if (is_idle()) {
    marks_.assign(1, range);
    wake();
  } else if (marks_.size() == kMaxMarks || range.first.next <= marks_.back().last.next()) {
    marks_.back().last = std::max(marks_.back().last, range.last);
  } else {
    marks_.push_back(range);
  }
}

void ChangeReader::skip(Index limit) {
  marks_.erase(marks_.begin(), std::ranges::lower_bound(marks_, cursor.next, {}, &Range::last));
  const node::ChangeRing::Cursor& target = marks_.empty() ? index_.unscanned_ : marks_[0].first;
  if (target.next < cursor.next) return;
  cursor = target.next.prev() <= limit ? target : node::ChangeRing::Cursor{.next = limit.next()};
}

}  // namespace kvcluster::frontend
