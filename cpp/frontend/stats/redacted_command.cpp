#include "frontend/stats/redacted_command.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kv/commands/command.hpp"

namespace kvcluster::frontend {
namespace {

constexpr BytesView kRedacted = "(redacted)";

// Returns the number of leading arguments that cannot be a password, even in a mistyped command.
std::size_t count_public_args(std::span<const BytesView> args, bool is_error) {
  const auto is = [&](BytesView name) {
    return args[0].size() == name.size() && kv::equals_ignoring_case(args[0], name);
  };
  if (is("auth")) return 1;
  if (is("hello") || is("acl")) return 2;
  // No subcommand that exists here has more arguments. Redis's SET and CONFIG take passwords.
  if (is("sentinel")) return 3;
  if (is("kv.once") && args.size() > 3 && !kv::equals_ignoring_case(args[3], "kv.once"))
    return 3 + count_public_args(args.subspan(3), is_error);
  // Only `requirepass` holds a secret, but a client may try others of Redis, such as `masterauth`.
  const auto is_secret = [](BytesView name) {
    return kv::equals_ignoring_case(name, "requirepass");
  };
  return is("config") && (is_error || std::ranges::any_of(args, is_secret)) ? 3 : args.size();
}

struct TruncationLimits {
  std::size_t max_args;
  std::size_t max_bytes;  // per argument
};

// Calls visit(arg, suffix) for each argument. The suffix describes any truncation.
template <typename Visitor>
void visit_redacted_args(std::span<const BytesView> args, bool is_error, TruncationLimits limits,
                         const Visitor& visit) {
  const std::size_t shown = args.size() > limits.max_args ? limits.max_args - 1 : args.size();
  const std::size_t first_secret = count_public_args(args, is_error);
  for (std::size_t i = 0; i < shown; ++i) {
    const BytesView arg = i < first_secret ? args[i] : kRedacted;
    if (arg.size() <= limits.max_bytes) {
      visit(arg, "");
    } else {
      visit(arg.substr(0, limits.max_bytes),
            fmt::format("... ({} more bytes)", arg.size() - limits.max_bytes));
    }
  }
  if (shown < args.size()) visit("", fmt::format("... ({} more arguments)", args.size() - shown));
}

void append_escaped(BytesView arg, Bytes& out) {
  constexpr BytesView kSpecial = "\\\"\n\r\t\a\b";
  constexpr BytesView kLetters = "\\\"nrtab";
  for (const char byte : arg) {
    if (const std::size_t found = kSpecial.find(byte); found != BytesView::npos) {
      out.append({'\\', kLetters[found]});
    } else if (byte >= ' ' && byte <= '~') {
      out.push_back(byte);
    } else {
      out += fmt::format("\\x{:02x}", static_cast<unsigned char>(byte));
    }
  }
}

}  // namespace

void append_quoted_args(std::span<const BytesView> args, Bytes& out) {
  // The outcome is not known here, so apply the stricter redaction of a failed command.
  visit_redacted_args(args, /*is_error=*/true, {.max_args = 1024, .max_bytes = 4096},
                      [&out](BytesView arg, BytesView suffix) {
                        out += " \"";
                        append_escaped(arg, out);
                        out.append(suffix).push_back('"');
                      });
}

void append_logged_args(std::span<const BytesView> args, bool is_error, Bytes& out) {
  out.push_back(static_cast<char>(std::min(args.size(), kMaxLoggedArgs)));
  visit_redacted_args(args, is_error, {.max_args = kMaxLoggedArgs, .max_bytes = 128},
                      [&out](BytesView arg, BytesView suffix) {
                        out.push_back(static_cast<char>(arg.size() + suffix.size()));
                        out.append(arg);
                        if (!suffix.empty()) out.append(suffix);
                      });
}

std::vector<BytesView> take_logged_args(BytesView& encoded) {
  const auto take = [&encoded](std::size_t size) {
    const BytesView taken = encoded.substr(0, size);
    encoded.remove_prefix(taken.size());
    return taken;
  };
  const auto take_number = [&] { return static_cast<unsigned char>(take(1).front()); };
  std::vector<BytesView> args(take_number());
  for (BytesView& arg : args) arg = take(take_number());
  return args;
}

}  // namespace kvcluster::frontend
