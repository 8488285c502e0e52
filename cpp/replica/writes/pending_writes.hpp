// Appended writes that are waiting for their outcome.
//
// A write succeeds when an entry with its index *and* its term is applied. It fails when a
// different entry is applied at its index, or an entry of a later term is applied at a lower index.
// Until then it stays pending, even if this node steps down or truncates the entry. A later leader
// may still have the entry and commit it (dissertation, 3.6.2).
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/mutant.hpp"
#include "base/time.hpp"
#include "replica/context/origin.hpp"

namespace kvcluster::replica {

class PendingWrites {
 public:
  struct Write {
    Index index;
    Term term;
    Origin origin;
    Instant deadline;
    Slice request{};  // of a local write, which this node may have to resend
  };

  // Requires: indices and deadlines increase within a term.
  void add(Write write) { current_.push_back(std::move(write)); }
  // Must be called on stepping down, because a later term may reuse the same indices.
  void seal();
  [[nodiscard]] const std::multimap<Index, Write>& sealed() const { return sealed_; }

  // Returns the client of the write with this index and term, or nullptr.
  [[nodiscard]] Origin* find(Index index, Term term);
  // Removes the writes that are waiting for `index`, which was applied with `term`. Calls
  // done(write, applied) for each.
  template <typename Done>
  void on_applied(Index index, Term term, Done&& done) {
    if (!current_.empty() && current_.front().index == index) {
      const Write write = std::move(current_.front());
      current_.pop_front();
      done(write, write.term == term);
    }
    if (sealed_.empty()) return;
    const auto [first, last] = sealed_.equal_range(index);
    for (auto it = first; it != last; ++it) {
      if (mutated(Mutant::kSuccessAfterStepDown)) it->second.term = term;
      done(it->second, it->second.term == term);
    }
    sealed_.erase(first, last);
  }

  // Removes and returns the writes from terms before `term`.
  [[nodiscard]] std::vector<Write> take_older_than(Term term);
  // Removes and returns the writes that a snapshot ending at `through` skipped. Their outcome is
  // unknown.
  [[nodiscard]] std::vector<Write> take_skipped(Index through);
  // Removes and returns the writes that have timed out.
  [[nodiscard]] std::vector<Write> take_expired(Instant now);
  // Returns the earliest deadline, or Instant::max() if no write is pending.
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] std::size_t size() const { return current_.size() + sealed_.size(); }

 private:
  std::deque<Write> current_;           // writes of the current term
  std::multimap<Index, Write> sealed_;  // writes of earlier terms
};

}  // namespace kvcluster::replica
