#include "kv/collection/combine.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cmath>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"

namespace kvcluster::kv {
namespace {

// As in Redis, inf * 0 and inf + -inf yield 0.
double zero_if_nan(double number) { return std::isnan(number) ? 0 : number; }

// Assigns consecutive indices to distinct members, in insertion order.
class MemberIndex {
 public:
  explicit MemberIndex(Meter& meter) : meter_(meter) {}
  ~MemberIndex() { meter_.release(charged_); }
  MemberIndex(const MemberIndex&) = delete;
  MemberIndex& operator=(const MemberIndex&) = delete;

  std::size_t add(BytesView member) {
    if (charged_ == indices_.size() * kMemberBytes) {
      meter_.charge(kMemberBytes);
      charged_ += kMemberBytes;
    }
    return indices_.try_emplace(member, indices_.size()).first->second;
  }
  [[nodiscard]] bool contains(BytesView member) const { return indices_.contains(member); }

 private:
  using IndexMap = absl::flat_hash_map<BytesView, std::size_t>;
  static constexpr std::size_t kMemberBytes = 2 * sizeof(IndexMap::value_type);  // at half load

  Meter& meter_;
  std::size_t charged_ = 0;
  IndexMap indices_;
};

class SetCombiner {
 public:
  SetCombiner(const ReadContext& context, const CombineOptions& options)
      : context_(context), meter_(context.meter()), options_(options) {}

  std::optional<std::vector<ScoredMember>> run() && {
    if (!find_sources()) return std::nullopt;
    if (options_.operation == SetOperation::kDifference || sources_.size() == 1) {
      compute_difference();
    } else if (options_.operation == SetOperation::kIntersection) {
      compute_intersection();
    } else {
      compute_union();
    }
    return std::move(members_);
  }

 private:
  struct Input {
    BytesView stored;
    bool is_sorted_set;
    double weight;
    std::uint64_t size;
    std::size_t position;  // index in CombineOptions::keys
  };

  bool find_sources() {
    sources_.reserve(options_.keys.size());  // growing would take twice the charged memory
    for (const BytesView key : options_.keys) {
      const KeyLookup lookup = context_.find(key);
      if (is_other_type(lookup, options_.type) && lookup.record.type != RecordType::kSet)
        return false;
      const std::size_t offset = sources_.size() * sizeof(double);
      metered_push(
          meter_, sources_,
          {.stored = collection_value(lookup),
           .is_sorted_set = lookup.record.type == RecordType::kSortedSet,
           .weight = options_.weights.empty() ? 1 : decode_score(options_.weights.substr(offset)),
           .size = lookup.live ? record_item_count(lookup.record) : 0,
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
    const Sequence items(context_.keyspace, source.stored);
    items.visit(Direction::kForward, 0, [&](const Item& item) {
      const ScoredMember entry =
          source.is_sorted_set ? decode_scored_member(item) : ScoredMember{name_of(items, item), 1};
      visitor(ScoredMember{entry.member, zero_if_nan(source.weight * entry.score)});
      return options_.limit == 0 || members_.size() < options_.limit;
    });
  }

  // Returns the unweighted score, or nullopt if the source lacks the member.
  [[nodiscard]] std::optional<double> probe(const Input& source, BytesView member) const {
    meter_.tick_bytes(member.size());
    if (source.is_sorted_set) return SortedSet(context_.keyspace, source.stored).score(member);
    const bool found = locate_name(Sequence(context_.keyspace, source.stored), member).found;
    return found ? std::optional(1.0) : std::nullopt;
  }

  [[nodiscard]] double aggregate(double a, double b) const {
    if (options_.aggregate == Aggregate::kMin) return std::min(a, b);
    return options_.aggregate == Aggregate::kMax ? std::max(a, b) : zero_if_nan(a + b);
  }

  void compute_union() {
    // Redis starts with the smallest source, which affects how a sum is rounded.
    if (options_.type == RecordType::kSortedSet) sort_sources_by_size();
    MemberIndex seen(meter_);
    for (const Input& source : sources_) {
      visit(source, [&](ScoredMember entry) {
        const std::size_t index = seen.add(entry.member);
        if (index == members_.size()) return metered_push(meter_, members_, entry);
        members_[index].score = aggregate(members_[index].score, entry.score);
      });
    }
  }

  void compute_intersection() {
    sort_sources_by_size();
    visit(sources_.front(), [&](ScoredMember entry) {
      for (const Input& other : std::span(sources_).subspan(1)) {
        const auto score = probe(other, entry.member);
        if (!score) return;
        entry.score = aggregate(entry.score, other.weight * *score);
      }
      metered_push(meter_, members_, entry);
    });
  }

  // The cost of subtracting a source is the smaller of its size and the first source's size.
  void compute_difference() {
    MemberIndex excluded(meter_);
    std::vector<const Input*> larger;
    larger.reserve(sources_.size());
    for (const Input& other : std::span(sources_).subspan(1)) {
      if (other.size >= sources_.front().size) {
        larger.push_back(&other);
      } else {
        visit(other, [&](ScoredMember entry) { excluded.add(entry.member); });
      }
    }
    visit(sources_.front(), [&](ScoredMember entry) {
      const auto contains_member = [&](const Input* other) {
        return probe(*other, entry.member).has_value();
      };
      if (excluded.contains(entry.member) || std::ranges::any_of(larger, contains_member)) return;
      metered_push(meter_, members_, entry);
    });
  }

  const ReadContext& context_;
  Meter& meter_;
  const CombineOptions& options_;
  std::vector<Input> sources_;
  std::vector<ScoredMember> members_;
};

}  // namespace

std::optional<std::vector<ScoredMember>> combine_sets(const ReadContext& context,
                                                      const CombineOptions& options) {
  return SetCombiner(context, options).run();
}

}  // namespace kvcluster::kv
