#include "kv/collection/pages.hpp"

#include <array>
#include <bit>
#include <cstring>
#include <ranges>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

constexpr char kMark = '\xFF';
constexpr std::uint64_t kNewestNumber = 0;

// Made several times for each command, so without the heap or a loop.
class PageKey {
 public:
  explicit PageKey(std::uint64_t number) {
    const std::uint64_t reversed = std::byteswap(number);
    std::memcpy(&bytes_[1], &reversed, sizeof(reversed));
  }
  [[nodiscard]] BytesView view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::array<char, 1 + sizeof(std::uint64_t)> bytes_{kMark};
};

}  // namespace

Bytes Pages::key_of(std::uint64_t number) { return Bytes(PageKey(number).view()); }

std::uint64_t Pages::number_in(BytesView key) { return big_endian(key.substr(1)); }

BytesView Pages::get(std::uint64_t number) const {
  const auto page = table_.get(Space::kStream, PageKey(number).view());
  KV_CHECK((page && !page->empty()) || table_.damaged(), "a collection has all of its pages");
  return page.value_or(BytesView());
}

std::uint64_t Pages::add(BytesView page) {
  const auto newest = table_.get(Space::kStream, key_of(kNewestNumber));
  const std::uint64_t number = (newest ? Decoder(*newest).varint() : 0) + 1;
  Bytes encoded;
  Encoder(encoded).varint(number);
  write(kNewestNumber, encoded);
  write(number, page);
  return number;
}

void Pages::write(std::uint64_t number, BytesView page) {
  const PageKey key(number);
  touch(number, key.view());
  changed_bytes_ += page.size();
  table_.put(Space::kStream, key.view(), page);
}

void Pages::erase(std::uint64_t number) {
  const Bytes key = key_of(number);
  if (unsettled_.erase(number) == 0) {
    unhash(key);
  } else if (records_) {
    journal_.emplace_back(number, false);
  }
  table_.erase(Space::kStream, key);
}

void Pages::touch(std::uint64_t number, BytesView key) {
  if (!unsettled_.insert(number).second) return;
  if (records_) journal_.emplace_back(number, true);
  unhash(key);
}

void Pages::unhash(BytesView key) {
  const auto old = table_.get_noted(Space::kStream, key);
  if (!old) return;  // a new one
  if (old->note != nullptr) {
    hash_.remove(*old->note);
  } else {
    hash_.remove(Space::kStream, key, old->value);
  }
}

void Pages::settle() {
  for (const std::uint64_t number : unsettled_) {  // in any order: it is a sum
    const Bytes key = key_of(number);
    const auto page = table_.get(Space::kStream, key);
    if (!page) continue;  // damaged
    table_.note(Space::kStream, key, hash_.add(Space::kStream, key, *page));
  }
  unsettled_.clear();
}

void Pages::keep() {
  records_ = false;
  journal_.clear();
}

void Pages::undo() {
  for (const auto& [number, came] : std::views::reverse(journal_)) {
    if (came) {
      unsettled_.erase(number);
    } else {
      unsettled_.insert(number);
    }
  }
  keep();
}

}  // namespace kvcluster::kv
