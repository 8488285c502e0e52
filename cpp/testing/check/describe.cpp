#include "testing/check/describe.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <vector>

#include "testing/check/words.hpp"

namespace kvcluster::check {
namespace {

constexpr std::size_t kMaxShownBytes = 40;
constexpr std::size_t kMaxShownRows = 40;
constexpr std::size_t kLeadingRows = 4;

std::string quoted_words(const std::optional<Bytes>& packed) {
  const auto words = unpack_words(packed.value_or(Bytes()));
  return quote_value(words ? std::optional(fmt::format("{}", fmt::join(*words, " "))) : packed);
}

std::string format_call(const Action& action) {
  const std::string key = quote_value(action.key);
  const std::string argument = quote_value(action.argument);
  switch (action.kind) {
    case ActionKind::kGet:
      return "get " + key;
    case ActionKind::kPut:
      return fmt::format("put {} = {}", key, argument);
    case ActionKind::kPutIfPresent:
      return fmt::format("put {} = {} if present", key, argument);
    case ActionKind::kDelete:
      return "delete " + key;
    case ActionKind::kCompareAndSet:
      return fmt::format("put {} = {} if {}", key, argument, quote_value(action.expected));
    case ActionKind::kCompareRevision:
      return fmt::format("put {} = {} if at revision {}", key, argument, action.expected_revision);
    case ActionKind::kAdd:
      return fmt::format("add {} to {}", action.argument.value_or("?"), key);
    case ActionKind::kAppend:
      return fmt::format("append {} to {}", argument, key);
    case ActionKind::kReadCollection:
    case ActionKind::kWriteCollection:
      return fmt::format("{} on {}", quoted_words(action.argument), key);
  }
  return "?";
}

std::string format_result(const Action& action) {
  const std::string revision =
      action.revision == 0 ? "" : fmt::format(" (revision {})", action.revision);
  if (!action.succeeded) return "refused";
  if (is_on_collection(action.kind)) return quoted_words(action.result);
  if (action.kind == ActionKind::kGet) return quote_value(action.result) + revision;
  return (action.result ? *action.result : "ok") + revision;
}

template <typename Describe>
std::string join_actions(const Operation& operation, Describe describe) {
  if (operation.actions.size() == 1) return describe(operation.actions.front());
  std::vector<std::string> parts;
  std::ranges::transform(operation.actions, std::back_inserter(parts), describe);
  return fmt::format("{{{}}}", fmt::join(parts, "; "));
}

}  // namespace

std::string quote_value(const std::optional<Bytes>& value) {
  if (!value) return "absent";
  std::string text = "\"";
  for (const char c : value->substr(0, kMaxShownBytes)) {
    if (c == '"' || c == '\\') text += '\\';
    if (c >= ' ' && c <= '~') {
      text += c;
    } else {
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  text += '"';
  if (value->size() > kMaxShownBytes) text += fmt::format("... ({} bytes)", value->size());
  return text;
}

std::string describe_call(const Operation& operation) {
  return join_actions(operation, format_call);
}

std::string describe_result(const Operation& operation) {
  if (operation.outcome == Outcome::kUnknown) return "unknown";
  std::string text = join_actions(operation, format_result);
  if (operation.index) text += fmt::format(" [index {}]", *operation.index);
  return text;
}

std::string describe_table(std::span<const Operation* const> operations) {
  constexpr std::size_t kColumns = 6;
  std::vector<std::array<std::string, kColumns>> rows;
  rows.push_back({"", "client", "from", "to", "call", "result"});
  // Omit rows from the middle of a long table, because the violation is at the end.
  const std::size_t omitted =
      operations.size() > kMaxShownRows ? operations.size() - kMaxShownRows : 0;
  for (std::size_t i = 0; i < operations.size(); ++i) {
    if (omitted > 0 && i == kLeadingRows) {
      rows.push_back({"...", "", "", "", fmt::format("({} more)", omitted), ""});
      i += omitted;
    }
    const Operation& op = *operations[i];
    const bool is_pending = op.outcome == Outcome::kUnknown || op.returned == Operation::kNever;
    const bool is_pipelined = op.connection != 0;
    rows.push_back({fmt::format("#{}", i + 1),
                    is_pipelined ? fmt::format("{} ({}.{})", op.process, op.connection, op.sequence)
                                 : std::to_string(op.process),
                    std::to_string(op.invoked), is_pending ? "?" : std::to_string(op.returned),
                    describe_call(op), describe_result(op)});
  }
  std::array<std::size_t, kColumns> widths{};
  for (const auto& row : rows) {
    for (std::size_t i = 0; i < kColumns; ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string table;
  for (const auto& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < kColumns; ++i) {
      const bool is_number = i >= 1 && i <= 3;
      line += is_number ? fmt::format("{:>{}}  ", row[i], widths[i])
                        : fmt::format("{:<{}}  ", row[i], widths[i]);
    }
    line.erase(line.find_last_not_of(' ') + 1);
    table += "  " + line + "\n";
  }
  if (std::ranges::any_of(operations, [](const Operation* op) { return op->connection != 0; })) {
    table += "  (c.n): command n on connection c\n";
  }
  return table;
}

}  // namespace kvcluster::check
