#include "kv/commands/import/import_batch.hpp"

#include <fmt/format.h>

#include <optional>
#include <vector>

#include "base/integer.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

constexpr BytesView kRespLineEnd = "\r\n";

// Consumes a line such as "$5". The result does not exceed the size of the remaining input.
std::optional<std::size_t> take_resp_length(BytesView& input, char type) {
  const std::size_t end = input.find(kRespLineEnd);
  if (!input.starts_with(type) || end == BytesView::npos) return std::nullopt;
  const std::int64_t length = parse_integer(input.substr(1, end - 1)).value_or(-1);
  input.remove_prefix(end + kRespLineEnd.size());
  if (length < 0 || length > std::ssize(input)) return std::nullopt;
  return static_cast<std::size_t>(length);
}

// Consumes an array of bulk strings. Returns false if the array is empty or malformed.
bool take_resp_command(BytesView& input, std::vector<BytesView>& words) {
  words.clear();
  const std::size_t count = take_resp_length(input, '*').value_or(0);
  while (words.size() < count) {
    const auto length = take_resp_length(input, '$');
    if (!length || !input.substr(*length).starts_with(kRespLineEnd)) return false;
    words.push_back(input.substr(0, *length));
    input.remove_prefix(*length + kRespLineEnd.size());
  }
  return count > 0;
}

// A batch is one log entry, so the transactions inside it need no delimiters.
bool is_replication_framing(BytesView name) {
  return is_option(name, "MULTI") || is_option(name, "EXEC") || is_option(name, "PING") ||
         is_option(name, "REPLCONF");
}

// The ACL check of KV.IMPORT assumes that a batch can run only commands in @write. Scripts need not
// be importable, because Redis propagates their effects.
bool is_importable(const Command& command) {
  if (command.group == "scripting") return command.name == "function";
  return command.group != "kvcluster" && command.group != "pubsub";
}

// Redis propagates an approximate trim as an exact one, but keeps the LIMIT option. That option is
// invalid in an exact trim, and replicas ignore it.
void drop_trim_limit(std::vector<BytesView>& words) {
  if (words.size() < 2) return;
  for (auto option = words.begin() + 2; words.end() - option >= 2;) {
    if (is_option(*option, "LIMIT")) {
      words.erase(option, option + 2);
      return;
    }
    if (parse_choice<int>(*option, {"NOMKSTREAM", "KEEPREF", "DELREF", "ACKED"})) {
      ++option;
    } else if (is_option(*option, "MAXLEN") || is_option(*option, "MINID")) {
      option += option[1] == "=" && words.end() - option > 2 ? 3 : 2;
    } else {
      return;
    }
  }
}

// Appends the request to `out` if the command is a write. SELECT updates `caller`.
Status encode_imported_command(std::vector<BytesView>& words, Caller& caller, Bytes& out) {
  const DataCommand* const command = find_data_command(words[0]);
  if (command == nullptr) {
    if (words.size() == 2 && is_option(words[0], "SELECT"))
      return parse_into(caller.database, parse_database(words[1]));
    return is_replication_framing(words[0]) ? Status() : no_such_command("unknown command");
  }
  if (!is_importable(*command)) return no_such_command("the command cannot be imported");
  if (command->operation == Operation::kStreamAdd || command->operation == Operation::kStreamTrim)
    drop_trim_limit(words);
  if (!command->accepts_arity(words.size())) return wrong_arity(command->name);
  Call call{.name = command->name, .args = words, .caller = caller};
  Request request;
  KV_TRY(parse_request(*command, call, request));
  // Redis also propagates PFCOUNT, which is a read here.
  if (is_write(request.operation)) encode(request, out);
  return {};
}

}  // namespace

Status parse_import_batch(BytesView commands, Call& call, Request& request) {
  Caller caller{.user = call.caller.user, .disabled = call.caller.disabled};
  std::vector<BytesView> words;
  std::vector<std::size_t> ends;
  for (BytesView rest = commands; !rest.empty();) {
    const std::size_t offset = commands.size() - rest.size();
    if (!take_resp_command(rest, words)) {
      return invalid_argument(
          fmt::format("IMPORTREJECTED malformed RESP command at offset {} of the batch", offset));
    }
    if (const Status encoded = encode_imported_command(words, caller, call.scratch); !encoded) {
      return invalid_argument(
          fmt::format("IMPORTREJECTED {} '{}' in database {}: {}", printable_excerpt(words[0]),
                      printable_excerpt(words.size() > 1 ? words[1] : BytesView()), caller.database,
                      printable_excerpt(encoded.error().context)));
    }
    ends.push_back(call.scratch.size());
  }
  for (std::size_t begin = 0; const std::size_t end : ends) {
    if (end > begin) request.args.push_back(BytesView(call.scratch).substr(begin, end - begin));
    begin = end;
  }
  return {};
}

Bytes printable_excerpt(BytesView text) {
  constexpr std::size_t kMaxExcerptBytes = 256;
  Bytes excerpt;
  for (const char byte : text.substr(0, kMaxExcerptBytes)) {
    if (byte >= ' ' && byte <= '~') {
      excerpt += byte;
    } else {
      excerpt += fmt::format("\\x{:02x}", static_cast<unsigned char>(byte));
    }
  }
  if (text.size() > kMaxExcerptBytes) excerpt += "...";
  return excerpt;
}

}  // namespace kvcluster::kv
