#include "testing/check/linearizability.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "testing/check/components.hpp"
#include "testing/check/contradiction.hpp"
#include "testing/check/describe.hpp"
#include "testing/check/facts.hpp"
#include "testing/check/model.hpp"
#include "testing/check/search.hpp"
#include "testing/check/shrink.hpp"

namespace kvcluster::check {
namespace {

// Describes the longest valid prefix that the search found and the operation that cannot follow it.
std::string describe_dead_end(Model& model, const SearchResult& found) {
  State state = model.initial();
  std::vector<bool> linearized(model.op_count());
  std::vector<std::string> order;
  for (const OpId op : found.longest_prefix) {
    state = model.apply(state, op).value_or(state);
    linearized[op] = true;
    order.push_back(fmt::format("#{}", op + 1));
  }
  std::optional<OpId> stuck;
  for (OpId op = 0; op < model.op_count(); ++op) {
    if (linearized[op] || !model.op(op).is_known) continue;
    if (!stuck || model.op(op).returned < model.op(*stuck).returned) stuck = op;
  }
  if (found.longest_prefix.empty() && model.op_count() > 1) {
    return "No order is consistent with all replies, unless the last reply is ignored.";
  }
  if (!stuck) return "No order is consistent with all replies.";
  std::vector<std::string> key_values;
  for (const Step& step : model.steps(*stuck)) {
    key_values.push_back(fmt::format("{} = {}", quote_value(Bytes(model.key(step.key_id))),
                                     model.format_value(model.value_at(state, step.key_id))));
  }
  return fmt::format(
      "No order is consistent with all replies. The longest valid prefix is {}. It results in {}, "
      "and #{} would have to come next.",
      order.empty() ? "empty" : fmt::format("{}", fmt::join(order, " ")),
      fmt::join(key_values, ", "), *stuck + 1);
}

Verdict violation(const std::vector<SubhistoryOp>& subhistory, const std::string& message) {
  Verdict verdict;
  verdict.finding = Finding::kViolation;
  verdict.explanation =
      fmt::format("not linearizable: {}\n{}", message, describe_table(operations_of(subhistory)));
  verdict.counterexample.reserve(subhistory.size());
  for (const SubhistoryOp& item : subhistory) verdict.counterexample.push_back(item.position);
  return verdict;
}

Verdict violation(const std::vector<SubhistoryOp>& subhistory, const Contradiction& contradiction) {
  std::vector<SubhistoryOp> involved;
  involved.reserve(contradiction.ops.size());
  for (const OpId op : contradiction.ops) involved.push_back(subhistory[op]);
  return violation(involved, contradiction.message);
}

Verdict explain(const std::vector<SubhistoryOp>& subhistory, const Limits& limits) {
  Model model(operations_of(subhistory));
  const Facts facts(model);
  if (const auto found = find_contradiction(model, facts)) return violation(subhistory, *found);
  const SearchResult found =
      Search(model, facts).run(limits.max_shrink_explored, limits.max_memory_bytes);
  return violation(subhistory, describe_dead_end(model, found));
}

// Checks the operations at `positions`, which form one independent group of keys.
Verdict check_group(const History& history, std::vector<std::size_t> positions,
                    const Limits& limits) {
  std::ranges::sort(positions, {}, [&](std::size_t i) { return std::pair(history[i].invoked, i); });
  std::vector<const Operation*> operations;
  operations.reserve(positions.size());
  for (const std::size_t position : positions) operations.push_back(&history[position]);
  SearchResult found;
  {
    Model model(operations);
    const Facts facts(model);
    if (const auto contradiction = find_contradiction(model, facts)) {
      std::vector<SubhistoryOp> subhistory;
      subhistory.reserve(contradiction->ops.size());
      for (const OpId op : contradiction->ops) {
        subhistory.push_back({positions[op], history[positions[op]]});
      }
      return violation(subhistory, contradiction->message);
    }
    found = Search(model, facts).run(limits.max_explored, limits.max_memory_bytes);
  }
  Verdict verdict;
  verdict.finding = found.finding;
  if (found.finding == Finding::kViolation) {
    verdict = explain(shrink(history, positions, limits), limits);
  } else if (found.finding == Finding::kUndecided) {
    verdict.explanation = fmt::format(
        "undecided: the search over {} operations on {} reached its limits after {} steps",
        positions.size(), quote_value(history[positions.front()].actions.front().key),
        found.explored);
    verdict.counterexample = std::move(positions);
  }
  verdict.explored = found.explored;
  return verdict;
}

}  // namespace

std::string_view to_string(Finding finding) {
  switch (finding) {
    case Finding::kLinearizable:
      return "linearizable";
    case Finding::kViolation:
      return "violation";
    case Finding::kUndecided:
      return "undecided";
  }
  return "?";
}

Verdict check_linearizable(const History& history, const Limits& limits) {
  Verdict overall;
  for (std::vector<std::size_t>& group : components(history)) {
    Verdict verdict = check_group(history, std::move(group), limits);
    verdict.explored += overall.explored;
    if (verdict.finding == Finding::kViolation) return verdict;
    if (verdict.finding == Finding::kUndecided && overall.linearizable()) {
      overall = std::move(verdict);
    } else {
      overall.explored = verdict.explored;
    }
  }
  return overall;
}

}  // namespace kvcluster::check
