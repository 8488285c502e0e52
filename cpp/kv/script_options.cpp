#include "kv/script_options.hpp"

#include <absl/strings/str_split.h>
#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "base/codec.hpp"
#include "kv/script/work.hpp"
#include "kv/scripts.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kBeforeKeys = 2;  // of the request: the script and its terms

Bytes encode_terms(const Limits& limits, const Asker& asker) {
  Bytes bytes;
  Encoder encoder(bytes);
  encoder.varint(limits.max_key_bytes);
  encoder.varint(limits.max_value_bytes);
  encoder.varint(limits.max_transaction_commands);
  encoder.varint(limits.max_range_items);
  encoder.u8(asker.level);
  encoder.raw(asker.user);
  return bytes;
}

struct Terms {
  Limits limits;
  Asker asker;
};

// nullopt: nobody runs a script on these.
std::optional<Terms> decode_terms(BytesView bytes) {
  Decoder in(bytes);
  Terms terms;
  terms.limits.max_key_bytes = in.varint();
  terms.limits.max_value_bytes = in.varint();
  terms.limits.max_transaction_commands = in.varint();
  terms.limits.max_range_items = in.varint();
  terms.asker.level = in.u8();
  terms.asker.user = in.raw(in.remaining());
  return in.ok() ? std::optional(terms) : std::nullopt;
}

}  // namespace

Status check_script(BytesView text) {
  if (text.size() <= Scripts::kMaxScriptBytes) return {};
  return limit_exceeded(fmt::format("ERR a script of {} bytes: the limit is {}", text.size(),
                                    Scripts::kMaxScriptBytes));
}

Status check_new_script(BytesView text) {
  constexpr std::size_t kSurelyQuick = 4096;
  KV_TRY(check_script(text));
  if (text.size() < kSurelyQuick || ScriptWork::steps_of_conditions(text) < ScriptWork::kMostSteps)
    return {};
  return limit_exceeded("ERR this script has too many conditions to compile in time: split it");
}

Result<ScriptHead> script_head(BytesView text) {
  ScriptHead head;
  if (!text.starts_with("#!")) return head;
  const std::size_t end = text.find('\n');
  if (end == BytesView::npos) return invalid_argument("ERR Invalid script shebang");
  head.bytes = end;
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
      if (std::ranges::find(kScriptFlags, name) == kScriptFlags.end()) {
        return invalid_argument(fmt::format("ERR Unexpected flag in script shebang: {}", name));
      }
      if (name == "no-writes") head.writes = false;
    }
  }
  return head;
}

Status parse_script(Call& call, Request& request) {
  const BytesView script = call.args[1];
  KV_TRY(check_new_script(script));
  const auto count = parse_number(call.args[2]);
  const bool is_function = call.name.starts_with("fcall");
  if (!count && is_function) return invalid_argument("ERR Bad number of keys provided");
  if (!count) return std::unexpected(count.error());
  if (*count > std::ssize(call.args) - 3) {
    return invalid_argument("ERR Number of keys can't be greater than number of args");
  }
  if (*count < 0) return invalid_argument("ERR Number of keys can't be negative");
  const auto head = script_head(script);
  if (head && !head->writes && !request.has(flag::kByName) && !is_function) {
    request.operation = Operation::kReadScript;  // no entry
  }
  call.made = encode_terms(call.limits, call.asker);
  request.numbers[0] = *count;
  request.args = {script, call.made};
  request.args.insert(request.args.end(), call.args.begin() + 3, call.args.end());
  return {};
}

[[gnu::flatten]] bool script_fits(const Request& request) {
  const auto given = static_cast<std::int64_t>(request.args.size() - kBeforeKeys);
  return request.args[0].size() <= Scripts::kMaxScriptBytes &&
         decode_terms(request.args[1]).has_value() && request.numbers[0] >= 0 &&
         request.numbers[0] <= given;
}

[[gnu::flatten]] ScriptRequest::ScriptRequest(const Request& request) : script(request.args[0]) {
  const Terms terms = *decode_terms(request.args[1]);
  limits = terms.limits;
  asker = terms.asker;
  asker.database = request.database;
  const auto given = std::span(request.args).subspan(kBeforeKeys);
  const auto count = static_cast<std::size_t>(request.numbers[0]);
  keys = given.first(count);
  arguments = given.subspan(count);
}

}  // namespace kvcluster::kv
