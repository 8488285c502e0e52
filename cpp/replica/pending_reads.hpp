// Reads that wait: for the state to stand at their index, and for proof that this node led when
// they arrived (ReadIndex; Raft dissertation, 6.4).
//
// A read is evaluated exactly when the state machine stands at its index, and its reply is kept
// until its round is confirmed. So commands of one connection see each other in order, and a reply
// never comes from a state older than the read.
//
// While the replies that are kept take too much memory, or much was done in this turn, no more
// reads are evaluated: the owner leaves the state as it is until backlog() is over.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"
#include "replica/origin.hpp"

namespace kvcluster::replica {

class PendingReads {
 public:
  struct Read {
    Origin origin;
    Slice request;
    Index index;  // the state that it needs
  };
  struct Answer {
    Origin origin;
    kv::Reply reply;
  };
  struct Evaluated {
    kv::Reply reply;
    std::uint64_t work = 0;  // as kv::StateMachine::work() counts it
  };
  using Evaluate = std::function<Evaluated(BytesView request)>;
  // Is told of requests that are about to be evaluated: kv::StateMachine::expect_reads().
  using Expect = std::function<void(std::span<const BytesView> requests)>;
  // So much work is done between two calls of take_answers().
  static constexpr std::uint64_t kMostWork = std::uint64_t{4} << 20U;

  explicit PendingReads(Evaluate evaluate, std::size_t max_reply_bytes = SIZE_MAX,
                        Expect expect = {})
      : evaluate_(std::move(evaluate)),
        expect_(std::move(expect)),
        max_reply_bytes_(max_reply_bytes) {}

  // Reads that need no proof of leadership; they belong to a round that is confirmed already.
  static constexpr std::uint64_t kLocalRound = 0;

  // Adds reads to a round; those that need no later state than `applied` are evaluated at once.
  // Requires: rounds ascend, but for kLocalRound; so do deadlines.
  void add(std::uint64_t round, std::vector<Read> reads, Index applied, Instant deadline);
  // The state machine stands at `index` now. Call for every applied index.
  void applied(Index index) {
    if (!pinned_.empty() && pinned_.begin()->first <= index) evaluate_pinned(index);
  }
  void confirmed(std::uint64_t round);
  // The round will never be confirmed: gives its reads back.
  [[nodiscard]] std::vector<Read> rejected(std::uint64_t round);
  // Of this node's lead, which is over: what waits for an index. Another one's entries may come to
  // stand there, and more than that read's connection had written before it.
  [[nodiscard]] std::vector<Read> lead_lost();
  // Gives back the reads whose time is over.
  [[nodiscard]] std::vector<Read> expired(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  // The answers that became ready, in order. Whoever takes them has their memory from then on.
  [[nodiscard]] std::vector<Answer> take_answers();

  // Reads wait for the replies before them to leave, or for the next turn: the state must not
  // change.
  [[nodiscard]] bool backlog() const { return !put_off_.empty(); }
  // Evaluates those that wait, as far as there is room and time. True: there are answers, or only
  // time was short.
  bool work_off();

  [[nodiscard]] std::size_t size() const { return open_; }
  // States that are waited for.
  [[nodiscard]] std::size_t pinned() const { return pinned_.size(); }

 private:
  struct Slot {
    Read read;
    std::optional<kv::Reply> reply{};
    std::size_t reply_bytes = 0;
    bool answered = false;
  };
  struct Round {
    std::vector<Slot> slots;
    std::size_t open = 0;
    bool confirmed = false;
    Instant deadline;
  };
  // Local reads arrive at any time, so each gets a batch of its own under a key of its own.
  struct Key {
    bool local = false;
    std::uint64_t number = 0;
    friend auto operator<=>(const Key&, const Key&) = default;
  };

  // Slots that are not evaluated yet. Of those that are gone, at most half are still there.
  struct Pin {
    std::vector<std::pair<Key, std::size_t>> slots;
    std::size_t gone = 0;
  };

  void expect(std::span<const Read> next) const;
  // The state stands at the slot's index.
  void now_due(Key key, Round& round, std::size_t position);
  [[nodiscard]] bool may_evaluate() const {
    return reply_bytes_ < max_reply_bytes_ && work_ < kMostWork;
  }
  void evaluate(Round& round, Slot& slot);
  void evaluate_pinned(Index index);
  void unpin(const std::vector<Read>& gone);
  void answer(Round& round, Slot& slot);
  void forget_if_done(Key key);
  std::vector<Read> take_unanswered(Round& round);

  Evaluate evaluate_;
  Expect expect_;
  std::size_t max_reply_bytes_;
  std::size_t reply_bytes_ = 0;     // of all replies that were not taken yet
  std::size_t answered_bytes_ = 0;  // among them: those in `answers_`
  std::uint64_t work_ = 0;          // since take_answers()
  std::deque<std::pair<Key, std::size_t>> put_off_;
  std::map<Key, Round> rounds_;
  std::map<Index, Pin> pinned_;
  std::vector<Answer> answers_;
  std::uint64_t local_batches_ = 0;
  std::size_t open_ = 0;
};

}  // namespace kvcluster::replica
