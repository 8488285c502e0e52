#include "kv/commands/scripting/script_options.hpp"

#include <absl/strings/str_split.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/acl/users.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/scripting/library.hpp"
#include "kv/state/script_effects.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kArgsBeforeKeys = 2;  // the script and the user

}  // namespace

Result<ScriptFlags> parse_shebang(BytesView text) {
  ScriptFlags shebang;
  if (!text.starts_with("#!")) return shebang;
  const std::size_t end = text.find('\n');
  if (end == BytesView::npos) return invalid_argument("ERR Invalid script shebang");
  const BytesView line = text.substr(2, end - 2);
  bool is_engine = true;
  for (const absl::string_view part :
       absl::StrSplit(absl::string_view(line.data(), line.size()), ' ', absl::SkipEmpty())) {
    const BytesView word(part.data(), part.size());
    if (std::exchange(is_engine, false)) {
      if (word == "lua") continue;
      return invalid_argument(fmt::format("ERR Unexpected engine in script shebang: {}", word));
    }
    if (!word.starts_with("flags=")) {
      return invalid_argument(fmt::format("ERR Unknown lua shebang option: {}", word));
    }
    for (const absl::string_view flag : absl::StrSplit(part.substr(6), ',', absl::SkipEmpty())) {
      const BytesView name(flag.data(), flag.size());
      const auto* const found = std::ranges::find(kScriptFlags, name);
      if (found == kScriptFlags.end()) {
        return invalid_argument(fmt::format("ERR Unexpected flag in script shebang: {}", name));
      }
      shebang.bits |= static_cast<std::uint8_t>(1U << (found - kScriptFlags.begin()));
    }
  }
  return shebang;
}

Status parse_script(Call& call, Request& request) {
  const BytesView script = call.args[1];
  const auto count = parse_number(call.args[2]);
  const bool is_function = call.name.starts_with("fcall");
  if (!count && is_function) return invalid_argument("ERR Bad number of keys provided");
  if (!count) return std::unexpected(count.error());
  if (*count > std::ssize(call.args) - 3) {
    return invalid_argument("ERR Number of keys can't be greater than number of args");
  }
  if (*count < 0) return invalid_argument("ERR Number of keys can't be negative");
  const auto shebang = parse_shebang(script);
  if (shebang && !shebang->writes() && !request.has(flag::kBySha) && !is_function) {
    request.operation = Operation::kReadScript;  // needs no log entry
  }
  if (call.caller.is_monitored) request.flags |= flag::kTraceForMonitor;
  if (call.caller.tracks_reads) request.flags |= flag::kTraceForTracking;
  request.numbers[0] = *count;
  request.args = {script, call.caller.user};
  request.args.insert(request.args.end(), call.args.begin() + 3, call.args.end());
  return {};
}

bool is_valid_script(const Request& request) {
  const auto max_keys = static_cast<std::int64_t>(request.args.size() - kArgsBeforeKeys);
  return request.numbers[0] >= 0 && request.numbers[0] <= max_keys;
}

ScriptRequest::ScriptRequest(const Request& request)
    : script(request.args[0]),
      user(request.args[1]),
      trace_flags(request.flags & flag::kTraceFlags) {
  const auto keys_and_args = std::span(request.args).subspan(kArgsBeforeKeys);
  const auto count = static_cast<std::size_t>(request.numbers[0]);
  keys = keys_and_args.first(count);
  arguments = keys_and_args.subspan(count);
}

const WriteContext* apply_flags(ScriptFlags flags, const WriteContext* context) {
  if (context == nullptr || !flags.writes()) return nullptr;
  if (flags.allows_oom() && context->effects != nullptr) context->effects->allow_oom();
  return context;
}

bool script_user_exists(const ReadContext& context, const ScriptRequest& request) {
  return request.user.empty() || context.users.all()->contains(request.user);
}

Reply user_deleted_error() { return Reply::error("NOPERM this user was deleted"); }

}  // namespace kvcluster::kv
