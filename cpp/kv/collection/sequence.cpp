#include "kv/collection/sequence.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv {
namespace {

constexpr BytesView kEmptyPage("\0", 1);
// A new page above the leaves takes so many children however long their keys are: otherwise a
// level could have as many pages as the one below it.
constexpr std::size_t kLeastChildren = 2;

}  // namespace

Sequence::Sequence(const Keyspace& keyspace, BytesView stored)
    : keyspace_(keyspace), own_(kEmptyPage) {
  if (stored.empty()) return;
  Decoder in(stored);
  items_ = in.varint();
  root_ = in.varint();
  if (root_ == 0) own_ = in.raw(in.remaining());
  KV_CHECK(in.ok() && !own_.empty(), "a stored collection is damaged");
}

Sequence::Sequence(const Keyspace& keyspace, std::uint64_t items, std::uint64_t root)
    : keyspace_(keyspace), items_(root == 0 ? 0 : items), root_(root), own_(kEmptyPage) {}

Sequence::Place Sequence::find_equal(BytesView key) const {
  Place place{.offset = 1};
  PageReader reader(own_);
  for (PageEntry entry; reader.next(entry); ++place.rank) {
    if (entry.key == key) {
      place.found = true;
      place.item = entry.item();
      return place;
    }
    place.offset = entry.end();
  }
  return place;
}

Sequence::Place Sequence::find(BytesView key) const {
  Place place{.page = root_};
  for (;;) {
    const BytesView content = page(place.page);
    if (content.empty()) return place;  // damaged
    PageReader reader(content);
    PageEntry entry;
    if (level_of(content) == 0) {
      place.offset = 1;
      while (reader.next(entry)) {
        if (entry.key >= key) {
          place.found = entry.key == key;
          if (place.found) place.item = entry.item();
          return place;
        }
        ++place.rank;
        place.offset = entry.end();
      }
      return place;
    }
    PageEntry below = entry_at(content, 1);
    while (reader.next(entry) && (entry.offset == 1 || entry.key <= key)) {
      if (entry.offset > 1) place.rank += below.items;
      below = entry;
    }
    place.path.push_back({place.page, below.offset});
    place.page = below.page;
  }
}

Sequence::Place Sequence::at(std::uint64_t rank) const {
  Place place{.page = root_, .rank = rank};
  std::uint64_t left = rank;
  for (;;) {
    const BytesView content = page(place.page);
    if (content.empty()) return place;  // damaged
    PageReader reader(content);
    PageEntry entry;
    if (level_of(content) == 0) {
      place.offset = 1;
      while ((place.found = reader.next(entry)) && left > 0) {
        --left;
        place.offset = entry.end();
      }
      if (place.found) place.item = entry.item();
      return place;
    }
    PageEntry below;
    // Behind the last item is a place of the last page.
    while (reader.next(entry)) {
      below = entry;
      if (left < below.items || below.end() == content.size()) break;
      left -= below.items;
    }
    place.path.push_back({place.page, below.offset});
    place.page = below.page;
  }
}

void Sequence::visit(Direction direction, std::uint64_t skipped, const Visitor& visitor) const {
  if (skipped < items_) visit(page(root_), direction, skipped, visitor);
}

bool Sequence::visit(BytesView content, Direction direction, std::uint64_t& skipped,
                     const Visitor& visitor) const {
  if (content.empty()) return false;  // damaged
  absl::InlinedVector<PageEntry, 32> entries;
  PageReader reader(content);
  for (PageEntry entry; reader.next(entry);) entries.push_back(entry);
  if (direction == Direction::kBackward) std::ranges::reverse(entries);
  const bool is_leaf = level_of(content) == 0;
  for (const PageEntry& entry : entries) {
    if (skipped >= entry.items) {
      skipped -= entry.items;
      continue;
    }
    const bool goes_on =
        is_leaf ? visitor(entry.item()) : visit(page(entry.page), direction, skipped, visitor);
    if (!goes_on) return false;
  }
  return true;
}

void ChangingSequence::encode(Bytes& out) const {
  Encoder encoder(out);
  encoder.varint(items_);
  encoder.varint(root_);
  if (root_ == 0) encoder.raw(own_);
}

void ChangingSequence::set_own_page(Bytes page) {
  own_bytes_ = std::move(page);
  own_ = own_bytes_;
}

// --- one page ---

ChangingSequence::Children ChangingSequence::change_page(std::uint64_t number, std::size_t begin,
                                                         std::size_t end, BytesView fresh,
                                                         Cut cut) {
  const BytesView old = page(number);
  if (old.empty()) return {{.page = number}};  // damaged
  Bytes content;
  content.reserve(old.size() + fresh.size());
  content.append(old.substr(0, begin)).append(fresh).append(old.substr(end));
  if (content.size() == 1) {
    if (number != 0) keyspace_.pages().erase(number);
    return {};
  }
  if (number == 0) {
    if (content.size() > kOwnPageBytes) return split(number, content, cut);
    set_own_page(std::move(content));
    return {{.page = number}};
  }
  const bool is_single = entry_at(content, 1).end() == content.size();
  if (content.size() > kPageBytes && !is_single) return split(number, content, cut);
  keyspace_.pages().write(number, content);
  return {{.page = number}};
}

ChangingSequence::Children ChangingSequence::split(std::uint64_t number, BytesView content,
                                                   Cut cut) {
  struct Piece {
    std::size_t begin;
    std::size_t end;
    std::size_t entries = 0;
  };
  const bool is_leaf = level_of(content) == 0;
  const std::size_t half = content.size() > 2 * kPageBytes ? kPageBytes : content.size() / 2;
  const bool fits = content.size() <= kPageBytes;
  absl::InlinedVector<Piece, 4> pieces;
  Children children;
  PageReader reader(content);
  BytesView before;
  for (PageEntry entry; reader.next(entry); before = entry.key) {
    bool cuts = pieces.empty();
    const auto leaves_enough = [&] {
      return pieces.back().entries >= kLeastChildren && entry.end() < content.size();
    };
    if (!cuts && !fits && (is_leaf || leaves_enough())) {
      const std::size_t most = pieces.size() == 1 && cut == Cut::kInHalf ? half : kPageBytes;
      cuts = entry.end() - pieces.back().begin > most ||
             (cut == Cut::kBeforeLast && entry.end() == content.size()) ||
             (cut == Cut::kAfterFirst && pieces.size() == 1);
    }
    if (cuts) {
      const BytesView key = is_leaf ? shortest_between(before, entry.key) : entry.key;
      children.push_back({.key = Bytes(pieces.empty() ? BytesView() : key)});
      pieces.push_back({entry.offset, entry.end()});
    }
    pieces.back().end = entry.end();
    ++pieces.back().entries;
    children.back().items += entry.items;
  }
  for (std::size_t i = 0; i < pieces.size(); ++i) {
    Bytes part(content.substr(0, 1));
    part.append(content.substr(pieces[i].begin, pieces[i].end - pieces[i].begin));
    if (i == 0 && number != 0) {
      children[i].page = number;
      keyspace_.pages().write(number, part);
    } else {
      children[i].page = keyspace_.pages().add(part);
    }
  }
  return children;
}

// The page is full, or is one large item: it stays as it is.
ChangingSequence::Children ChangingSequence::insert_beside(const Place& place, const Item& item,
                                                           BytesView entry) {
  const BytesView old = page(place.page);
  PageReader reader(old);
  PageEntry last;
  Child neighbour{.page = place.page};
  const bool before = place.offset == 1;
  if (before) neighbour.key = shortest_between(item.key, entry_at(old, 1).key);
  while (reader.next(last)) ++neighbour.items;
  Child fresh{.items = 1};
  if (!before) fresh.key = shortest_between(last.key, item.key);
  fresh.page = keyspace_.pages().add(Bytes(kEmptyPage).append(entry));
  return before ? Children{std::move(fresh), std::move(neighbour)}
                : Children{std::move(neighbour), std::move(fresh)};
}

// --- the pages above ---

void ChangingSequence::join(BytesView above, Child& child, std::size_t& begin, std::size_t& end) {
  constexpr std::size_t kSmall = kPageBytes / 4;
  constexpr std::size_t kMost = kPageBytes * 3 / 4;
  const BytesView mine = page(child.page);
  if (mine.empty() || mine.size() > kSmall) return;
  const bool is_first = end < above.size();
  PageEntry other;
  if (is_first) {
    other = entry_at(above, end);
  } else {
    if (begin == 1) return;  // there is no other
    PageReader reader(above);
    while (reader.next(other) && other.end() != begin) continue;
  }
  const BytesView theirs = page(other.page);
  if (theirs.empty() || mine.size() + theirs.size() > kMost) return;
  const BytesView second = is_first ? theirs : mine;
  Bytes joined(is_first ? mine : theirs);
  std::size_t rest = 1;
  if (level_of(second) > 0) {  // from here on its first key counts
    const PageEntry first = entry_at(second, 1);
    encode_child(first.page, first.items, is_first ? other.key : BytesView(child.key), joined);
    rest = first.end();
  }
  joined.append(second.substr(rest));
  if (is_first) {
    end = other.end();
  } else {
    begin = other.offset;
    child.key = other.key;
  }
  child.items += other.items;
  keyspace_.pages().erase(other.page);
  keyspace_.pages().write(child.page, joined);
}

void ChangingSequence::climb(const Place& place, Children children, std::int64_t more, Cut cut) {
  for (auto step = place.path.rbegin(); step != place.path.rend(); ++step) {
    if (more == 0 && children.size() == 1) return;
    const BytesView above = page(step->page);
    if (above.empty()) return;  // damaged
    const PageEntry old = entry_at(above, step->offset);
    std::size_t begin = old.offset;
    std::size_t end = old.end();
    if (!children.empty()) children.front().key = old.key;
    if (children.size() == 1) {
      children.front().items = old.items + static_cast<std::uint64_t>(more);
      if (more < 0) join(above, children.front(), begin, end);
    }
    Bytes fresh;
    for (const Child& child : children) encode_child(child.page, child.items, child.key, fresh);
    children = change_page(step->page, begin, end, fresh, cut);
  }
  items_ += static_cast<std::uint64_t>(more);
  set_root(std::move(children), more < 0);
}

void ChangingSequence::set_root(Children children, bool shrinks) {
  while (children.size() > 1) {
    const BytesView below = page(children.front().page);
    children = add_pages(children, below.empty() ? 1 : level_of(below) + 1);
  }
  root_ = children.empty() ? 0 : children.front().page;
  if (children.empty() || root_ != 0) own_ = kEmptyPage;
  while (shrinks && root_ != 0) {
    const BytesView content = page(root_);
    if (content.empty() || level_of(content) == 0) return;
    const PageEntry first = entry_at(content, 1);
    if (first.end() != content.size()) return;
    const std::uint64_t old = root_;
    root_ = first.page;
    keyspace_.pages().erase(old);
  }
}

// As full as they may be.
ChangingSequence::Children ChangingSequence::add_pages(const Children& children, unsigned level) {
  Children above;
  Bytes content;
  std::size_t entries = 0;
  for (const Child& child : children) {
    Bytes entry;
    encode_child(child.page, child.items, child.key, entry);
    if (above.empty() || (entries >= kLeastChildren && content.size() + entry.size() > kPageBytes)) {
      entries = 0;
      if (!above.empty()) above.back().page = keyspace_.pages().add(content);
      content.assign(1, static_cast<char>(level));
      above.push_back({.key = child.key});
    }
    content.append(entry);
    ++entries;
    above.back().items += child.items;
  }
  above.back().page = keyspace_.pages().add(content);
  return above;
}

// --- changes ---

void ChangingSequence::insert(const Place& place, const Item& item) {
  Bytes entry;
  kv::encode(item, entry);
  keyspace_.note_length(entry.size());
  const BytesView old = page(place.page);
  if (old.empty()) return;  // damaged
  const Cut cut = items_ == 0            ? Cut::kInHalf
                  : place.rank == items_ ? Cut::kBeforeLast
                  : place.rank == 0      ? Cut::kAfterFirst
                                         : Cut::kInHalf;
  const bool at_an_end = place.offset == 1 || place.offset == old.size();
  const bool stays = place.page != 0 && at_an_end && old.size() + entry.size() > kPageBytes &&
                     (cut != Cut::kInHalf || old.size() > kPageBytes);
  climb(place,
        stays ? insert_beside(place, item, entry)
              : change_page(place.page, place.offset, place.offset, entry, cut),
        1, cut);
}

void ChangingSequence::replace(const Place& place, const Item& item) {
  Bytes entry;
  kv::encode(item, entry);
  keyspace_.note_length(entry.size());
  const BytesView old = page(place.page);
  if (old.empty()) return;  // damaged
  const std::size_t end = entry_at(old, place.offset).end();
  climb(place, change_page(place.page, place.offset, end, entry, Cut::kInHalf), 0, Cut::kInHalf);
}

void ChangingSequence::erase(std::uint64_t first, std::uint64_t count) {
  if (count == items_) {
    if (root_ != 0) keyspace_.abandon(root_);
    items_ = 0;
    return set_root({}, true);
  }
  while (count > 0) {
    const std::uint64_t erased = erase_some(first, count);
    if (erased == 0) return;  // damaged
    count -= erased;
  }
}

// Of one page, or one with all that is below it.
std::uint64_t ChangingSequence::erase_some(std::uint64_t first, std::uint64_t count) {
  Place place{.page = root_};
  for (;;) {
    const BytesView content = page(place.page);
    if (content.empty()) return 0;  // damaged
    PageReader reader(content);
    PageEntry entry;
    while (reader.next(entry) && first >= entry.items) first -= entry.items;
    if (level_of(content) == 0) {
      const std::size_t begin = entry.offset;
      std::uint64_t erased = 1;
      while (erased < count && reader.next(entry)) ++erased;
      climb(place, change_page(place.page, begin, entry.end(), {}, Cut::kInHalf),
            -static_cast<std::int64_t>(erased), Cut::kInHalf);
      return erased;
    }
    place.path.push_back({place.page, entry.offset});
    if (first == 0 && entry.items <= count) {
      const std::uint64_t erased = entry.items;
      keyspace_.abandon(entry.page);
      climb(place, {}, -static_cast<std::int64_t>(erased), Cut::kInHalf);
      return erased;
    }
    place.page = entry.page;
  }
}

void ChangingSequence::assign_pages(std::span<const Item> items) {
  if (root_ != 0) keyspace_.abandon(root_);
  items_ = items.size();
  set_root({}, true);
  Children children;
  Bytes content;
  BytesView before;
  for (const Item& item : items) {
    if (children.empty() || content.size() + encoded_bytes(item) > kPageBytes) {
      if (!children.empty()) children.back().page = keyspace_.pages().add(content);
      content = kEmptyPage;
      children.push_back(
          {.key = Bytes(children.empty() ? BytesView() : shortest_between(before, item.key))});
    }
    kv::encode(item, content);
    keyspace_.note_length(encoded_bytes(item));
    ++children.back().items;
    before = item.key;
  }
  if (children.empty()) return;
  children.back().page = keyspace_.pages().add(content);
  set_root(std::move(children), false);
}

std::uint64_t ChangingSequence::copy(Keyspace& keyspace, std::uint64_t page) {
  Bytes content(keyspace.pages().get(page));
  if (content.empty()) return page;  // damaged
  if (level_of(content) > 0) {
    Bytes copies(content.substr(0, 1));
    PageReader reader(content);
    for (PageEntry entry; reader.next(entry);) {
      encode_child(copy(keyspace, entry.page), entry.items, entry.key, copies);
    }
    content = std::move(copies);
  }
  return keyspace.pages().add(content);
}

}  // namespace kvcluster::kv
