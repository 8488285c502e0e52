#include "kv/collection/combine.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cmath>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"

namespace kvcluster::kv {
namespace {

// As in Redis, infinity times 0 and the sum of both infinities are 0.
double zero_if_nan(double number) { return std::isnan(number) ? 0 : number; }

// Numbers distinct members in the order of their arrival.
class MemberIndex {
 public:
  explicit MemberIndex(Meter& meter) : meter_(meter) {}
  ~MemberIndex() { meter_.release(charged_); }
  MemberIndex(const MemberIndex&) = delete;
  MemberIndex& operator=(const MemberIndex&) = delete;

  std::size_t add(BytesView member) {
    if (charged_ == numbers_.size() * kMemberBytes) {
      meter_.charge(kMemberBytes);
      charged_ += kMemberBytes;
    }
    return numbers_.try_emplace(member, numbers_.size()).first->second;
  }
  [[nodiscard]] bool contains(BytesView member) const { return numbers_.contains(member); }

 private:
  using Numbers = absl::flat_hash_map<BytesView, std::size_t>;
  static constexpr std::size_t kMemberBytes = 2 * sizeof(Numbers::value_type);  // at half load

  Meter& meter_;
  std::size_t charged_ = 0;
  Numbers numbers_;
};

class SetCombiner {
 public:
  SetCombiner(const Reading& reading, const Combination& combination)
      : reading_(reading), meter_(reading.meter()), asked_(combination) {}

  std::optional<std::vector<Scored>> run() && {
    if (!find_sources()) return std::nullopt;
    if (asked_.operation == SetOperation::kDifference || sources_.size() == 1) {
      subtract();
    } else if (asked_.operation == SetOperation::kIntersection) {
      intersect();
    } else {
      unite();
    }
    return std::move(members_);
  }

 private:
  struct Input {
    BytesView stored;
    bool is_sorted;
    double weight;
    std::uint64_t size;
    std::size_t position;  // among the keys
  };

  bool find_sources() {
    for (const BytesView key : asked_.keys) {
      const Slot slot = reading_.find(key);
      if (is_other_type(slot, asked_.type) && slot.record.type != RecordType::kSet) return false;
      const std::size_t offset = sources_.size() * sizeof(double);
      metered_push(meter_, sources_,
                   {.stored = collection_in(slot),
                    .is_sorted = slot.record.type == RecordType::kSortedSet,
                    .weight = asked_.weights.empty() ? 1 : score_in(asked_.weights.substr(offset)),
                    .size = slot.live ? items_of(slot.record) : 0,
                    .position = sources_.size()});
    }
    return true;
  }

  void sort_sources_by_size() {
    metered_sort(meter_, sources_, [](const Input& a, const Input& b) {
      return std::pair(a.size, a.position) < std::pair(b.size, b.position);
    });
  }

  template <typename Visitor>
  void visit(const Input& source, const Visitor& visitor) const {
    const Sequence items(reading_.keyspace, source.stored);
    items.visit(Direction::kForward, 0, [&](const Item& item) {
      const Scored each = source.is_sorted ? scored(item) : Scored{name_of(items, item), 1};
      visitor(Scored{each.member, zero_if_nan(source.weight * each.score)});
      return asked_.limit == 0 || members_.size() < asked_.limit;
    });
  }

  // Returns the unweighted score, or nullopt if the source lacks the member.
  [[nodiscard]] std::optional<double> probe(const Input& source, BytesView member) const {
    meter_.tick_bytes(member.size());
    if (source.is_sorted) return SortedSet(reading_.keyspace, source.stored).score(member);
    const bool found = locate_name(Sequence(reading_.keyspace, source.stored), member).found;
    return found ? std::optional(1.0) : std::nullopt;
  }

  [[nodiscard]] double aggregate(double a, double b) const {
    if (asked_.aggregate == Aggregate::kMin) return std::min(a, b);
    return asked_.aggregate == Aggregate::kMax ? std::max(a, b) : zero_if_nan(a + b);
  }

  void unite() {
    // Redis starts with the smallest source, which affects how a sum is rounded.
    if (asked_.type == RecordType::kSortedSet) sort_sources_by_size();
    MemberIndex seen(meter_);
    for (const Input& source : sources_) {
      visit(source, [&](Scored each) {
        const std::size_t at = seen.add(each.member);
        if (at == members_.size()) return metered_push(meter_, members_, each);
        members_[at].score = aggregate(members_[at].score, each.score);
      });
    }
  }

  void intersect() {
    sort_sources_by_size();
    visit(sources_.front(), [&](Scored each) {
      for (const Input& other : std::span(sources_).subspan(1)) {
        const auto score = probe(other, each.member);
        if (!score) return;
        each.score = aggregate(each.score, other.weight * *score);
      }
      metered_push(meter_, members_, each);
    });
  }

  // Each subtracted source costs its own size or that of the first one, whichever is smaller.
  void subtract() {
    MemberIndex excluded(meter_);
    std::vector<const Input*> larger;
    for (const Input& other : std::span(sources_).subspan(1)) {
      if (other.size >= sources_.front().size) {
        larger.push_back(&other);
      } else {
        visit(other, [&](Scored each) { excluded.add(each.member); });
      }
    }
    visit(sources_.front(), [&](Scored each) {
      const auto has_it = [&](const Input* other) {
        return probe(*other, each.member).has_value();
      };
      if (excluded.contains(each.member) || std::ranges::any_of(larger, has_it)) return;
      metered_push(meter_, members_, each);
    });
  }

  const Reading& reading_;
  Meter& meter_;
  const Combination& asked_;
  std::vector<Input> sources_;
  std::vector<Scored> members_;
};

}  // namespace

std::optional<std::vector<Scored>> combine_sets(const Reading& reading,
                                                const Combination& combination) {
  return SetCombiner(reading, combination).run();
}

}  // namespace kvcluster::kv
